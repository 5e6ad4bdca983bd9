// The list: a page of problems with a cell for every sample, or a page of the table of episodes.

const ROWS_PER_PAGE = 25;
const MOST_CELLS = 50;
const FEW_CELLS = 10; // leave most of a row to the task
const MOST_LARGE_CELLS = 16; // in a row of a comparison; more get small cells, so that many problems fit a screen
const MOST_COLUMNS = 4; // more results get a grid, which can scroll sideways
let listed = []; // on all pages, in order: { problem }, and for an episode also `at`, its index

const pageCount = () => Math.max(1, Math.ceil(listed.length / ROWS_PER_PAGE));
const pageNumber = () => Math.min(Math.max(1, parseInt(wanted.page, 10) || 1), pageCount());

function showList() {
  const chosen = chosenProblems();
  listed = hasEpisodes ? episodeRows(chosen) : chosen.map((problem) => ({ problem }));
  const page = pageNumber(), pages = pageCount();
  const start = (page - 1) * ROWS_PER_PAGE;
  const items = listed.slice(start, start + ROWS_PER_PAGE);
  const place = byId("problems");
  keepingFocus(place, () => {
    if (hasEpisodes) showTable(place, episodeTable(items));
    else if (index.models.length > MOST_COLUMNS) place.replaceChildren(problemGrid(items));
    else place.replaceChildren(problemList(items, start + 1));
  });
  fitList();
  updateText("h-samples", hasEpisodes ? "Episodes" : "Problems and samples");
  byId("text-filter").placeholder = hasEpisodes ? "commands, outputs, thinking" : "prompts, answers, messages";
  updateText("status", statusWords(chosen));
  byId("save-ids").hidden = listed.length === 0;
  byId("pages").hidden = pages < 2;
  updateText("page-at", `Page ${page} of ${pages}`);
  byId("page-back").disabled = page === 1;
  byId("page-on").disabled = page === pages;
}

/** A table that is too wide scrolls within its frame. Its head can then stay in sight only within that frame. */
function fitList() {
  const place = byId("problems");
  place.classList.toggle("scroll", (place.querySelector("table")?.offsetWidth ?? 0) > place.offsetWidth);
  place.style.setProperty("--head", `${place.querySelector("thead, .problem-head")?.offsetHeight ?? 0}px`);
}

function taskLine(problem) {
  const task = taskOf(problem);
  return task && make("span", { class: "task", dir: "ltr", title: task }, ...visible(task));
}

function statusWords(chosen) {
  const all = problems.reduce((sum, problem) => sum + problem.samples.flat().length, 0);
  const matching = chosen.reduce((sum, problem) => sum + matchesOf(problem).length, 0);
  const samples = all ? `, ${counted(matching, hasEpisodes ? "episode" : "sample")} of ${grouped(all)}` : "";
  return `${counted(chosen.length, "problem")} of ${grouped(problems.length)}${samples}`;
}

function modelLabel(model) {
  return make("span", { class: "model" }, make("i", { class: keyOf(model) }), ...nameNodes(index.models[model]));
}

function problemList(items, start) {
  const names = rankedModels().map((model) => modelLabel(model));
  const hasFew = !isComparison && items.every((item) => item.problem.samples[0].length <= FEW_CELLS && !item.problem.later);
  const isDense = isComparison && items.some((item) => item.problem.samples.flat().length > MOST_LARGE_CELLS);
  return make("div", { class: isDense ? "in-columns dense" : isComparison ? "in-columns" : hasFew ? "few-samples" : "" },
    isComparison ? make("div", { class: "problem-head" }, make("div", { class: "strips" }, ...names)) : "",
    make("ol", { class: "problems", start }, ...items.map((item) => problemRow(item.problem))));
}

/** A row for each problem, and a named column for each result, in the order of the table of results. */
function problemGrid(items) {
  const names = rankedModels().map((model) => make("th", { scope: "col" }, make("span", {}, ...visible(index.models[model]))));
  const rows = items.map(({ problem }) =>
    make("tr", {}, make("th", { scope: "row" }, problemTitle(problem)), ...rankedModels().map((model) => gridCell(problem, model))));
  return make("table", { class: "problem-grid" },
    make("thead", {}, make("tr", {}, make("th", { scope: "col" }, "problem"), ...names)), make("tbody", {}, ...rows));
}

