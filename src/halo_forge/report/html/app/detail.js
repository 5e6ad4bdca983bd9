// Shows one problem in a dialog: its prompt, and one answer of each result side by side.

let shown = null; // { id, at: the index of a sample by model, and perhaps the marked model and one of its steps }

/** Open a problem with the first matching sample of each result, or with sample `at`: of `model`, or else of all.
 * The column of `model` is marked, and stays so from problem to problem. */
function openDetail(problem, at, model) {
  const firstMatch = (other) => problem.samples[other].find((sample) => matches(problem, other, sample))?.index ?? 0;
  const isGiven = (other) => at !== undefined && (model ?? other) === other;
  const indices = allModels().map((other) => (isGiven(other) ? at : firstMatch(other)));
  const place = { id: problem.id, at: indices, model: model ?? shown?.model ?? wantedModel() };
  history[shown ? "replaceState" : "pushState"](null, "", linkTo(place));
  showDetail(place);
}

async function showDetail(place) {
  const dialog = byId("detail");
  const isOther = shown?.id !== place.id || String(shown.at) !== String(place.at);
  if (!shown) dialog.replaceChildren(make("p", { class: "note loading", id: "detail-title" }, "Loading …"));
  if (isOther) drawnSteps.clear();
  shown = place;
  if (!dialog.open) dialog.showModal();
  await render();
  if (shown !== place) return;
  if (place.step) showStep(place.model, place.step);
  else showMarkedColumn(dialog);
}

/** Start at the top, unless the marked column's verdict would then be out of sight. */
function showMarkedColumn(dialog) {
  dialog.scrollTop = 0;
  const column = dialog.querySelector(".column[aria-current]");
  const verdict = column?.querySelector(".outcome");
  if (verdict?.getBoundingClientRect().bottom > dialog.getBoundingClientRect().bottom) column.scrollIntoView();
}

/** The frame of one result's sample. */
function modelColumn(model, ...content) {
  const isMarked = isComparison && model === shown.model;
  return make("section", { class: "column", "aria-label": index.models[model], "aria-current": isMarked && "true" }, ...content);
}

/** A button that keeps the focus when there is nowhere left to go, as a disabled one would not. */
function stepButton(attributes, words, canGo, go) {
  return make("button", { type: "button", ...attributes, "aria-disabled": !canGo && "true", click: () => canGo && go() }, words);
}

function closeDetail() {
  shown = null;
  byId("detail").close();
}

/** The names of the columns stay in sight below the dialog's head, whose height depends on the width of the window. */
const headObserver = new ResizeObserver(([{ target }]) => {
  if (target.isConnected) byId("detail").style.setProperty("--head", `${target.offsetHeight}px`);
});

function setUpDetail() {
  byId("detail").addEventListener("focusin", revealFocus);
  byId("detail").addEventListener("close", () => {
    if (!shown || byId("detail").open) return; // a link has closed it
    shown = null;
    history.replaceState(null, "", linkTo(null));
  });
}

async function render() {
  const place = shown;
  const dialog = byId("detail");
  let texts = null;
  try {
    texts = await source.texts(problemById.get(place.id));
  } catch (error) {
    complain(error);
    dialog.close();
    return;
  }
  withdrawComplaint();
  const problem = problemById.get(place.id);
  if (shown !== place || !problem) return; // the user has opened another problem
  const views = rankedModels().filter((model) => problem.samples[model].length).map((model) => {
    const sample = sampleAt(problem, model, place.at[model]) ?? problem.samples[model][0];
    return { model, sample, answer: texts?.answers[model].find((answer) => answer.index === sample.index) };
  });
  const parts = views.some((view) => view.answer?.episode) ? episodeParts(problem, views, texts.stored) : sampleParts(problem, views, texts);
  const scrolled = dialog.scrollTop;
  const followsEnd = scrolled > 0 && scrolled + dialog.clientHeight >= dialog.scrollHeight - 4; // as tail -f does
  const head = heading(problem, place);
  keepingFocus(dialog, () => dialog.replaceChildren(head, ...parts));
  dialog.style.setProperty("--head", `${head.offsetHeight}px`); // at once, because a step may be scrolled to
  headObserver.disconnect();
  headObserver.observe(head);
  dialog.scrollTop = followsEnd && views.some((view) => isUnjudged(view.sample)) ? dialog.scrollHeight : scrolled;
}

