// Opens a page in Chromium. Each line of the input is an expression for that page, and gets a line with its value as JSON.
import { createInterface } from 'node:readline';
import { chromium } from 'playwright-core';

const [, , executablePath, url] = process.argv;
const browser = await chromium.launch({ executablePath, args: ['--disable-gpu', '--disable-quic'] });
const page = await browser.newPage();
await page.goto(url);
for await (const expression of createInterface({ input: process.stdin })) {
  console.log(JSON.stringify((await page.evaluate(expression)) ?? null));
}
await browser.close();
