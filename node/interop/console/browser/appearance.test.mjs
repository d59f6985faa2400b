// Every page passes an accessibility check in both themes, and at the width of a phone.

import { join } from "node:path";

import AxeBuilder from "@axe-core/playwright";
import { expect } from "@playwright/test";

import { test } from "./cluster.mjs";
import { cleanUp, preparePages } from "./pages.mjs";

const LOOKS = {
  light: { colorScheme: "light", viewport: { width: 1280, height: 800 } },
  dark: { colorScheme: "dark", viewport: { width: 1280, height: 800 } },
  phone: { colorScheme: "light", viewport: { width: 360, height: 740 } },
};

test.afterEach(cleanUp);

for (const [look, options] of Object.entries(LOOKS)) {
  test.describe(look, () => {
    test.use({ ...options, reducedMotion: "reduce" });

    test("all pages are accessible", async ({ page, cluster }) => {
      test.slow();
      const pages = await preparePages(page, cluster);
      for (const [name, path] of Object.entries(pages)) {
        const response = await page.goto(cluster.url(1, path));
        expect(response.status(), name).toBe(name === "not-found" ? 404 : 200);
        // The legacy mode needs no second page, which saves half of the time.
        const { violations } = await new AxeBuilder({ page }).setLegacyMode().analyze();
        expect.soft(violations.map(({ id, nodes }) => `${id}: ${nodes.map((node) => node.html)}`), name).toEqual([]);
        if (process.env.MILLSTREAM_SCREENSHOTS) {
          await page.screenshot({ path: join(process.env.MILLSTREAM_SCREENSHOTS, `${name}-${look}.png`), fullPage: true });
        }
      }
    });
  });
}
