// Shows one problem in a dialog: its prompt, and one answer of each result side by side.

let shown = null; // { number, at: position by model }
let neighbours = []; // numbers of the problems that the list shows, in order

function openDetail(number, model, position) {
  const at = index.models.map((_, other) => firstMatch(number, other));
  if (model !== undefined) at[model] = position;
  shown = { number, at };
  const dialog = byId("detail");
  if (!dialog.open) dialog.showModal();
  render();
  dialog.scrollTop = 0;
}

function firstMatch(number, model) {
  const letters = [...index.problems[number].outcomes[model]];
  return Math.max(0, letters.findIndex((_, position) => matches(number, model, position)));
}

async function render() {
  const { number, at } = shown;
  const problem = index.problems[number];
  const dialog = byId("detail");
  let texts = null;
  try {
    texts = await textsOf(number);
  } catch (error) {
    complain(error);
    dialog.close();
    return;
  }
  if (shown.number !== number) return; // the user has opened another problem
  const focus = dialog.contains(document.activeElement) ? document.activeElement.dataset.role : undefined;
  const models = index.models.map((_, model) => model).filter((model) => problem.outcomes[model].length);
  const original = texts?.task?.original;
  const task = taskParts(texts && texts.task, problem.language ?? "", texts?.answers.flat().every((answer) => answer.episode));
  dialog.replaceChildren(
    heading(number, problem),
    ...task,
    texts ? "" : make("p", { class: "note" }, "The texts of this problem are not in this file."),
    make("div", { class: "columns" }, original ? originalColumn(original, problem.language) : "",
      ...models.map((model) => column(problem, model, at[model], texts))),
  );
  if (focus) dialog.querySelector(`[data-role="${focus}"]`)?.focus();
}

/** The function as the repository has it. Its prompt is mostly the rest of its file, and stays closed. */
function originalColumn(original, language) {
  return make("section", { class: "column", "aria-label": "Original" },
    make("h3", {}, "The original function"), box("Original function", coloured(original, language ?? ""), "code"));
}

function heading(number, problem) {
  const at = neighbours.indexOf(number);
  const go = (step, words, role) => make("button", { type: "button", "data-role": role, "aria-label": words + " problem",
    disabled: !(at + step in neighbours) || at < 0, click: () => openDetail(neighbours[at + step]) }, words);
  const close = make("button", { type: "button", "data-role": "close", class: "quiet",
    click: () => byId("detail").close() }, "Close");
  const about = [problem.category, problem.language].filter(Boolean).join(" · ");
  return make("div", { class: "detail-head" },
    make("h2", { id: "detail-title" }, ...nameNodes(problem.id), make("small", {}, ...visible(about))),
    make("div", { class: "buttons" }, go(-1, "Previous", "back"), go(1, "Next", "on"), close));
}

function taskParts(task, language, isOfAgents) {
  if (!task) return [];
  // An agent never gets this prompt; its episode has its own.
  const parts = isOfAgents ? [] : [make("details", { open: !task.original }, make("summary", {}, "Prompt"), box("Prompt", answerNodes(task.prompt, language, false)))];
  if (task.tests) parts.push(make("details", {}, make("summary", {}, "Tests"), box("Tests", coloured(task.tests, language))));
  if (task.cases.length || task.casesLeftOut) parts.push(casesPart(task));
  return parts;
}

function casesPart(task) {
  const part = make("details", {}, make("summary", {}, counted(task.cases.length + task.casesLeftOut, "case") + ": input and expected output"));
  task.cases.forEach(([stdin, expected], i) => {
    if (stdin) part.append(make("h4", {}, `Case ${i + 1}, input`), plainBox(`Input of case ${i + 1}`, stdin));
    part.append(make("h4", {}, `Case ${i + 1}, expected output`), plainBox(`Expected output of case ${i + 1}`, expected));
  });
  if (task.casesLeftOut) part.append(make("p", { class: "note" }, counted(task.casesLeftOut, "more case") + " not kept."));
  return part;
}

function column(problem, model, position, texts) {
  const letters = problem.outcomes[model];
  const letter = letters[position];
  const answer = texts && texts.answers[model][position];
  const count = problem.counts[model];
  const part = make("section", { class: "column", "aria-label": index.models[model] },
    make("h3", {}, make("i", { class: keyOf(model) }), ...visible(index.models[model]),
      make("small", {}, count ? passedWords(problem, model) : "")),
    picker(letters, model, position, answer));
  if (answer?.later) part.append(conversation([{ ...answer, letter }, ...answer.later], texts.task, problem.language));
  else part.append(outcomeLine(letter, answer?.episode), ...(answer ? answerParts(answer, texts.task, problem.language) : []));
  return part;
}

