// The list of problems on paper: the rows of all its pages, and words for what the screen shows by controls and colours.

const MOST_PRINTED_ROWS = 2000; // about 80 sheets
const FILTER_TITLES = {
  text: "text", model: "result", category: "category", cause: "cause", outcome: "outcome", ending: "ending", fact: "facts",
};

/** A table repeats its head on each sheet, so the columns of several results keep their names. */
function printedList() {
  const items = listed.slice(0, MOST_PRINTED_ROWS);
  const list = hasEpisodes ? episodeTable(items) : isComparison ? problemGrid(items) : problemList(items, 1);
  return [...printedNotes(items).map((words) => make("p", { class: "note" }, ...visible(words))), list];
}

function printedNotes(items) {
  const filters = Object.entries(FILTER_TITLES).filter(([key]) => wanted[key].length).map(([key, title]) =>
    `${title} ${key in CHIPS ? wanted[key].map(spaced).join(" or ") : `“${wanted[key]}”`}`);
  if (wanted.show && KINDS.has(wanted.show)) filters.push(KINDS.get(wanted.show)[0]);
  const letters = new Set(items.flatMap(({ problem }) => problem.samples.flat().map((sample) => sample.letter)));
  const legend = Object.keys(index.letters).filter((letter) => letters.has(letter))
    .map((letter) => `${glyphOf(letter)} ${spaced(outcomeOf(letter))}`);
  return [
    filters.length && `Filtered by: ${filters.join("; ")}.`,
    items.length < listed.length && `Only the first ${grouped(items.length)} of ${grouped(listed.length)} rows are printed.`,
    legend.length && !hasEpisodes && `Samples: ${legend.join(", ")}.`,
    letters.size && "Prompts and answers are left out. To print them, open a problem first.",
  ].filter(Boolean);
}

function setUpPrintedList() {
  addEventListener("beforeprint", () => shown || byId("printed").replaceChildren(...printedList()));
  addEventListener("afterprint", () => byId("printed").replaceChildren());
}
