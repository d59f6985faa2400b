// What an operator does in the console.

import { once } from "node:events";
import { readFile } from "node:fs/promises";
import { createServer } from "node:http";

import { expect } from "@playwright/test";

import { test } from "./cluster.mjs";

test.beforeEach(({ cluster }) => cluster.call("FLUSHALL"));

const link = (page, name) => page.getByRole("link", { name, exact: true });
const button = (page, name) => page.getByRole("button", { name, exact: true });

test("a shared link leads through the login to its page", async ({ page, context, cluster }) => {
  const id = await cluster.call("XADD", "orders", "*", "customer", "Ada");
  await page.goto(cluster.url(2, `/stream/entry?stream=orders&id=${id}`));
  await page.getByLabel("User").fill("admin");
  await page.getByLabel("Password").fill("wrong");
  await page.keyboard.press("Enter");
  await expect(page.getByRole("alert")).toContainText("password is wrong");
  await page.getByLabel("Password").fill(cluster.password);
  await page.keyboard.press("Enter");
  await expect(page.getByRole("heading", { level: 1 })).toHaveText(`Entry ${id}`);
  expect(await context.cookies()).toMatchObject([{ httpOnly: true, secure: true, sameSite: "Lax" }]);

  await page.getByRole("button", { name: "Log out" }).click();
  await page.goto(cluster.url(2, "/streams"));
  await expect(page.getByRole("heading", { level: 1 })).toHaveText("Log in");
});

test("entries arrive in the live tail, and a search finds one", async ({ page, cluster }) => {
  await cluster.logIn(page);
  await expect(page.getByText("No streams yet")).toBeVisible();
  await link(page, "Append an entry").click();
  await page.getByLabel("Stream").fill("orders");
  await page.getByLabel("Field").first().fill("order");
  await page.getByLabel("Value").first().fill('{"customer":"Ada","total":12345678901234567890}');
  await button(page, "Add a field").click();
  await page.keyboard.type("country");
  await page.getByLabel("Value").last().fill("GB");
  await button(page, "Append").click();
  await expect(page.getByText("The entry was appended.")).toBeVisible();
  await expect(page.locator("pre")).toHaveText(['{\n  "customer": "Ada",\n  "total": 12345678901234567890\n}', "GB"]);
  await expect(page).not.toHaveURL(/done=/);

  await link(page, "orders").click();
  const rows = page.locator("#entries tbody tr");
  await rows.first().getByRole("link").focus();
  for (const customer of ["Grace", "Edsger"]) await cluster.call("XADD", "orders", "*", "customer", customer);
  await expect(rows).toHaveText([/Edsger/, /Grace/, /Ada/]);
  await expect(rows.last().getByRole("link")).toBeFocused();
  await expect(page.locator("[data-rate]")).toHaveText(/^(?!0\/s)[\d.]+\/s$/);

  await page.keyboard.press("/");
  await page.keyboard.type("Grace\n");
  await expect(rows).toHaveText([/Grace/]);
  await page.getByLabel("Value contains").clear();
  await page.getByLabel("From a time or id").fill("10m");
  await button(page, "Search").click();
  await expect(rows).toHaveText([/Ada/, /Grace/, /Edsger/]);
});

