// Follows the runs of a served page, and fetches the page again when there are new verdicts.

let pageIsDue = 0; // by `performance.now()`: the page is not fetched again before

function followRuns() {
  pageIsDue = performance.now() + 1000 * index.server.pause;
  startPolling(takeNews, index.server.isUnfinished ? 0 : index.server.interval); // the page has no running answers
}

async function takeNews({ results, unjudged }) {
  const isStale = results !== index.server.results;
  const wasGrowing = shown !== null && isGrowing(shown.id);
  const before = shownSamples();
  if (isStale && performance.now() >= pageIsDue) {
    await replacePage();
  } else if (unjudged && JSON.stringify(unjudged) !== JSON.stringify(index.unjudged)) {
    // An episode that got its verdict keeps its row until the page has that verdict.
    const keyOfRow = (row) => JSON.stringify([row.id, row.model, row.index]);
    const rows = new Map([...(isStale ? index.unjudged : []), ...unjudged].map((row) => [keyOfRow(row), row]));
    loadIndex({ ...index, unjudged: [...rows.values()] });
    showControls();
    showList();
  } else if (!unjudged) {
    return;
  }
  if (!shown) return;
  if (problemById.has(shown.id) && (wasGrowing || shownSamples() !== before)) await render();
  else if (!problemById.has(shown.id) && !wasGrowing) byId("detail").close(); // its run has started over
}

const shownSamples = () => JSON.stringify(shown && problemById.get(shown.id)?.samples);

// A page that was made while an episode got its verdict may lack the problem, until the next page has it again.
const isGrowing = (id) => problemById.get(id)?.samples.flat().some(isUnjudged) ?? true;

async function replacePage() {
  const fresh = await fetchDocument(location.pathname + location.search);
  const freshIndex = JSON.parse(fresh.getElementById("index")?.textContent ?? "null");
  // The filters and the open sample rely on the columns, so a run that comes or goes needs a new page.
  if (JSON.stringify(freshIndex?.models) !== JSON.stringify(index.models)) return location.reload();
  replaceLiveParts(fresh);
  loadIndex(freshIndex);
  showControls();
  const started = performance.now();
  await searchAndShow({ isQuiet: true });
  const searching = wanted.text ? index.server.patience * (performance.now() - started) : 0;
  pageIsDue = performance.now() + 1000 * index.server.pause + searching;
}
