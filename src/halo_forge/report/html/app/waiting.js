// Follows a folder in which no run has a score, until its page has something to rank.

let shownResults = null;

startPolling(async ({ results }) => {
  if (results === shownResults) return;
  const fresh = await fetchDocument(location.pathname + location.search);
  if (fresh.getElementById("index") || fresh.getElementById("runs")) location.reload();
  else replaceLiveParts(fresh);
  shownResults = results;
}, 0);
