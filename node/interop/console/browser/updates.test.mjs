// A page that stays open says no more than it knows.

import { expect } from "@playwright/test";

import { test } from "./cluster.mjs";

test.beforeEach(({ cluster }) => cluster.call("FLUSHALL"));

test("a selection holds only its own list, and the page says so", async ({ page, cluster }) => {
  const schedule = () => cluster.call("XSCHEDULE", "ADD", "orders", "DELAY", 3_600_000, "action", "remind");
  await schedule();
  await cluster.logIn(page, "/stream/scheduled?stream=orders");
  const [state, rows] = [page.locator("#live"), page.locator("#scheduled tbody tr")];
  await expect(state).toHaveText("Live");
  await rows.getByRole("checkbox").check();
  await expect(state).toHaveText("Partly live");

  await schedule();
  await expect(page.locator(".tiles")).toContainText(/Scheduled entries\s*2/);
  await expect(rows).toHaveCount(1);
  await rows.getByRole("checkbox").uncheck();
  await expect(rows).toHaveCount(2);
  await expect(state).toHaveText("Live");

  await page.route("**/stream/scheduled*", (route) => route.abort());
  await expect(state).toHaveText("Not live");
  await page.unrouteAll();
  await expect(state).toHaveText("Live");
});

test("a job can no longer be cancelled once it is finished", async ({ page, cluster }) => {
  const id = await cluster.call("XADD", "orders", "*", "customer", "Ada");
  await cluster.call("XGROUP", "CREATE", "orders", "billing", "0");
  await cluster.call("XREADGROUP", "GROUP", "billing", "worker-1", "STREAMS", "orders", ">");
  await cluster.logIn(page, `/stream/entry?stream=orders&id=${id}`);
  await expect(page.getByRole("link", { name: "Cancel the job" })).toBeVisible();
  await cluster.call("XACK", "orders", "billing", id);
  await expect(page.locator(".badge")).toHaveText("Not pending");
  await expect(page.getByRole("link", { name: "Cancel the job" })).toHaveCount(0);
});

test("a table that outgrows its page can no longer be sorted by the browser", async ({ page, cluster }) => {
  const deliver = async (count) => {
    await Promise.all(Array.from({ length: count }, () => cluster.call("XADD", "orders", "*", "customer", "Ada")));
    await cluster.call("XREADGROUP", "GROUP", "billing", "worker-1", "STREAMS", "orders", ">");
  };
  await cluster.call("XGROUP", "CREATE", "orders", "billing", "0", "MKSTREAM");
  await deliver(2);
  await cluster.logIn(page, "/group?stream=orders&group=billing");
  await page.getByRole("button", { name: "Deliveries" }).click();
  await expect(page.locator("#pending [aria-sort]")).toHaveCount(1);
  await deliver(50);
  await expect(page.locator("#pending tbody tr")).toHaveCount(50);
  await expect(page.locator("#pending thead button, #pending [aria-sort]")).toHaveCount(0);
});
