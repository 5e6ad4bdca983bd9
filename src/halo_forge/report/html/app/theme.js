// Small DOM helpers, and the light or dark theme, which follows the system until the user chooses one.

/** An element; `content` is text or elements and never markup, so nothing in it can run. A function among the attributes
 * is called at the event of its name. */
function make(name, attributes = {}, ...content) {
  const element = document.createElement(name);
  for (const [key, value] of Object.entries(attributes)) {
    if (typeof value === "function") element.addEventListener(key, value);
    else if (value !== undefined && value !== false) element.setAttribute(key, value === true ? "" : value);
  }
  element.append(...content);
  return element;
}

const byId = (id) => document.getElementById(id);

/** Call `redraw`, and give the focus back to the element within `part` that has the same role as before. */
function keepingFocus(part, redraw) {
  const role = part.contains(document.activeElement) ? document.activeElement.dataset.role : undefined;
  redraw();
  if (role) part.querySelector(`[data-role="${CSS.escape(role)}"]`)?.focus({ preventScroll: true });
}

/** A browser does not scroll to a focused element that is only covered by a sticky heading. The style sheet has the
 * margins that keep it clear. */
function revealFocus({ target }) {
  if (hasTabbed) target.scrollIntoView({ block: "nearest", inline: "nearest" });
}

let hasTabbed = false; // whether a key is moving the focus; a live page that restores it must not scroll
addEventListener("keydown", ({ key }) => (hasTabbed = key === "Tab" || key.startsWith("Arrow")), true);
for (const name of ["keyup", "blur"]) addEventListener(name, () => (hasTabbed = false));

/** Give `parent` these children, unless it has equal ones. A live page redraws often, and layout costs the most. */
function updateChildren(parent, nodes) {
  const old = parent.childNodes;
  const isSame = nodes.length === old.length && nodes.every((node, at) => node.isEqualNode(old[at]));
  if (!isSame) parent.replaceChildren(...nodes);
}

const updateText = (id, text) => updateChildren(byId(id), [document.createTextNode(text)]);

/** The theme that the user chose last, after storing a new `choice`. A browser may refuse storage, as for a file. */
function storedTheme(choice) {
  try {
    if (choice) localStorage.setItem("halo-forge-theme", choice);
    return localStorage.getItem("halo-forge-theme");
  } catch {
    return choice;
  }
}

function setUpTheme() {
  if (storedTheme()) document.documentElement.dataset.theme = storedTheme();
  const button = byId("theme");
  const system = matchMedia("(prefers-color-scheme: dark)");
  const isDark = () => (document.documentElement.dataset.theme ?? (system.matches ? "dark" : "light")) === "dark";
  const say = () => {
    button.textContent = isDark() ? "Light" : "Dark";
    button.setAttribute("aria-label", isDark() ? "Use light colours" : "Use dark colours");
  };
  button.addEventListener("click", () => {
    document.documentElement.dataset.theme = storedTheme(isDark() ? "light" : "dark");
    say();
  });
  system.addEventListener("change", say);
  button.hidden = false;
  say();
}

setUpTheme();