function gridCell(problem, model) {
  const [passed, judged] = problem.counts[model] ?? [];
  const tone = !judged ? "" : passed === judged ? "all-pass" : passed ? "" : "none-pass";
  return make("td", { class: problem.samples[model].length === 1 ? "single" : tone }, strip(problem, model));
}

function problemRow(problem) {
  return make("li", {}, problemTitle(problem), make("div", { class: "strips" }, ...rankedModels().map((model) => strip(problem, model))));
}

function problemTitle(problem) {
  const about = [problem.category, problem.language].filter(Boolean).join(" · ");
  const title = problem.samples.flat().length
    ? make("button", { type: "button", class: "open", "data-role": `open-${problem.block}`, click: () => openDetail(problem) }, ...nameNodes(problem.id))
    : make("span", {}, ...nameNodes(problem.id));
  return make("div", { class: "who" }, title, make("span", { class: "count" }, ...visible(about)), taskLine(problem));
}

function strip(problem, model) {
  const count = problem.counts[model];
  const name = index.models[model];
  const words = count ? `${count[0]}/${count[1]}` : "n/a";
  const cells = problem.samples[model].slice(0, MOST_CELLS).map((sample, position) => {
    const later = sample.isRepaired ? ", and passed in a later try" : "";
    return make("button", {
      type: "button", tabindex: position ? "-1" : "0", title: wordsOf(sample.letter) + later,
      class: "cell o-" + outcomeOf(sample.letter) + (matches(problem, model, sample) ? "" : " off") + (later ? " repaired" : ""),
      "aria-label": `${name}, sample ${sample.index + 1}: ${spaced(outcomeOf(sample.letter))}${later}`,
      "data-position": String(position), "data-role": `cell-${problem.block}-${model}-${position}`,
      click: () => openDetail(problem, sample.index, model),
    }, glyphOf(sample.letter));
  });
  const more = problem.samples[model].length - cells.length;
  const label = count ? `${name}: ${passedWords(problem, model)}` : `${name}: not judged`;
  return make("div", { class: "strip", role: "group", "aria-label": label },
    isComparison ? modelLabel(model) : "",
    make("span", { class: "rate" }, words), make("span", { class: "cells" }, ...cells, more > 0 ? `+${more}` : ""),
    passedLater(problem, model) ? make("span", { class: "later" }, `+${passedLater(problem, model)} in later tries`) : "");
}

/** Left and right go from cell to cell, up and down to the cells above and below; the tab key goes from strip to strip. */
function moveInList(event) {
  const cell = event.target.closest(".cell");
  const steps = { ArrowLeft: [0, -1], ArrowRight: [0, 1], ArrowUp: [-1, 0], ArrowDown: [1, 0] };
  if (!cell || !steps[event.key]) return;
  event.preventDefault();
  const leftOf = (cells) => cells.parentElement.getBoundingClientRect().left;
  const isInLine = (cells) => cells.querySelector(".cell") && leftOf(cells) === leftOf(cell.parentElement);
  const strips = [...byId("problems").querySelectorAll(".cells")].filter(isInLine);
  const [down, right] = steps[event.key];
  const strip = strips[strips.indexOf(cell.parentElement) + down];
  if (!strip) return;
  const cells = [...strip.querySelectorAll(".cell")];
  const next = cells[Math.min(cells.length - 1, Number(cell.dataset.position) + right)];
  if (!next) return;
  cells.forEach((other) => other.setAttribute("tabindex", other === next ? "0" : "-1"));
  next.focus();
}

/** The focus goes to the first row, because the reader continues there. */
function turnPage(by) {
  changeFilters({ page: pageNumber() + by > 1 ? String(pageNumber() + by) : "" });
  (byId("problems").querySelector(".open, tbody a") ?? byId("samples")).focus({ preventScroll: true });
  byId("problems").scrollTop = 0;
  byId("samples").scrollIntoView();
}

function setUpList() {
  addEventListener("resize", fitList);
  byId("problems").addEventListener("keydown", moveInList);
  byId("problems").addEventListener("focusin", revealFocus);
  byId("page-back").addEventListener("click", () => turnPage(-1));
  byId("page-on").addEventListener("click", () => turnPage(1));
}