function outcomeLine(letter, episode) {
  return make("p", {}, make("b", { class: "outcome o-" + outcomeOf(letter) }, outcomeOf(letter).replaceAll("_", " ")),
    " ", episode && letter === "N" ? "no editable file was changed" : wordsOf(letter));
}

/** The tries of a sample in their order, with what the model was told between them and what it then changed. */
function conversation(tries, task, language) {
  const list = make("ol", { class: "conversation", "aria-label": "Tries" });
  tries.forEach((answer, i) => {
    const turn = make("li", {}, make("h4", { class: "speaker" }, `Try ${i + 1}`), outcomeLine(answer.letter), facts(answer));
    const text = answerBox(answer, language);
    if (i) {
      list.append(make("li", { class: "told" }, make("h4", { class: "speaker" }, "Feedback"), plainBox("Feedback", answer.feedback ?? "")));
      const words = `Difference from try ${i}: − removed, + added`;
      turn.append(answer.text === tries[i - 1].text
        ? make("p", { class: "note" }, `The answer is the same as in try ${i}.`)
        : make("div", {}, make("h4", {}, words), diffBox(tries[i - 1].text, answer.text, words)));
    }
    turn.append(i ? make("details", {}, make("summary", {}, "The whole answer"), text) : text);
    const judged = verdictParts(answer, task);
    if (judged.length) turn.append(make("details", {}, make("summary", {}, "The verdict in full"), ...judged));
    list.append(turn);
  });
  return list;
}

/** The controls that choose which sample of a result is shown: the previous one, the next one, or any. */
function picker(letters, model, position, answer) {
  const name = index.models[model];
  const go = (to) => {
    shown.at[model] = to;
    render();
  };
  const step = (by, words, sign) => make("button", { type: "button", "data-role": `step${by}-${model}`,
    "aria-label": `${words} sample of ${name}`, disabled: !letters[position + by], click: () => go(position + by) }, sign);
  const select = make("select", { "aria-label": `Sample of ${name}`, "data-role": `pick-${model}`,
    change: (event) => go(Number(event.target.value)) },
    ...[...letters].map((letter, i) => make("option", { value: String(i), selected: i === position },
      `sample ${i + 1} of ${letters.length}: ${outcomeOf(letter).replaceAll("_", " ")}`)));
  return make("div", { class: "picker" }, step(-1, "Previous", "‹"), select, step(1, "Next", "›"));
}

function answerParts(answer, task, language) {
  if (answer.episode) return episodeParts(answer, task, language);
  const title = { completion: "Answer (continues where the prompt ends)", patch: "Patch" }[answer.form] ?? "Answer";
  const text = [make("h4", {}, title), answerBox(answer, language)];
  const judged = [facts(answer), ...verdictParts(answer, task)];
  return task?.original ? [...text, ...judged] : [...judged, ...text];
}

function verdictParts(answer, task) {
  const parts = [];
  if (answer.detail) parts.push(make("h4", {}, "What the compiler or the tests said"), plainBox("Messages", answer.detail));
  if (answer.stdout !== undefined) parts.push(...outputParts(answer, task));
  return parts;
}

function answerBox(answer, language) {
  if (answer.form === "patch") return patchBox(answer.text);
  const nodes = answerNodes(answer.text, language ?? "", answer.form === "completion");
  return nodes.length ? box("Answer", nodes, "code") : make("p", { class: "note" }, "The answer is empty.");
}

function outputParts(answer, task) {
  const found = task && task.cases[answer.case - 1];
  if (!found) {
    return [make("h4", {}, `Printed in case ${answer.case} (what was expected is not kept)`), plainBox("Standard output", answer.stdout)];
  }
  const many = task.cases.length + task.casesLeftOut > 1;
  const words = "Output: − expected, + printed" + (many ? `, in case ${answer.case}` : "");
  return [make("h4", {}, words), diffBox(found[1], answer.stdout)];
}

function facts(answer) {
  const list = make("dl", { class: "facts" });
  const add = (name, value) => value !== undefined && list.append(make("div", {}, make("dt", {}, name), make("dd", {}, String(value))));
  const seconds = (value) => value === undefined ? undefined : value.toFixed(value < 10 ? 2 : 1) + " s";
  add("tests passed", answer.total === undefined ? undefined : `${answer.passed} of ${answer.total}`);
  add("CPU time", seconds(answer.cpu));
  add("judging took", seconds(answer.wall));
  add("tokens", answer.tokens === undefined ? undefined : answer.tokens + (answer.thinking ? ` (${answer.thinking} thinking)` : ""));
  add("ended", { stop: "by itself", length: "at the token limit", context: "prompt too long", content_filter: "withheld", error: "the server failed" }[answer.finish]);
  add("seed", answer.seed);
  return list;
}
