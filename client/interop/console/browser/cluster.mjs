// Three nodes on loopback with TLS, users and consoles, and the fixtures that the tests share.

import { execFileSync, spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";

import { test as base, expect } from "@playwright/test";
import Redis from "ioredis";

const HOST = "127.0.0.1";
const IDS = [1, 2, 3];
const PROGRAM = process.env.MILLSTREAM_NODE;

/** Below the ports that the system gives to outgoing connections. */
let nextPort = 27_100;

async function freePort() {
  for (;;) {
    const server = createServer().listen(nextPort++, HOST);
    const isFree = await once(server, "listening").then(() => true, () => false);
    if (isFree) {
      await once(server.close(), "close");
      return nextPort - 1;
    }
  }
}

class Cluster {
  folder = mkdtempSync(join(tmpdir(), "console-"));
  password = randomBytes(16).toString("hex");
  nodes = new Map();

  async start() {
    execFileSync(join(dirname(PROGRAM), "millstream"), ["certs", this.folder, "--hosts", HOST, "--days", "90"]);
    writeFileSync(join(this.folder, "admin"), `admin:${this.password}\n`, { mode: 0o600 });
    for (const id of IDS) {
      this.nodes.set(id, { grpc: await freePort(), peer: await freePort(), resp: await freePort(), console: await freePort() });
    }
    for (const id of IDS) this.boot(id);
    await this.leader();
  }

  boot(id) {
    const node = this.nodes.get(id);
    const file = (name) => join(this.folder, name);
    const flags = {
      "node-id": id,
      "data-dir": file(`node-${id}`),
      listen: `${HOST}:${node.grpc}`,
      "peer-listen": `${HOST}:${node.peer}`,
      "resp-listen": `${HOST}:${node.resp}`,
      "console-listen": `${HOST}:${node.console}`,
      "initial-members": IDS.map((other) => `${other}=${HOST}:${this.nodes.get(other).peer}`).join(),
      "admin-file": file("admin"),
      "tls-ca": file("ca.pem"),
      "tls-cert": file(`${HOST}.pem`),
      "tls-key": file(`${HOST}-key.pem`),
    };
    const stdio = ["ignore", "ignore", openSync(file(`${id}.log`), "a")];
    node.process = spawn(PROGRAM, Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`), { stdio });
  }

  async kill(id) {
    const node = this.nodes.get(id);
    node.redis?.disconnect();
    const { process } = node;
    node.redis = node.process = undefined;
    if (process?.kill("SIGKILL")) await once(process, "exit");
  }

  async stop() {
    await Promise.all([...this.nodes.keys()].map((id) => this.kill(id)));
    rmSync(this.folder, { recursive: true });
  }

  running() {
    return IDS.filter((id) => this.nodes.get(id).process);
  }

  /** Executes a command as the administrator, at the first node that runs. */
  call(...words) {
    return this.callAt(this.running()[0], ...words);
  }

  callAt(id, ...words) {
    const node = this.nodes.get(id);
    const tls = { ca: readFileSync(join(this.folder, "ca.pem")) };
    const options = { host: HOST, port: node.resp, username: "admin", password: this.password, tls, protocol: 2 };
    // The client connects again by itself while the node starts.
    node.redis ??= new Redis({ ...options, maxRetriesPerRequest: 100, retryStrategy: () => 200 }).on("error", () => {});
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
    return `https://${HOST}:${this.nodes.get(id).console}${path}`;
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
