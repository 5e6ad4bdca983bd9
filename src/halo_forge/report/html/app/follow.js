// Follows the runs of a served page: asks what has changed, and fetches the page again when there are new verdicts.
// The server says how long to wait in between, so that watching a large run costs no more than watching a small one.

let pageIsDue = 0; // by `performance.now()`: the page is not fetched again before

function followRuns() {
  pageIsDue = performance.now() + 1000 * index.server.pause;
  let seen = null;
  async function poll() {
    let pause = index.server.interval;
    try {
      if (!document.hidden) {
        const news = await askServer("changes", seen === null ? {} : { seen });
        if (news.writing) showWriting(news.writing);
        await takeNews(news);
        seen = news.version;
        pause = news.pause;
        byId("offline").hidden = true;
      }
    } catch (error) {
      sayOffline(error);
    }
    setTimeout(poll, 1000 * pause);
  }
  setTimeout(poll, index.server.isUnfinished ? 0 : 1000 * index.server.interval); // the page has no running answers
}

async function takeNews({ results, unjudged }) {
  const isStale = results !== index.server.results;
  const wasGrowing = shown !== null && isGrowing(shown.id);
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
  if (wasGrowing && shown && problemById.has(shown.id)) await render();
}

// A page that was made while an episode got its verdict may lack the problem, until the next page has it again.
const isGrowing = (id) => problemById.get(id)?.samples.flat().some(isUnjudged) ?? true;

async function replacePage() {
  const fresh = await fetchDocument(location.pathname + location.search);
  replaceLiveParts(fresh);
  loadIndex(JSON.parse(fresh.getElementById("index").textContent));
  showControls();
  const started = performance.now();
  await searchAndShow({ isQuiet: true });
  const searching = wanted.text ? index.server.patience * (performance.now() - started) : 0;
  pageIsDue = performance.now() + 1000 * index.server.pause + searching;
}
