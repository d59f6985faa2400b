// Three nodes on loopback with TLS, users and consoles, and the fixtures that the tests share.

import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createInterface } from "node:readline";

import { test as base, expect } from "@playwright/test";
import Redis from "ioredis";

const HOST = "127.0.0.1";
const IDS = [1, 2, 3];
const { MILLSTREAM_CLI, MILLSTREAM_NODE, MILLSTREAM_PASSWORD, MILLSTREAM_TLS_CA } = process.env;
const OPTIONS = ["--archive", "--temporary", "--free-ports", "--no-proxies", ...(MILLSTREAM_NODE ? ["--node-program", MILLSTREAM_NODE] : [])];

/** Runs `millstream dev` with the certificates and the administrator that ../run.sh has created. */
class Cluster {
  dev = spawn(MILLSTREAM_CLI, ["dev", "--output", "json", ...OPTIONS], { stdio: ["ignore", "pipe", "inherit"] });
  exited = once(this.dev, "exit");
  password = MILLSTREAM_PASSWORD;
  folder;
  nodes = {};

  async start() {
    const line = await createInterface(this.dev.stdout)[Symbol.asyncIterator]().next();
    if (line.done) throw new Error("the nodes did not start");
    const started = JSON.parse(line.value);
    this.folder = started.data_dir;
    for (const { node, redis, console } of started.nodes) this.nodes[node] = { resp: redis, console };
    await this.leader();
  }

  fault(command, id) {
    execFileSync(MILLSTREAM_CLI, ["dev", command, `${id}`], { env: { ...process.env, MILLSTREAM_LOCAL_DIR: this.folder } });
  }

  boot(id) {
    this.fault("restart", id);
    this.nodes[id].isDown = false;
  }

  kill(id) {
    const node = this.nodes[id];
    node.redis?.disconnect();
    node.redis = undefined;
    node.isDown = true;
    this.fault("kill", id);
  }

  async stop() {
    for (const node of Object.values(this.nodes)) node.redis?.disconnect();
    this.dev.kill();
    await this.exited;
  }

  running() {
    return IDS.filter((id) => !this.nodes[id].isDown);
  }

  /** Executes a command as the administrator, at the first node that runs. */
  call(...words) {
    return this.callAt(this.running()[0], ...words);
  }

  callAt(id, ...words) {
    const node = this.nodes[id];
    const tls = { ca: readFileSync(MILLSTREAM_TLS_CA) };
    const options = { username: "admin", password: this.password, tls, protocol: 2 };
    // The client connects again by itself while the node starts.
    node.redis ??= new Redis(node.resp, { ...options, maxRetriesPerRequest: 100, retryStrategy: () => 200 }).on("error", () => {});
    return node.redis.call(...words);
  }

  /** Waits until a node leads and all nodes that run serve clients. */
  async leader() {
    let leader;
    await expect(async () => {
      for (const id of this.running()) await this.callAt(id, "DBSIZE");
      const infos = await Promise.all(this.running().map((id) => this.callAt(id, "INFO", "replication")));
      leader = this.running()[infos.findIndex((info) => info.includes("millstream_role:leader"))];
      expect(leader).toBeDefined();
    }).toPass({ timeout: 60_000, intervals: [100] });
    return leader;
  }

  url(id, path = "/") {
    return `https://${this.nodes[id].console}${path}`;
  }

  /** Opens a page of a node's console, which first asks for a login. */
  async logIn(page, path = "/", { id = 1, user = "admin", password = this.password } = {}) {
    await page.goto(this.url(id, path));
    await page.getByLabel("User").fill(user);
    await page.getByLabel("Password").fill(password);
    await page.getByRole("button", { name: "Log in" }).click();
    await expect(page.getByRole("button", { name: "Log out" })).toBeVisible();
  }
}

export const test = base.extend({
  cluster: [
    // eslint-disable-next-line no-empty-pattern -- Playwright reads the dependencies of a fixture from this pattern.
    async ({}, use) => {
      const cluster = new Cluster();
      try {
        await cluster.start();
        await use(cluster);
      } finally {
        await cluster.stop();
      }
    },
    { scope: "worker", timeout: 120_000 },
  ],

  /** Fails a test if a script fails, a dialog opens, the security policy is violated, or a page needs another host. */
  page: async ({ page }, use) => {
    const problems = [];
    page.on("pageerror", (error) => problems.push(error.message));
    page.on("dialog", (dialog) => problems.push(`dialog: ${dialog.message()}`) && dialog.dismiss());
    page.on("console", (message) => message.text().includes("Content Security Policy") && problems.push(message.text()));
    page.on("request", (request) => new URL(request.url()).hostname === HOST || problems.push(request.url()));
    await use(page);
    expect(problems).toEqual([]);
  },
});