test("a stuck entry is found, explained and released with the keyboard", async ({ page, cluster }) => {
  const id = await cluster.call("XADD", "orders", "*", "customer", "Ada");
  await cluster.call("XGROUP", "CREATE", "orders", "audit", "$");
  await cluster.call("XGROUP", "CREATE", "orders", "shipping", "0");
  await cluster.call("XREADGROUP", "GROUP", "shipping", "worker-2", "STREAMS", "orders", ">");
  await cluster.call("XCLAIM", "orders", "shipping", "worker-2", 0, id, "IDLE", 600_000, "JUSTID");
  const press = async (target) => {
    await expect(target).toBeVisible();
    for (let tabs = 0; !(await target.evaluate((element) => element.matches(":focus"))); tabs++) {
      expect(tabs).toBeLessThan(40);
      await page.keyboard.press("Tab");
    }
    await page.keyboard.press("Enter");
  };

  await cluster.logIn(page);
  await expect(page.locator("#groups tbody tr")).toHaveText([/shipping.*Stuck/s, /audit.*OK/s]);
  await press(link(page, "shipping"));
  await expect(page.getByText(`Consumer "worker-2" holds the group back: it has had entry ${id} for 10 min`)).toBeVisible();
  await press(link(page, `Explain entry ${id}`));
  await expect(page.getByText("Next step Check that consumer.")).toBeVisible();
  await press(link(page, "Release"));
  await expect(page.getByRole("heading", { level: 1 })).toHaveText("Release this entry?");
  await page.waitForLoadState();
  await page.keyboard.press("Escape");
  await expect(page.getByText("In flight", { exact: true })).toBeVisible();
  await press(link(page, "Release"));
  await press(button(page, "Release"));
  await expect(page.getByText(`Entry ${id} was released and has no consumer.`)).toBeVisible();
});

test("a policy is set, and a dead letter is redriven", async ({ page, cluster }) => {
  const id = await cluster.call("XADD", "orders", "*", "customer", "Ada");
  await cluster.call("XGROUP", "CREATE", "orders", "billing", "0");
  await cluster.logIn(page, "/group/policy?stream=orders&group=billing", { id: 3 });
  await link(page, "Set a policy").click();
  await page.getByLabel("Maximum deliveries").fill("1");
  await button(page, "Save the policy").click();
  await expect(page.getByRole("alert")).toContainText("needs a dead-letter stream");
  await expect(page.getByLabel("Maximum deliveries")).toBeFocused();
  await page.getByLabel("Dead-letter stream").fill("orders:dead");
  await button(page, "Save the policy").click();
  await expect(page.getByText("The policy was changed.")).toBeVisible();

  await link(page, "Dead letters").click();
  await expect(page.getByRole("heading", { name: "No dead letters" })).toBeVisible();
  const read = () => cluster.call("XREADGROUP", "GROUP", "billing", "worker-1", "STREAMS", "orders", ">");
  await read();
  await cluster.call("XFAIL", "orders", "billing", "worker-1", "card declined", id);
  await expect(link(page, "card declined")).toBeVisible();
  await link(page, `Redrive ${id}`).click();
  expect(await cluster.call("XLEN", "orders:dead")).toBe(1);
  await button(page, "Redrive").click();
  await expect(page.getByText("1 dead letter was returned to the group.")).toBeVisible();
  expect(await read()).toEqual([["orders", [[id, ["customer", "Ada"]]]]]);
});

