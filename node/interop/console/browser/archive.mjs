// What the tests of the archive's pages share.

import { expect } from "@playwright/test";

/** The options of an assertion that waits for a replay of the archive. */
export const REPLAY = { timeout: 60_000 };

/** Opens the page Archive once the archive has its first base. Earlier mistakes cannot be undone. */
export async function waitForArchive(page, cluster) {
  await expect(async () => {
    await page.goto(cluster.url(1, "/archive"));
    expect(await page.locator("#window").textContent()).toContain("Any point");
  }).toPass(REPLAY);
}
