// Fills a cluster, so that each page of the console has something to show.

import { expect } from "@playwright/test";

import { REPLAY, waitForArchive } from "./archive.mjs";

/** Creates groups in all conditions, and keys of all types. Returns the pages by their names. */
async function prepareShop(cluster) {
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

/** Creates a stream with names as long as those of a large company, and with all settings. Returns the pages by their names. */
async function prepareLongNames(cluster) {
  const call = (line, ...words) => cluster.call(...line.split(" "), ...words);
  const stream = "payments:europe-west:subscription_renewals_and_invoice_adjustments:v2";
  const group = "notification-service.webhook_dispatcher_for_enterprise_customers";
  const consumer = "webhook-dispatcher-7c9f8d6b54-x2kqp.production.svc.cluster.local";
  const reason = "ConnectionError: HTTPSConnectionPool(host='hooks.customer-with-a-long-name.example.com', port=443): Max retries exceeded";
  const callback = `https://hooks.customer-with-a-long-name.example.com/v1/events/${"0123456789abcdef".repeat(4)}`;
  for (let n = 0; n < 8; n++) {
    const body = `{"name":"Zo\\u00eb","callback":"${callback}"}`;
    await call(`XADD ${stream} * tenant tenant-${n} subscription 3f2b8c1e-9d4a-4e7b-b6a1-5c0d9e8f7a6${n} body`, body);
  }
  await call(`XKEYFIELD ${stream} subscription`);
  await call(`XCOMPACT ${stream} KEEP 1`);
  await call(`XGROUP CREATE ${stream} ${group} 0`);
  await call(`XGROUP POLICY ${stream} ${group} LEASE 3600000 BACKOFF 600000 3600000 DEADLETTER ${stream}:dead FAIRBY tenant`);
  const [[, delivered]] = await call(`XREADGROUP GROUP ${group} ${consumer} COUNT 5 STREAMS ${stream} >`);
  const ids = delivered.map(([id]) => id);
  await call(`XFAIL ${stream} ${group} ${consumer}`, reason, "FATAL", ids[0]);
  await call(`XFAIL ${stream} ${group} ${consumer}`, reason, ids[1]);
  await call(`XFAIL ${stream} ${group} ${consumer}`, "HTTP 429 Too Many Requests", "WAIT", 3_600_000, "HOLDTENANT", ids[2]);
  const [[, [[letter]]]] = await call(`XREAD BLOCK 0 STREAMS ${stream}:dead 0`);
  const tick = ["kind", "reconcile-invoices-with-the-ledger", "region", "europe-west"];
  await call(`XSCHEDULE REPEAT ${stream} nightly TZ America/Argentina/Buenos_Aires CRON`, "30 2 * * 1-5", ...tick);
  await call(`XSCHEDULE REPEAT ${stream} quarter-hourly-reconciliation-of-open-invoices EVERY 900000`, ...tick);
  await call(`XSCHEDULE TRIGGER ${stream} nightly`);
  await call(`XSCHEDULE REPEAT ${stream} tick EVERY 1000`, ...tick);
  await expect.poll(async () => JSON.stringify(await call(`XREVRANGE ${stream} + - COUNT 1`))).toContain('"tick"');
  await call(`XSCHEDULE PAUSE ${stream} tick`);
  await call(`XSCHEDULE ADD ${stream} DELAY 900000`, ...tick);
  await call("XQUOTA SET payments:europe-west: MAXBYTES 1000 MAXMEMORY 10737418240 MAXKEYS 1000000");
  const names = `stream=${stream}&group=${group}`;
  return {
    "long-entries": `/stream?stream=${stream}`,
    "long-groups": `/stream/groups?stream=${stream}`,
    "long-scheduled": `/stream/scheduled?stream=${stream}`,
    "long-entry": `/stream/entry?${names}&id=${ids[2]}`,
    "long-group": `/group?${names}`,
    "long-policy": `/group/policy?${names}`,
    "long-dead-letters": `/group/dead-letters?${names}`,
    "long-dead-letter": `/stream/entry?stream=${stream}:dead&id=${letter}`,
    "long-repeat": `/action?do=repeat&stream=${stream}`,
    "long-compaction": `/action?do=compaction&stream=${stream}`,
    "long-move": `/action?do=move&${names}`,
  };
}

/** Logs in, and returns the addresses of all pages by their names. Call `cleanUp` afterwards. */
export async function preparePages(page, cluster) {
  const pages = { ...(await prepareShop(cluster)), ...(await prepareLongNames(cluster)) };
  await cluster.logIn(page);
  return { ...pages, ...(await prepareArchive(page, cluster)) };
}

/** Removes the quota, which FLUSHALL leaves. */
export function cleanUp({ cluster }) {
  return cluster.call("XQUOTA", "DEL", "payments:europe-west:");
}
