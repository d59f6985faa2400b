// On every page and at every width, each control can be reached, and nothing is cut off.

/* global document, innerHeight, NodeFilter, Range, scrollBy, scrollTo */

import { join } from "node:path";

import { expect } from "@playwright/test";

import { test } from "./cluster.mjs";
import { cleanUp, preparePages } from "./pages.mjs";

const WIDTHS = [390, 850, 1024, 1440];

/** Runs in the browser, and describes each fault of the layout. */
function findFaults() {
  const faults = [];
  const nameOf = (element) => `${element.nodeName} "${(element.ariaLabel || element.textContent || element.name).trim().slice(0, 40)}"`;
  for (const box of document.querySelectorAll("html, .card, .tiles > div")) {
    if (box.clientWidth < box.scrollWidth) faults.push(`${nameOf(box)} is too narrow for its content`);
  }
  for (const control of document.querySelectorAll("a:not(.skip), button, input:not([type=hidden]), select, textarea, summary")) {
    if (control.closest("[hidden]")) continue;
    // A link can have several lines.
    const firstLine = () => control.getClientRects()[0];
    if (!firstLine()) {
      faults.push(`${nameOf(control)} is not displayed`);
      continue;
    }
    // Users expect to scroll only the window, and only downwards.
    scrollBy(0, firstLine().top - innerHeight / 2);
    const { left, right, top, bottom } = firstLine();
    const isHit = (x) => control.contains(document.elementFromPoint(x, (top + bottom) / 2));
    if (![left + 2, (left + right) / 2, right - 2].every(isHit)) faults.push(`${nameOf(control)} is cut off or covered`);
  }
  scrollTo(0, 0);
  const texts = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
  while (texts.nextNode()) {
    for (const { 0: word, index } of texts.currentNode.data.matchAll(/(?<!\S)[a-z]{2,12}(?!\S)/gi)) {
      const range = new Range();
      range.setStart(texts.currentNode, index);
      range.setEnd(texts.currentNode, index + word.length);
      const lines = new Set([...range.getClientRects()].filter(({ width }) => 0 < width).map(({ top }) => top));
      if (1 < lines.size && !texts.currentNode.parentElement.closest(".unseen, .skip, .brand, .user")) faults.push(`"${word}" is broken`);
    }
  }
  return faults;
}

test.use({ reducedMotion: "reduce" });
test.afterEach(cleanUp);

test("each control of each page can be reached at each width", async ({ page, cluster }) => {
  test.slow();
  const pages = await preparePages(page, cluster);
  for (const [name, path] of Object.entries(pages)) {
    const response = await page.goto(cluster.url(1, path));
    expect(response.status(), name).toBe(name === "not-found" ? 404 : 200);
    for (const width of WIDTHS) {
      await page.setViewportSize({ width, height: 900 });
      expect.soft(await page.evaluate(findFaults), `${name} at ${width} px`).toEqual([]);
      if (process.env.MILLSTREAM_SCREENSHOTS) {
        await page.screenshot({ path: join(process.env.MILLSTREAM_SCREENSHOTS, `${name}-${width}.png`), fullPage: true });
      }
    }
  }
});
