// Keeps the elements with `data-live` current: it requests the page again and applies the differences. `data-final` on any
// element ends the updates. The new nodes come from the server's HTML, so this script never turns text into markup.

const INTERVAL_MS = 2000;
/** The first update comes sooner, because rates need two samples. */
const FIRST_INTERVAL_MS = 1000;
const TIMEOUT_MS = 5000;
/** How long a page that is updated shows the result of an action. */
const NOTICE_MS = 15_000;

const toggle = /** @type {HTMLButtonElement} */ (document.getElementById("live"));
const events = /** @type {HTMLElement} */ (document.getElementById("events"));
const node = /** @type {HTMLElement} */ (document.getElementById("node"));
let lastLeader = node.dataset.leader;
let lastUpdate = new Date();
let isOffline = false;

/** Returns true if the page has content that changes. The status of the node alone is no reason for requests. */
function isLive() {
  return document.querySelector("main [data-live]:not(#warning)") !== null && document.querySelector("[data-final]") === null;
}

/**
 * Returns true if an update could remove rows or text that the user has selected. Warnings about the cluster never wait.
 * @param {Element} region
 */
function isHeld(region) {
  if (region.matches("#node, #warning")) return false;
  const selection = getSelection();
  const hasText = selection?.type === "Range" && document.activeElement?.nodeName !== "INPUT" && selection.containsNode(region, true);
  return hasText || region.querySelector("tbody input:checked") !== null;
}

/** The button says "Live" only while the whole page is. */
function showState() {
  let [look, label, title] = ["good", "Live", "Turn the updates off"];
  if (toggle.ariaPressed !== "true") {
    [look, label, title] = ["plain", "Not live", "Turn the updates on"];
  } else if (isOffline) {
    [look, label] = ["bad", "Not live"];
  } else if ([...document.querySelectorAll("[data-live]")].some(isHeld)) {
    [look, label, title] = ["warn", "Partly live", "The part in which you have selected something is not updated"];
  }
  Object.assign(toggle, { className: `quiet ${look}`, title, hidden: !isLive() });
  if (toggle.textContent !== label) toggle.textContent = label;
}

/** @param {Node} item */
function keyOf(item) {
  return item instanceof HTMLElement && item.dataset.key !== undefined ? `${item.nodeName} ${item.dataset.key}` : undefined;
}

/**
 * Makes `old` equal to `fresh`. It keeps the nodes that stay, so that focus, selection and charts survive.
 * @param {Node} old
 * @param {Node} fresh
 */
function patch(old, fresh) {
  if (!(old instanceof Element && fresh instanceof Element)) {
    if (old.nodeValue !== fresh.nodeValue) old.nodeValue = fresh.nodeValue;
    return;
  }
  // tables.js adds controls to the head of a table, and the user opens details.
  if (old.nodeName === "THEAD" && old.textContent === fresh.textContent) return;
  if (old instanceof HTMLDetailsElement) fresh.toggleAttribute("open", old.open);
  for (const { name } of [...old.attributes]) if (!fresh.hasAttribute(name)) old.removeAttribute(name);
  for (const { name, value } of fresh.attributes) if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  if (old.hasAttribute("data-series")) return;

  const keyed = new Map([...old.childNodes].map((child) => [keyOf(child), child]));
  const others = [...old.childNodes].filter((child) => keyOf(child) === undefined);
  const children = [...fresh.childNodes].map((child) => {
    const key = keyOf(child);
    const kept = key === undefined ? others.shift() : keyed.get(key);
    if (kept?.nodeName !== child.nodeName) {
      if (child instanceof HTMLTableRowElement) child.classList.add("new");
      return child;
    }
    patch(kept, child);
    return kept;
  });
  const wanted = new Set(children);
  for (const child of [...old.childNodes]) if (!wanted.has(child)) child.remove();
  children.forEach((child, index) => {
    if (old.childNodes[index] !== child) old.insertBefore(child, old.childNodes[index] ?? null);
  });
}

/**
 * Shows a message above the page, or removes the one with this name.
 * @param {string} name
 * @param {string} look
 * @param {string} [text]
 */
function announce(name, look, text) {
  const old = document.getElementById(name);
  if (old?.textContent === text) return;
  old?.remove();
  if (text) events.append(Object.assign(document.createElement("p"), { id: name, className: `banner ${look}`, textContent: text }));
}

