// Fetches a served page again, and replaces the parts of it that change.

/** The server's answer for the runs that this page shows, or for those of another `search`. */
async function askServer(route, parameters, search = location.search) {
  const response = await fetch(`${route}${search || "?"}&${new URLSearchParams(parameters)}`);
  if (!response.ok) throw new Error(await response.text());
  return response.json();
}

/** A page of the server as an inert document. The policy lets no script turn a text into markup, so the browser does. */
function fetchDocument(address) {
  return new Promise((resolve, reject) => {
    const request = new XMLHttpRequest();
    request.open("GET", address);
    request.responseType = "document";
    request.onload = () => (request.response ? resolve(request.response) : refusalOf(address).then(reject, reject));
    request.onerror = () => reject(new TypeError());
    request.send();
  });
}

/** Why the server has sent no page, in its own words. A request for a document does not give them. */
async function refusalOf(address) {
  const response = await fetch(address);
  return new Error(response.ok ? "halo-forge view could not read the runs" : await response.text());
}

/** Take the changed parts from a `fresh` document. What the reader has unfolded, sorted or ticked stays so. */
function replaceLiveParts(fresh) {
  sortTable(fresh);
  for (const part of document.querySelectorAll("[data-live]")) {
    const replacement = fresh.getElementById(part.id);
    const folds = replacement.querySelectorAll("details");
    part.querySelectorAll("details").forEach((fold, at) => folds[at]?.toggleAttribute("open", fold.open));
    if (part.isEqualNode(replacement)) continue;
    const ticked = new Set([...part.querySelectorAll("input:checked")].map((input) => input.value));
    for (const input of replacement.querySelectorAll("input")) input.checked = ticked.has(input.value);
    keepingFocus(part.parentElement, () => part.replaceWith(replacement));
  }
  document.title = fresh.title;
}

function sayOffline(error) {
  const why = error instanceof TypeError ? "halo-forge view does not answer" : error.message;
  byId("offline").textContent = `This page is no longer up to date: ${why}.`;
  byId("offline").hidden = false;
}