function sampleParts(problem, views, texts) {
  const stored = texts?.stored;
  return [
    ...(stored ? [promptPart(stored, problem.language, !stored.original), ...testParts(stored, problem.language)] : []),
    texts ? "" : make("p", { class: "note" }, "The texts of this problem are not in this file."),
    make("div", { class: "columns" }, stored?.original ? originalColumn(stored.original, problem.language) : "",
      ...views.map((view) => column(problem, view, stored))),
  ];
}

/** The function as the repository has it. Its prompt is mostly the rest of its file, and stays closed. */
function originalColumn(original, language) {
  return make("section", { class: "column", "aria-label": "Original" },
    make("h3", {}, "The original function"), box("Original function", coloured(original, language ?? ""), "code"));
}

function heading(problem, place) {
  const position = listed.findIndex((item) => item.problem.id === problem.id && (item.at ?? place.at[0]) === place.at[0]);
  const go = (step, words, role) => {
    const item = position < 0 ? undefined : listed[position + step];
    const label = `${words} ${hasEpisodes ? "episode" : "problem"}`;
    return stepButton({ "data-role": role, "aria-label": label }, words, Boolean(item), () => openDetail(item.problem, item.at));
  };
  const close = make("button", { type: "button", "data-role": "close", class: "quiet",
    click: () => byId("detail").close() }, "Close");
  const lastStep = make("button", { type: "button", "data-role": "last", class: "quiet",
    click: () => byId("detail").scrollTo(0, byId("detail").scrollHeight) }, "Last step ↓");
  const toggleRaw = () => {
    showsRawText = !showsRawText;
    render();
  };
  const raw = make("button", { type: "button", "data-role": "raw", class: "quiet", "aria-pressed": String(showsRawText),
    title: "Show replies as they were written, without rendering their Markdown", click: toggleRaw }, "Raw");
  const about = [problem.category, problem.language, hasEpisodes && taskOf(problem)].filter(Boolean).join(" · ");
  return make("div", { class: "detail-head" },
    make("h2", { id: "detail-title" }, ...nameNodes(problem.id), make("small", {}, ...visible(about))),
    make("div", { class: "buttons" }, raw, hasEpisodes ? lastStep : "", go(-1, "Previous", "back"), go(1, "Next", "on"), close));
}

/** A prompt is shown with every character that the model got. */
function promptPart(stored, language, isOpen) {
  return make("details", { open: isOpen }, make("summary", {}, "Prompt"), box("Prompt", answerNodes(stored.prompt, language ?? "", false)));
}

function testParts(stored, language) {
  const parts = [];
  if (stored.tests) {
    const tests = stored.tests.startsWith("diff --git ") ? patchBox(stored.tests, "Tests") : box("Tests", coloured(stored.tests, language ?? ""));
    parts.push(make("details", {}, make("summary", {}, "Tests"), tests));
  }
  if (stored.cases.length || stored.casesLeftOut) parts.push(casesPart(stored));
  return parts;
}

function casesPart(stored) {
  const part = make("details", {}, make("summary", {}, counted(stored.cases.length + stored.casesLeftOut, "case") + ": input and expected output"));
  stored.cases.forEach(([stdin, expected], i) => {
    if (stdin) part.append(make("h4", {}, `Case ${i + 1}, input`), plainBox(`Input of case ${i + 1}`, stdin));
    part.append(make("h4", {}, `Case ${i + 1}, expected output`), plainBox(`Expected output of case ${i + 1}`, expected));
  });
  if (stored.casesLeftOut) part.append(make("p", { class: "note" }, counted(stored.casesLeftOut, "more case") + " not kept."));
  return part;
}

function column(problem, { model, sample, answer }, stored) {
  const part = modelColumn(model, modelHeading(problem, model), picker(problem.samples[model], model, sample));
  if (answer?.later) part.append(conversation([answer, ...answer.later], stored, problem.language));
  else part.append(outcomeLine(sample.letter), ...(answer ? answerParts(answer, stored, problem.language) : []));
  return part;
}

function modelHeading(problem, model) {
  return make("h3", {}, make("i", { class: keyOf(model) }), ...visible(index.models[model]),
    make("small", {}, problem.counts[model] ? passedWords(problem, model) : ""));
}

function outcomeLine(letter, words = wordsOf(letter)) {
  return make("p", {}, make("b", { class: "outcome o-" + outcomeOf(letter) }, spaced(outcomeOf(letter))), " ", words);
}

