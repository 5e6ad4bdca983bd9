// Keeps the list of runs up to date. The server says how long to wait in between.

async function refreshRuns() {
  let pause = byId("runs").dataset.pause;
  try {
    if (!document.hidden) {
      const fresh = await fetchDocument("runs");
      const list = fresh.getElementById("runs");
      pause = list.dataset.pause;
      list.dataset.pause = byId("runs").dataset.pause; // another pause is no reason to draw the list again
      replaceLiveParts(fresh);
      byId("offline").hidden = true;
    }
  } catch (error) {
    sayOffline(error);
  }
  setTimeout(refreshRuns, 1000 * pause);
}

setTimeout(refreshRuns, 1000 * byId("runs").dataset.pause);
