// Sorts the rows of a table by a column, and selects all of them. It knows only the rows of this page, so it sorts only tables with
// `data-complete`, which have no other rows.

/** It compares the numbers within texts by their values, which also sorts ids. */
const collator = new Intl.Collator("en", { numeric: true });

/** The id of the element around the sorted table, the column, and the direction. The address keeps them, so it can be shared. */
function currentOrder() {
  const [id, column, direction] = (new URL(location.href).searchParams.get("sort") ?? "").split(".");
  return { id, column: Number(column), isDescending: direction === "down" };
}

/** @param {HTMLTableCellElement} head */
function idOf(head) {
  // The property `id` of a form is its input with that name.
  return head.closest("[id]")?.getAttribute("id");
}

/** @param {HTMLTableCellElement | undefined} cell */
function valueOf(cell) {
  const text = cell?.dataset.sort ?? cell?.textContent?.trim() ?? "";
  return cell?.classList.contains("number") ? text.replaceAll(",", "") : text;
}

function sortableHeads() {
  return /** @type {NodeListOf<HTMLTableCellElement>} */ (document.querySelectorAll("[data-complete] th[data-sortable]"));
}

function sortTables() {
  const { id, column, isDescending } = currentOrder();
  for (const head of sortableHeads()) {
    const body = head.closest("table")?.tBodies[0];
    if (!body || idOf(head) !== id || head.cellIndex !== column) {
      head.ariaSort = null;
      continue;
    }
    head.ariaSort = isDescending ? "descending" : "ascending";
    const sign = isDescending ? -1 : 1;
    const rows = [...body.rows].sort((a, b) => sign * collator.compare(valueOf(a.cells[column]), valueOf(b.cells[column])));
    rows.forEach((row, index) => {
      if (body.rows[index] !== row) body.insertBefore(row, body.rows[index]);
    });
  }
}

/** @param {HTMLTableCellElement} head */
function sortBy(head) {
  // Large numbers are the interesting ones.
  const isDescending = head.ariaSort ? head.ariaSort === "ascending" : head.classList.contains("number");
  const address = new URL(location.href);
  address.searchParams.set("sort", `${idOf(head)}.${head.cellIndex}.${isDescending ? "down" : "up"}`);
  history.replaceState(null, "", address);
  sortTables();
}

/** @param {Element} head */
function addSelectAll(head) {
  const all = Object.assign(document.createElement("input"), { type: "checkbox", ariaLabel: "Select all rows" });
  const table = /** @type {HTMLTableElement} */ (head.closest("table"));
  table.addEventListener("change", (event) => {
    const boxes = [...table.tBodies[0].querySelectorAll("input")];
    if (event.target === all) for (const box of boxes) box.checked = all.checked;
    all.checked = boxes.every((box) => box.checked);
    all.indeterminate = !all.checked && boxes.some((box) => box.checked);
  });
  head.append(all);
}

/** An update can bring new tables, and a table can outgrow its page. */
function enhanceTables() {
  for (const button of document.querySelectorAll("table:not([data-complete]) button.sort")) {
    button.closest("th")?.removeAttribute("aria-sort");
    button.replaceWith(...button.childNodes);
  }
  for (const head of sortableHeads()) {
    if (head.querySelector("button")) continue;
    const button = Object.assign(document.createElement("button"), { type: "button", className: "sort" });
    button.append(...head.childNodes);
    button.addEventListener("click", () => sortBy(head));
    head.append(button);
  }
  for (const head of document.querySelectorAll("th[data-select-all]:not(:has(input))")) addSelectAll(head);
  sortTables();
}

enhanceTables();
addEventListener("update", enhanceTables);
