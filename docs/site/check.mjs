// Runs the scripts of a built site without a browser. Each search of searches.json must find its page first, and the copy button
// must copy only commands.
//
// Usage: node check.mjs SITE
import assert from "node:assert/strict";
import { readFileSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { createContext, runInContext } from "node:vm";

const site = process.argv[2];

/** @type {Record<string, (event: object) => void>} */
const listeners = {};
/** @type {(type: string, listener: (event: object) => void) => void} */
const addEventListener = (type, listener) => void (listeners[type] = listener);
const browser = createContext({ window: { search: {} }, document: { addEventListener }, Element: Object });
for (const name of ["elasticlunr", "searchindex", "copy"]) {
  // mdBook adds a hash to each name.
  const file = readdirSync(site).find((file) => file.startsWith(`${name}-`));
  assert(file, `the site lacks ${name}.js`);
  runInContext(readFileSync(join(site, file), "utf8"), browser);
}

const { search } = browser.window;
const index = browser.elasticlunr.Index.load(search.index);
for (const [words, page] of Object.entries(JSON.parse(readFileSync(new URL("searches.json", import.meta.url), "utf8")))) {
  const [first] = index.search(words, search.search_options);
  const found = first ? search.doc_urls[first.ref].split("#")[0] : "nothing";
  assert.equal(found, page, `the search for "${words}" finds ${found} first, instead of ${page}`);
}

const session = "$ echo one \\\n  two\none two\n$ echo three |\n  cat\nthree\n";
/** @type {object} */
const button = { closest: () => button, querySelector: () => ({ textContent: session }) };
let copied = session;
/** @type {(type: string, text: string) => void} */
const setData = (_type, text) => void (copied = text);
listeners.click?.({ target: button });
listeners.copy?.({ clipboardData: { setData }, preventDefault() {} });
assert.equal(copied, "echo one \\\n  two\necho three |\n  cat", `the copy button copies:\n${copied}`);
