// Shows an agent's episode as a conversation: its replies, their commands with folded output, and the final diff.

function episodeParts(answer, task, language) {
  const { system, task: request, steps, ending } = answer.episode;
  const list = make("ol", { class: "conversation", "aria-label": "Steps" },
    make("li", {}, folded("System message", system), make("h4", { class: "speaker" }, "Task"), plainBox("Task", request)),
    ...steps.map(stepPart));
  const summary = `${counted(steps.length, "step")}; ${ending ?? "a failure of the server or the sandbox interrupted it"}`;
  return [facts({ ...answer, finish: undefined }), make("p", { class: "note" }, summary), list,
    make("h4", {}, answer.form === "patch" ? "Final diff" : "Final file"), answerBox(answer, language), ...verdictParts(answer, task)];
}

function stepPart(step, number) {
  const part = make("li", {}, make("h4", { class: "speaker" }, `Step ${number + 1}`));
  if (step.reasoning) part.append(folded("Thinking", step.reasoning));
  if (step.text.trim()) part.append(make("p", { class: "said", dir: "ltr" }, ...visible(step.text.trim())));
  for (const call of step.calls) {
    part.append(box("Command", visible(call.command), "command"));
    if (call.output === null) continue;
    const status = call.exitCode === null ? "stopped at a limit" : `exit status ${call.exitCode}`;
    part.append(folded(`Output: ${status}`, call.output));
  }
  if (step.formatError) part.append(folded("Format error: nothing was run", step.formatError));
  return part;
}

function folded(title, text) {
  return make("details", {}, make("summary", {}, title), plainBox(title, text));
}

function patchBox(patch) {
  if (!patch.trim()) return make("p", { class: "note" }, "The patch is empty.");
  let isInHunk = false;
  const lines = patch.replace(/\n$/, "").split("\n").map((line) => {
    if (line.startsWith("diff ")) isInHunk = false;
    const kind = isInHunk ? { "-": "gone", "+": "came", "@": "t-fence" }[line[0]] ?? "" : "t-fence";
    if (line.startsWith("@@")) isInHunk = true;
    return make("span", { class: "line " + kind }, ...visible(line), "\n");
  });
  return box("Final diff", lines, "diff");
}