test("dead letters are grouped, sorted, downloaded, selected and discarded", async ({ page, cluster }) => {
  await cluster.call("XGROUP", "CREATE", "orders", "billing", "0", "MKSTREAM");
  await cluster.call("XGROUP", "POLICY", "orders", "billing", "DEADLETTER", "orders:dead");
  const traceback = "Traceback (most recent call last):\n  File \"billing.py\", line 17\nKeyError: 'currency'";
  for (const reason of ["order 41001 timed out", traceback, "order 41002 timed out"]) {
    const id = await cluster.call("XADD", "orders", "*", "customer", "Ada");
    await cluster.call("XREADGROUP", "GROUP", "billing", "worker-1", "STREAMS", "orders", ">");
    await cluster.call("XFAIL", "orders", "billing", "worker-1", reason, "FATAL", id);
  }
  await cluster.logIn(page, "/group/dead-letters?stream=orders&group=billing");
  const reasons = page.locator("#reasons tbody tr");
  await expect(reasons).toHaveText([/order # timed out\s*2/, /KeyError: 'currency'\s*1/]);
  await button(page.locator("#reasons"), "Reason").click();
  await expect(reasons).toHaveText([/KeyError/, /timed out/]);
  await button(page.locator("#list"), "Reason and fields").click();
  await expect(page.locator("#list tbody tr")).toHaveText([/KeyError/, /41001/, /41002/]);
  await page.locator("#list summary").click();
  await expect(page.locator("#list pre")).toBeVisible();
  expect(await page.locator("#list pre").textContent()).toBe(traceback);

  await link(page, "order # timed out").click();
  const download = page.waitForEvent("download");
  await link(page, "Download").click();
  const lines = (await readFile(await (await download).path(), "utf8")).trimEnd().split("\n");
  expect(lines).toEqual([expect.stringContaining("41001"), expect.stringContaining("41002")]);

  await page.getByLabel("Select all rows").check();
  await button(page, "Discard selected").click();
  await expect(page.locator("#impact")).toHaveText("This affects 2 dead letters.");
  await expect(page.locator("#affected li")).toHaveText([/^\d+-\d+ customer=Ada$/, /^\d+-\d+ customer=Ada$/]);
  await button(page, "Discard").click();
  await expect(page.getByText("2 dead letters were discarded.")).toBeVisible();
  expect(await cluster.call("XLEN", "orders:dead")).toBe(1);
});

test("a trim shows how many entries it deletes before it does", async ({ page, cluster }) => {
  await cluster.call("XGROUP", "CREATE", "orders", "billing", "0", "MKSTREAM");
  for (let n = 0; n < 5; n++) await cluster.call("XADD", "orders", "*", "order", n);
  await cluster.logIn(page, "/stream?stream=orders");
  await link(page, "Trim").click();
  await page.getByLabel("Entries to keep").fill("2");
  await page.getByLabel("Also unprocessed entries").check();
  await button(page, "Continue").click();
  await expect(page.locator("#impact p")).toHaveText(["This deletes 3 entries of 5.", "Of these, a group has not read 3 entries."]);
  expect(await cluster.call("XLEN", "orders")).toBe(5);
  await button(page, "Delete entries").click();
  await expect(page.getByText("3 entries were deleted.")).toBeVisible();
});

test("a form shows its wrong input, and keeps the change of another operator", async ({ page, cluster }) => {
  const id = await cluster.call("XADD", "orders", "*", "customer", "Ada");
  await cluster.call("XGROUP", "CREATE", "orders", "billing", "0");
  await cluster.call("XGROUP", "POLICY", "orders", "billing", "LEASE", 30_000, "DEADLETTER", "orders:dead");
  await cluster.call("XREADGROUP", "GROUP", "billing", "worker-1", "STREAMS", "orders", ">");
  await cluster.call("XFAIL", "orders", "billing", "worker-1", "card declined", "FATAL", id);
  await expect.poll(() => cluster.call("XLEN", "orders:dead")).toBe(1);
  await cluster.logIn(page, "/action?do=policy&stream=orders&group=billing");
  const key = page.getByLabel("Ordering key");
  await key.fill("account ");
  await button(page, "Save the policy").click();
  await expect(page.getByRole("alert")).toContainText("The ordering key ends with a space.");
  await expect(page.getByRole("alert")).toBeInViewport();
  await expect(key).toBeFocused();
  await expect(key).toHaveAttribute("aria-invalid", "true");

  await key.fill("account");
  await cluster.call("XGROUP", "POLICY", "orders", "billing", "UPDATE", "LEASE", 120_000);
  await button(page, "Save the policy").click();
  await expect(page.getByRole("alert")).toContainText("nothing was saved. The lease is now 2m.");
  await expect(page.getByLabel("Lease")).toHaveValue("2m");
  await expect(key).toHaveValue("account");

  await page.getByLabel("Dead-letter stream").fill("orders:failed");
  await button(page, "Save the policy").click();
  await expect(page.locator("#impact")).toContainText("The group has 1 dead letter in orders:dead.");
  await expect(page.locator("#impact")).toBeInViewport();
  await button(page, "Save the policy").click();
  await expect(page.getByText("The policy was changed.")).toBeVisible();
  const policy = await cluster.call("XINFO", "POLICY", "orders", "billing");
  expect(policy.flat(Infinity)).toEqual(expect.arrayContaining([120_000, "account", "orders:failed"]));
});

test.describe("in another time zone", () => {
  test.use({ timezoneId: "Asia/Kolkata" });

  test("a form accepts the local time that a page shows", async ({ page, cluster }) => {
    const ms = Date.UTC(2020, 1, 29);
    for (const id of [ms - 1, ms]) await cluster.call("XADD", "orders", id, "customer", "Ada");
    await cluster.logIn(page, `/stream/entry?stream=orders&id=${ms}-0`);
    await button(page, "UTC").click();
    const shown = await page.getByText("2020-02-29 05:30:00").textContent();
    await page.goto(cluster.url(1, "/action?do=trim&stream=orders"));
    await page.getByLabel("Delete entries before").fill(shown);
    await button(page, "Continue").click();
    await expect(page.locator("#impact")).toHaveText("This deletes 1 entry of 2.");
  });

  test("scheduled entries show their local time, and are run now", async ({ page, cluster }) => {
    const due = Date.UTC(new Date().getUTCFullYear() + 2, 0, 31, 12);
    await cluster.call("XSCHEDULE", "ADD", "orders", "AT", due, "action", "remind");
    await cluster.logIn(page, "/stream/scheduled?stream=orders");
    await expect(page.getByText("-01-31 12:00:00 UTC")).toBeVisible();
    await button(page, "UTC").click();
    await page.reload();
    await expect(page.getByText("-01-31 17:30:00 +05:30")).toBeVisible();
    await button(page, "Local").focus();
    await cluster.call("XSCHEDULE", "ADD", "orders", "AT", due + 1000, "action", "cancel");
    await expect(page.getByText("-01-31 17:30:01 +05:30")).toBeVisible();
    // A reload instead of an update would take the focus.
    await expect(button(page, "Local")).toBeFocused();
    await page.getByLabel("Select all rows").check();
    await button(page, "Run selected now").click();
    await button(page, "Run now").click();
    await expect(page.getByText("2 entries were appended.")).toBeVisible();
    expect(await cluster.call("XLEN", "orders")).toBe(2);
  });
});

test("a restricted user sees and does only what it may", async ({ page, cluster }) => {
  for (const stream of ["orders", "salaries"]) await cluster.call("XGROUP", "CREATE", stream, `${stream}-group`, "0", "MKSTREAM");
  await cluster.call("ACL", "SETUSER", "support", "reset", "on", ">secret", "~orders*", "+@read");
  await cluster.logIn(page, "/", { user: "support", password: "secret" });
  await expect(page.locator("#groups tbody tr")).toHaveText([/orders-group/]);
  await link(page, "orders-group").click();
  await expect(page.getByText("The group is up to date")).toBeVisible();
  await expect(link(page, "Pause")).toHaveCount(0);

  await page.goto(cluster.url(1, "/action?do=pause&stream=orders&group=orders-group"));
  await button(page, "Pause").click();
  await expect(page.getByRole("alert")).toContainText("no permission for 'xgroup|pause'");
  await page.goto(cluster.url(1, "/stream?stream=salaries"));
  await expect(page.getByRole("heading", { level: 1 })).toHaveText("No permission");

  await page.goto(cluster.url(1, "/streams"));
  await cluster.call("ACL", "DELUSER", "support");
  await expect(page.getByRole("heading", { level: 1 })).toHaveText("Log in");
});

test("markup in names and values stays text, also after an update", async ({ page, cluster }) => {
  const markup = (name) => `"'><img src=x onerror=alert(1)></pre></title>${name}&amp;/../?#`;
  const [stream, group, consumer] = [`${markup("stream")}\nline`, markup("group"), markup("consumer")];
  await cluster.call("XGROUP", "CREATE", stream, group, "0", "MKSTREAM");
  await cluster.logIn(page, "/streams");
  await link(page, stream.replace("\n", "\\n")).click();
  await expect(page.getByText("The stream is empty")).toBeVisible();
  const id = await cluster.call("XADD", stream, "*", markup("field"), markup("value"), "json", JSON.stringify([markup("json")]));
  await cluster.call("XREADGROUP", "GROUP", group, consumer, "STREAMS", stream, ">");
  await expect(page.locator("#entries tbody tr")).toContainText(`${markup("field")} ${markup("value")}`);
  await expect(page.locator("main img")).toHaveCount(0);

  await page.getByLabel("Value contains").fill(markup("value"));
  await button(page, "Search").click();
  await expect(page.getByRole("heading", { name: "1 of 1 entry matches" })).toBeVisible();
  await link(page, id).click();
  await expect(page.locator("pre")).toHaveText([markup("value"), JSON.stringify([markup("json")], null, 2)]);
  await link(page, group).click();
  await expect(page).toHaveTitle(`${group} · ${stream.replace("\n", "\\n")} · Millstream`);
  await expect(page.locator("#consumers tbody th")).toHaveText(consumer);
  await expect(page.locator("main img")).toHaveCount(0);
  await link(page, "Pause").click();
  await button(page, "Pause").click();
  await expect(link(page, "Resume")).toBeVisible();
});

test("a page on another port cannot send a form for a user who is logged in", async ({ page, cluster }) => {
  await cluster.logIn(page);
  const form = `<form method="post" action="${cluster.url(1, "/action?do=append&stream=orders")}">
    <input name="name" value="a"><input name="value" value="b"><button>Send</button></form>`;
  const other = createServer((_, response) => response.setHeader("content-type", "text/html").end(form)).listen(0, "127.0.0.1");
  await once(other, "listening");
  try {
    await page.goto(`http://127.0.0.1:${other.address().port}/`);
    await button(page, "Send").click();
    await expect(page.getByText("accepts no requests from other sites")).toBeVisible();
    expect(await cluster.call("EXISTS", "orders")).toBe(0);
  } finally {
    other.close().closeAllConnections();
  }
});

test("the theme is chosen and kept", async ({ page, cluster }) => {
  await cluster.logIn(page);
  await page.getByRole("button", { name: "dark theme" }).click();
  await page.reload();
  await expect(page.locator("html")).toHaveCSS("color-scheme", "dark");
});

test("the console continues through the loss of the leader, and shows it", async ({ page, context, cluster }) => {
  const leader = await cluster.leader();
  const follower = (leader % 3) + 1;
  await cluster.call("XADD", "orders", "*", "customer", "Ada");
  await cluster.logIn(page, "/stream?stream=orders", { id: follower });
  const atLeader = await context.newPage();
  await cluster.logIn(atLeader, "/cluster", { id: leader });
  await expect(atLeader.getByText("3 of 3 voters work.")).toBeVisible();

  cluster.kill(leader);
  await expect(page.getByText(`has replaced node ${leader} as the leader`)).toBeVisible();
  await expect(atLeader.getByText("This node does not answer.")).toBeVisible();
  await cluster.call("XADD", "orders", "*", "customer", "Grace");
  await expect(page.locator("#entries tbody tr")).toHaveText([/Grace/, /Ada/]);
  await expect(page.locator("#warning")).toContainText(`Node ${leader} does not answer the leader.`);
  await expect(page.locator("#warning")).toContainText("would not survive the loss of a voter");
  await link(page, "Cluster").click();
  await expect(page.getByRole("row", { name: `Node ${leader}` })).toContainText("Unreachable");
  await expect(page.getByText("The next failure stops the cluster.")).toBeVisible();

  const third = (follower % 3) + 1;
  cluster.kill(third);
  await expect(page.getByText("reaches no leader")).toBeVisible();
  for (const id of [leader, third]) cluster.boot(id);
  await expect(page.getByText("3 of 3 voters work.")).toBeVisible();
  await expect(page.getByText("reaches no leader")).toHaveCount(0);
  await expect(page.getByText("The cluster is degraded.")).toHaveCount(0);
  await expect(page.getByRole("cell", { name: /^(Certificate expires )?in (89|90) d/ })).toHaveCount(3);
  await cluster.leader();
});
