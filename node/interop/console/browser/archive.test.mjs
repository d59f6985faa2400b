// An operator finds a mistake and undoes it.

import { expect } from "@playwright/test";

import { REPLAY, waitForArchive } from "./archive.mjs";
import { test } from "./cluster.mjs";

const button = (page, name) => page.getByRole("button", { name, exact: true });

test.beforeEach(async ({ page, cluster }) => {
  await cluster.call("FLUSHALL");
  await cluster.logIn(page);
  await waitForArchive(page, cluster);
});

test("a deleted stream is merged after a preview, although the tab is closed", async ({ page, context, cluster }) => {
  const key = "<img src=x onerror=alert(1)> & co";
  for (const id of ["1-0", "2-0"]) await cluster.call("XADD", key, id, "n", id);
  await cluster.call("DEL", key);
  await cluster.call("XADD", key, "3-0", "n", "new");

  await page.getByLabel("Key").fill(key);
  await button(page, "Search").click();
  const row = page.getByRole("row", { name: key });
  await expect(row).toContainText("deleted", REPLAY);
  await button(row, "Preview the undo").click();
  await expect(row).toContainText("To merge", REPLAY);
  expect(await cluster.call("XLEN", key)).toBe(1);

  const tab = await context.newPage();
  await tab.goto(page.url());
  await button(tab, "Undo for 1 key").click();
  await tab.waitForURL((url) => url.href !== page.url());
  await tab.close();
  await page.goto(cluster.url(1, "/archive"));
  await row.getByRole("link", { name: "Undo", exact: true }).click();
  await expect(page.getByRole("main")).toContainText("The undo has changed 1 key.", REPLAY);
  expect((await cluster.call("XRANGE", key, "-", "+")).map(([id]) => id)).toEqual(["1-0", "2-0", "3-0"]);

  // Neither the updates nor the second tab have started a further task.
  await page.goto(cluster.url(1, "/archive"));
  await expect(row).toHaveCount(3);
});

test("the audit log leads to the undo of a FLUSHALL on another node", async ({ page, cluster }) => {
  for (let n = 0; n < 37; n++) await cluster.call("XADD", `tenant:${n}`, "*", "n", n);
  await cluster.callAt(2, "FLUSHALL");
  await page.getByRole("link", { name: "Audit log" }).click();
  const row = page.getByRole("row", { name: "flushall 37 keys in total admin" });
  await expect(async () => {
    await page.reload();
    expect(await row.count()).toBe(1);
  }).toPass(REPLAY);
  await button(row, "Preview the undo").click();
  await button(page, "Undo for 37 keys").click(REPLAY);
  await expect(page.getByRole("main")).toContainText("The undo has changed 37 keys.", REPLAY);
  expect(await cluster.call("DBSIZE")).toBe(37);
});
