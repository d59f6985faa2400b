// Shows the elements with `data-ms` in UTC, as the server sends them, or in the time zone of the browser.

const button = /** @type {HTMLButtonElement} */ (document.getElementById("zone"));
const root = document.documentElement;

/**
 * The server's format, with the offset in the place of "UTC". Forms accept it.
 * @param {number} unixMs
 * @param {boolean} isLocal
 */
function formatDate(unixMs, isLocal) {
  const minutes = isLocal ? -new Date(unixMs).getTimezoneOffset() : 0;
  const date = new Date(unixMs + minutes * 60_000).toISOString().slice(0, 19).replace("T", " ");
  const offset = new Date(Math.abs(minutes) * 60_000).toISOString().slice(11, 16);
  return isLocal ? `${date} ${minutes < 0 ? "-" : "+"}${offset}` : `${date} UTC`;
}

function showTimes() {
  const isLocal = root.dataset.zone === "local";
  button.textContent = isLocal ? "Local" : "UTC";
  for (const element of /** @type {NodeListOf<HTMLElement>} */ (document.querySelectorAll("[data-ms]"))) {
    const text = formatDate(Number(element.dataset.ms), isLocal);
    if (element.textContent !== text) element.textContent = text;
  }
}

try {
  root.dataset.zone = localStorage.getItem("zone") ?? "";
} catch {
  // Browsers can refuse storage. The choice then lasts for one page.
}
button.hidden = false;
button.addEventListener("click", () => {
  root.dataset.zone = root.dataset.zone === "local" ? "" : "local";
  showTimes();
  try {
    localStorage.setItem("zone", root.dataset.zone);
  } catch {
    // Nothing is stored.
  }
});
showTimes();
addEventListener("update", showTimes);
