// Asks the server what has changed, and shows the work in progress. The server says how long to wait in between, so
// that watching a large run costs no more than watching a small one.

let pollNow = () => {};

/** Poll after `delay` seconds, and for ever after. `takeNews` updates the rest of the page. */
function startPolling(takeNews, delay) {
  let seen = null;
  let pause = 2;
  let timer = setTimeout(poll, 1000 * delay); // null during a poll
  let isUrgent = false;

  async function poll() {
    timer = null;
    if (isUrgent) seen = null;
    isUrgent = false;
    try {
      if (!document.hidden) {
        const news = await askServer("changes", [["seen", seen ?? ""], ...openedAnswers().map((key) => ["open", key])]);
        showSuites(news.suites);
        if (news.writing) showWriting(news.writing);
        await takeNews(news);
        seen = news.version;
        pause = news.pause;
        byId("offline").hidden = true;
      }
    } catch (error) {
      sayOffline(error);
    }
    timer = setTimeout(poll, isUrgent ? 0 : 1000 * pause);
  }

  pollNow = () => {
    isUrgent = true;
    if (timer === null) return;
    clearTimeout(timer);
    poll();
  };
}