/** The tries of a sample in their order, with what the model was told between them and what it then changed. */
function conversation(tries, stored, language) {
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
    const judged = verdictParts(answer, stored);
    if (judged.length) turn.append(make("details", {}, make("summary", {}, "The verdict in full"), ...judged));
    list.append(turn);
  });
  return list;
}

/** The controls that choose which sample of a result is shown: the previous one, the next one, or any. */
function picker(samples, model, sample) {
  const name = index.models[model];
  const position = samples.indexOf(sample);
  const go = (to) => {
    shown = { id: shown.id, model: shown.model, at: shown.at.map((at, other) => (other === model ? samples[to].index : at)) };
    history.replaceState(null, "", linkTo(shown));
    render();
  };
  const step = (by, words, sign) => stepButton({ "data-role": `step${by}-${model}`, "aria-label": `${words} sample of ${name}` },
    sign, Boolean(samples[position + by]), () => go(position + by));
  const total = Math.max(samples.length, samples[samples.length - 1].index + 1);
  const select = make("select", { "aria-label": `Sample of ${name}`, "data-role": `pick-${model}`,
    change: (event) => go(Number(event.target.value)) },
    ...samples.map((one, i) => make("option", { value: String(i), selected: i === position },
      `sample ${one.index + 1} of ${total}: ${spaced(outcomeOf(one.letter))}`)));
  return make("div", { class: "picker" }, step(-1, "Previous", "‹"), select, step(1, "Next", "›"));
}

function answerParts(answer, stored, language) {
  const title = { completion: "Answer (continues where the prompt ends)", patch: "Patch" }[answer.form] ?? "Answer";
  const text = [answer.reasoning ? folded("Thinking", answer.reasoning, answer.reasoningTree) : "", make("h4", {}, title), answerBox(answer, language)];
  const judged = [facts(answer), ...verdictParts(answer, stored)];
  return stored?.original ? [...text, ...judged] : [...judged, ...text];
}

function verdictParts(answer, stored) {
  const parts = [];
  if (answer.detail) parts.push(make("h4", {}, "Details of the verdict"), plainBox("Messages", answer.detail));
  if (answer.stdout !== undefined) parts.push(...outputParts(answer, stored));
  return parts;
}

function answerBox(answer, language) {
  if (answer.form === "patch") return patchBox(answer.text, "Final diff");
  const content = renderedBox("Answer", answer.text, answer.textTree, language ?? "");
  if (content) return content;
  const nodes = answerNodes(answer.text, language ?? "", answer.form === "completion");
  return nodes.length ? box("Answer", nodes, "code") : make("p", { class: "note" }, "The answer is empty.");
}

function outputParts(answer, stored) {
  const found = stored && stored.cases[answer.case - 1];
  if (!found) {
    return [make("h4", {}, `Printed in case ${answer.case} (what was expected is not kept)`), plainBox("Standard output", answer.stdout)];
  }
  const many = stored.cases.length + stored.casesLeftOut > 1;
  const words = "Output: − expected, + printed" + (many ? `, in case ${answer.case}` : "");
  const difference = diffBox(found[1], answer.stdout);
  difference.classList.add("output");
  return [make("h4", {}, words), difference];
}

function facts(answer) {
  const seconds = (value) => value === undefined ? undefined : value.toFixed(value < 10 ? 2 : 1) + " s";
  return figureList({
    "tests passed": testsPassed(answer),
    "CPU time": seconds(answer.cpu),
    "judging took": seconds(answer.wall),
    tokens: answer.tokens === undefined ? undefined : answer.tokens + (answer.thinking ? ` (${answer.thinking} thinking)` : ""),
    ended: { stop: "by itself", code: "after its code", length: "at the token limit", loop: "in a loop", context: "prompt too long", content_filter: "withheld", error: "the server failed" }[answer.finish],
    seed: answer.seed,
  });
}

const testsPassed = (answer) => (answer.total === undefined ? undefined : `${answer.passed} of ${answer.total}`);

/** The values that are known, each after its name. */
function figureList(figures) {
  const known = Object.entries(figures).filter(([, value]) => value !== undefined);
  return make("dl", { class: "facts" },
    ...known.map(([name, value]) => make("div", {}, make("dt", {}, name), make("dd", {}, String(value)))));
}
