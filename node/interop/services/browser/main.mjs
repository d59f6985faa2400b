// Opens a URL. For each number in its input, it waits until the page has that many list items, and prints all as JSON.
import { createInterface } from 'node:readline';
import { chromium } from 'playwright-core';

const [, , executablePath, url] = process.argv;
const browser = await chromium.launch({ executablePath, args: ['--disable-gpu', '--disable-quic'] });
const page = await browser.newPage();
await page.goto(url);
for await (const count of createInterface({ input: process.stdin })) {
  await page.locator('li').nth(count - 1).waitFor({ timeout: 60_000 });
  console.log(JSON.stringify(await page.locator('li').allTextContents()));
}
await browser.close();
