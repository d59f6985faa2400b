import { defineConfig } from "@playwright/test";

export default defineConfig({
  testMatch: "*.test.mjs",
  // The tests share one cluster.
  workers: 1,
  timeout: 120_000,
  globalTimeout: 900_000,
  expect: { timeout: 20_000 },
  reporter: "list",
  use: {
    actionTimeout: 20_000,
    ignoreHTTPSErrors: true,
    viewport: { width: 1280, height: 800 },
    launchOptions: { executablePath: process.env.MILLSTREAM_CHROMIUM, args: ["--disable-gpu", "--disable-quic"] },
  },
});