/** @param {Date} date */
function timeOf(date) {
  return document.documentElement.dataset.zone === "local" ? date.toLocaleTimeString("en-GB") : `${date.toISOString().slice(11, 19)} UTC`;
}

async function update() {
  const response = await fetch(location.href, { signal: AbortSignal.timeout(TIMEOUT_MS) });
  const page = new DOMParser().parseFromString(await response.text(), "text/html");
  // The session has ended.
  if (response.redirected) return location.assign(response.url);
  // This is the answer of a proxy.
  if (!page.getElementById("node")) throw new Error(`status ${response.status}`);
  const regions = [...document.querySelectorAll("[data-live]")];
  // The page has become another one, for example because its stream was deleted.
  // The property `id` of a form is its input with that name.
  const freshOf = (/** @type {Element} */ region) => page.getElementById(region.getAttribute("id") ?? "");
  if (!regions.every(freshOf)) return location.reload();

  const focused = document.activeElement;
  for (const region of regions) if (!isHeld(region)) patch(region, /** @type {HTMLElement} */ (freshOf(region)));
  if (NOTICE_MS < performance.now()) document.getElementById("notice")?.remove();
  // Sorting moves rows, which takes the focus from them.
  dispatchEvent(new Event("update"));
  if (focused instanceof HTMLElement && focused !== document.activeElement) focused.focus({ preventScroll: true });

  lastUpdate = new Date();
  const { leader, term } = node.dataset;
  if (leader && lastLeader && leader !== lastLeader) {
    announce("new-leader", "info", `Node ${leader} has replaced node ${lastLeader} as the leader (term ${term}, ${timeOf(lastUpdate)}).`);
  }
  lastLeader = leader || lastLeader;
}

async function poll() {
  if (toggle.ariaPressed === "true" && !document.hidden) {
    try {
      await update();
      isOffline = false;
      announce("offline", "bad");
    } catch {
      isOffline = true;
      node.replaceChildren(Object.assign(document.createElement("span"), { className: "dot bad" }), "No connection");
      const advice = "The console keeps trying. The consoles of the other nodes show the same data.";
      announce("offline", "bad", `This node does not answer. The page shows the state at ${timeOf(lastUpdate)}. ${advice}`);
    }
  }
  showState();
  if (isLive()) setTimeout(poll, INTERVAL_MS);
}

/** Removes the result of an action from the address, so that a shared link does not repeat it. */
function cleanAddress() {
  const address = new URL(location.href);
  if (!address.searchParams.has("done")) return;
  for (const name of ["done", "count"]) address.searchParams.delete(name);
  history.replaceState(null, "", address);
}

function enhanceForms() {
  const add = document.getElementById("add-pair");
  if (add) add.hidden = false;
  add?.addEventListener("click", () => {
    const last = /** @type {HTMLElement} */ ([...document.querySelectorAll(".pair")].at(-1));
    const pair = /** @type {HTMLElement} */ (last.cloneNode(true));
    for (const input of pair.querySelectorAll("input, textarea")) /** @type {HTMLInputElement} */ (input).value = "";
    last.after(pair);
    pair.querySelector("input")?.focus();
  });
  // A second click must not repeat an action.
  let isSent = false;
  document.querySelector("form.form")?.addEventListener("submit", (event) => {
    if (isSent) event.preventDefault();
    isSent = true;
  });
  addEventListener("pageshow", () => (isSent = false));
  addEventListener("keydown", (event) => {
    if (event.target instanceof Element && event.target.matches("input, textarea, select")) return;
    if (event.key === "Escape") document.getElementById("cancel")?.click();
    if (event.key === "/" && !event.ctrlKey && !event.metaKey) {
      /** @type {HTMLElement | null} */ (document.querySelector("input[type=search]"))?.focus();
      event.preventDefault();
    }
  });
}

cleanAddress();
enhanceForms();
if (isLive()) {
  showState();
  toggle.addEventListener("click", () => {
    toggle.ariaPressed = String(toggle.ariaPressed !== "true");
    showState();
  });
  for (const name of ["change", "selectionchange"]) document.addEventListener(name, showState);
  setTimeout(poll, FIRST_INTERVAL_MS);
}
