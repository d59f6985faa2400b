// Every page passes an accessibility check in both themes, and fits the width of a phone.

import { join } from "node:path";

import AxeBuilder from "@axe-core/playwright";
import { expect } from "@playwright/test";

import { REPLAY, waitForArchive } from "./archive.mjs";
import { test } from "./cluster.mjs";

const LOOKS = {
  light: { colorScheme: "light", viewport: { width: 1280, height: 800 } },
  dark: { colorScheme: "dark", viewport: { width: 1280, height: 800 } },
  phone: { colorScheme: "light", viewport: { width: 360, height: 740 } },
};

/** Creates groups in all conditions, and keys of all types. Returns the pages by their names. */
async function prepare(cluster) {
  const call = (line, ...words) => cluster.call(...line.split(" "), ...words);
  await call("FLUSHALL");
  const ids = [];
  for (let n = 0; n < 12; n++) {
    const items = JSON.stringify([{ sku: `B-${310 + n}`, quantity: 1 + (n % 3), gift: n % 4 === 0 }]);
    const fields = ["order", 4100 + n, "customer", `c-${17 + (n % 4)}`, "total", (19.9 * (n + 1)).toFixed(2), "items", items];
    ids.push(await call(`XADD orders ${Date.now() - 600_000 + n * 45_000}`, ...fields));
  }
  for (const group of ["billing 0", "shipping 0", "analytics $", "audit 0"]) await call(`XGROUP CREATE orders ${group}`);
  await call("XGROUP PAUSE orders audit");
  await call("XREADGROUP GROUP shipping worker-2 COUNT 3 STREAMS orders >");
  await call(`XCLAIM orders shipping worker-2 0 ${ids[0]} IDLE 540000 JUSTID`);
  await call("XGROUP POLICY orders billing LEASE 3600000 BACKOFF 600000 3600000 MAXDELIVERIES 5 DEADLETTER orders:dead ORDERBY customer");
  await call("XREADGROUP GROUP billing worker-1 COUNT 6 STREAMS orders >");
  await call("XFAIL orders billing worker-1", "the card was declined", "FATAL", ids[0]);
  const traceback = 'Traceback (most recent call last):\n  File "billing.py", line 17, in charge\nKeyError: \'currency\'';
  await call("XFAIL orders billing worker-1", traceback, "FATAL", ids[2]);
  await call("XFAIL orders billing worker-1", "the payment provider did not answer", ids[1]);
  await call("XREAD BLOCK 0 STREAMS orders:dead 0");
  await call("XSCHEDULE ADD orders DELAY 900000 order 4090 action remind");
  await call(`XADD ${"a-long-name-".repeat(12)} * text`, "x".repeat(500));
  await call("SET lock:invoices worker-1 EX 600");
  await call("HSET job:17 state active data", '{"order":4100,"attempts":[1,2]}');
  await call("RPUSH jobs:waiting 18 19");
  await call("ZADD jobs:delayed 1.5 20");
  const [billing, shipping] = ["stream=orders&group=billing", "stream=orders&group=shipping"];
  return {
    overview: "/",
    cluster: "/cluster",
    streams: "/streams",
    usage: "/usage",
    entries: "/stream?stream=orders",
    "no-match": "/stream?stream=orders&value=nothing",
    groups: "/stream/groups?stream=orders",
    scheduled: "/stream/scheduled?stream=orders",
    entry: `/stream/entry?stream=orders&id=${ids[0]}`,
    "stuck-group": `/group?${shipping}`,
    group: `/group?${billing}`,
    policy: `/group/policy?${billing}`,
    "no-policy": `/group/policy?${shipping}`,
    "dead-letters": `/group/dead-letters?${billing}`,
    keys: "/keys",
    key: "/key?key=job:17",
    append: "/action?do=append&stream=orders",
    trim: "/action?do=trim&stream=orders",
    retention: "/action?do=retention&stream=orders",
    discard: `/action?do=discard&${billing}`,
    "release-all": `/action?do=release-all&${shipping}&consumer=worker-2`,
    "change-policy": `/action?do=policy&${billing}`,
    "not-found": "/stream?stream=returns",
    login: "/login",
  };
}

/** Searches for a mistake, and previews its undo, which has a conflict. Returns the pages by their names. */
async function prepareArchive(page, cluster) {
  await waitForArchive(page, cluster);
  await cluster.call("XADD", "invoices", "*", "total", "19.90");
  await cluster.call("XGROUP", "CREATE", "invoices", "mail", "0");
  await cluster.call("SET", "invoices:state", "open");
  await cluster.call("DEL", "invoices", "invoices:state");
  await cluster.call("SET", "invoices:state", "closed");
  const finishedTask = async (name) => {
    await expect(page.getByRole("heading", { name })).toBeVisible(REPLAY);
    return `/archive/task${new URL(page.url()).search}`;
  };
  await page.getByRole("button", { name: "Search" }).click();
  const search = await finishedTask("Finished");
  await page.getByRole("row", { name: "invoices" }).first().getByRole("button").click();
  return { archive: "/archive", audit: "/archive/audit", search, preview: await finishedTask("Conflicts") };
}

for (const [look, options] of Object.entries(LOOKS)) {
  test.describe(look, () => {
    test.use({ ...options, reducedMotion: "reduce" });

    test("all pages are accessible and fit the window", async ({ page, cluster }) => {
      test.slow();
      const pages = await prepare(cluster);
      await cluster.logIn(page);
      Object.assign(pages, await prepareArchive(page, cluster));
      for (const [name, path] of Object.entries(pages)) {
        const response = await page.goto(cluster.url(1, path));
        expect(response.status(), name).toBe(name === "not-found" ? 404 : 200);
        // The legacy mode needs no second page, which saves half of the time.
        const { violations } = await new AxeBuilder({ page }).setLegacyMode().analyze();
        expect.soft(violations.map(({ id, nodes }) => `${id}: ${nodes.map((node) => node.html)}`), name).toEqual([]);
        // A card hides what is wider than itself.
        const overflows = (elements) => elements.filter((it) => it.clientWidth < it.scrollWidth).map((it) => it.id || it.nodeName);
        expect.soft(await page.locator("html, .card").evaluateAll(overflows), name).toEqual([]);
        if (process.env.MILLSTREAM_SCREENSHOTS) {
          await page.screenshot({ path: join(process.env.MILLSTREAM_SCREENSHOTS, `${name}-${look}.png`), fullPage: true });
        }
      }
    });
  });
}
