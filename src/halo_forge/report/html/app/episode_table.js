// The table of an agent's episodes: a row for each problem and sample, and a group of columns for each result.

const numberColumn = (key, title, format = grouped) =>
  ({ key, title, isNumber: true, value: (sample) => sample.episode?.[key], cell: (sample) => format(sample.episode[key]) });
/** `value` is what a column is sorted by. If a sample has none, its cell is empty. */
const COLUMNS = [
  { key: "verdict", title: "verdict", value: (sample) => outcomeOf(sample.letter), cell: verdictCell },
  { key: "ending", title: "ending", value: (sample) => sample.episode?.ending, cell: endingCell },
  numberColumn("steps", "steps"),
  ...(isComparison ? [] : [numberColumn("tokensIn", "tokens in")]),
  numberColumn("tokensOut", "tokens out"),
  numberColumn("seconds", "time", duration),
  { key: "files", title: isComparison ? "files" : "changed files", isNumber: isComparison,
    value: (sample) => sample.episode?.files?.length || undefined, cell: filesCell },
  ...(isComparison ? [] : [{ key: "facts", title: "facts", value: (sample) => shownFacts(sample).length || undefined, cell: factLinks }]),
];
const NAMED_FILES = 2;

/** The rows for some problems: those with a matching episode, with the unfinished ones first unless they are sorted. */
function episodeRows(chosen) {
  const rows = chosen.flatMap((problem) => {
    const indices = [...new Set(matchesOf(problem).map((sample) => sample.index))].sort((a, b) => a - b);
    return indices.map((at) => ({ problem, at, samples: allModels().map((model) => sampleAt(problem, model, at)) }));
  });
  const isOpen = (row) => Number(row.samples.some((sample) => sample && isUnjudged(sample)));
  return rows.sort(wanted.sort ? rowOrder(wanted.sort) : (a, b) => isOpen(b) - isOpen(a));
}

/** The order that a link names: a column such as `steps`, or `-steps.1` for descending in the second result. */
function rowOrder(sort) {
  const [key, model = 0] = sort.replace(/^-/, "").split(".");
  const column = COLUMNS.find((one) => one.key === key);
  const valueOf = (row) => (column ? row.samples[model] && column.value(row.samples[model]) : row.problem.id);
  const sign = sort.startsWith("-") ? -1 : 1;
  const names = new Intl.Collator("en", { numeric: true });
  return (a, b) => {
    const x = valueOf(a), y = valueOf(b);
    if (x === undefined || y === undefined) return (x === undefined) - (y === undefined);
    return sign * (typeof x === "string" ? names.compare(x, y) : x - y);
  };
}

function episodeTable(rows) {
  const samples = problems.flatMap((problem) => problem.samples.flat());
  const hasValues = (column) => samples.some((sample) => column.value(sample) !== undefined);
  const hasCommands = samples.some((sample) => sample.episode?.lastCommand);
  const columns = COLUMNS.filter((column) => hasValues(column) || (column.key === "ending" && hasCommands));
  const hasRepeats = samples.some((sample) => sample.index > 0);
  const head = make("thead", {});
  if (isComparison) {
    head.append(make("tr", {}, make("td", {}), ...rankedModels().map((model) =>
      make("th", { scope: "colgroup", colspan: columns.length, class: "group first" }, modelLabel(model)))));
  }
  head.append(make("tr", {}, sortHeading({ key: "problem", title: "problem" }, 0),
    ...rankedModels().flatMap((model) => columns.map((column) => sortHeading(column, model)))));
  const body = make("tbody", {}, ...rows.map((row) => episodeRow(row, columns, hasRepeats)));
  return make("table", { class: "episodes" }, head, body);
}

/** Put a table into `place`. The rows that are there already stay, with whatever the reader has selected in them. */
function showTable(place, table) {
  const old = place.querySelector("table");
  if (!old?.tHead.isEqualNode(table.tHead) || old.rows.length !== table.rows.length) {
    place.replaceChildren(table);
    return;
  }
  const oldRows = [...old.rows];
  [...table.rows].forEach((row, at) => row.isEqualNode(oldRows[at]) || oldRows[at].replaceWith(row));
}

const classOf = (column) => (column.isNumber ? "number" : column.key) + (isComparison && column === COLUMNS[0] ? " first" : "");

/** A column's heading. Clicks sort by it, reverse that order, and return to the given order. */
function sortHeading(column, model) {
  const up = column.key + (model ? `.${model}` : "");
  const down = "-" + up;
  const cycle = ["verdict", "ending", "problem"].includes(column.key) ? [up, down, ""] : [down, up, ""];
  const next = cycle[(cycle.indexOf(wanted.sort) + 1) % cycle.length];
  const direction = { [up]: "ascending", [down]: "descending" }[wanted.sort];
  return make("th", { scope: "col", class: classOf(column), "aria-sort": direction },
    make("button", { type: "button", "data-role": "sort-" + up, click: () => changeFilters({ sort: next }) }, column.title));
}

function episodeRow({ problem, at, samples }, columns, hasRepeats) {
  const href = linkTo({ id: problem.id, at: allModels().map(() => at), model: wantedModel() });
  const link = make("a", { href, "data-role": `open-${problem.block}-${at}` }, ...nameNodes(problem.id));
  const open = (event) => !event.target.closest("a") && getSelection().isCollapsed && link.click();
  return make("tr", { click: open },
    make("th", { scope: "row" }, link, hasRepeats ? make("span", { class: "count" }, `sample ${at + 1}`) : "", taskLine(problem)),
    ...rankedModels().flatMap((model) => episodeCells(problem, model, samples[model], columns)));
}

function episodeCells(problem, model, sample, columns) {
  const off = sample && !matches(problem, model, sample) ? " off" : "";
  const command = sample?.episode?.lastCommand; // only of an unfinished episode, which has no ending to show
  return columns.map((column) => {
    const cell = make("td", { class: classOf(column) + off });
    if (sample && column.value(sample) !== undefined) cell.append(...[column.cell(sample, model)].flat());
    else if (command && column.key === "ending") cell.append(commandLine(command));
    return cell;
  });
}

function commandLine(command) {
  return make("code", { class: "last", title: command, dir: "ltr" }, ...visible(command.split("\n")[0]));
}

function verdictCell(sample, model) {
  const outcome = outcomeOf(sample.letter);
  const link = make("a", { href: linkToFilter("outcome", outcome, model), title: wordsOf(sample.letter) },
    make("i", { class: "swatch o-" + outcome }), spaced(outcome));
  return isComparison ? [link, make("div", {}, ...factLinks(sample, model))] : link;
}

function endingCell({ episode }, model) {
  const href = linkToFilter("ending", episode.ending, model);
  return make("a", { href, title: index.endings[episode.ending] }, spaced(episode.ending));
}

function filesCell({ episode: { files } }) {
  const title = files.join("\n");
  if (isComparison) return make("span", { title }, String(files.length));
  const names = files.slice(0, NAMED_FILES).map((path) => path.split("/").pop()).join(", ");
  const more = files.length > NAMED_FILES ? ` +${files.length - NAMED_FILES}` : "";
  return make("span", { title }, ...visible(names), more);
}

/** The facts of an episode that its verdict does not state already. */
const shownFacts = (sample) => (sample.episode?.facts ?? []).filter((fact) => fact !== "no_change" || sample.letter !== "N");

function factLinks(sample, model) {
  return shownFacts(sample).map((fact) => {
    const [title, meaning] = index.facts[fact];
    return make("a", { class: "tag", href: linkToFilter("fact", fact, model), title: meaning }, title);
  });
}
