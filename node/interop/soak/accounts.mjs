// Appends to the accounts of a stream with a key field until SIGTERM, and reads their histories in between. The argument names a
// further account, which gets entries only at the beginning, so that it can be erased.
import { readFileSync } from 'node:fs';
import { Client, optionsFromEnv } from 'millstream-client';
import { client, every, now, persist, record } from './shared.mjs';

const ACCOUNTS = 11;
const CLOSES_AT = 20;
const APPENDS_PER_READ = 5;
const closing = process.argv[2];

/** @type {Map<string, string>} */
const lastIds = new Map();
/** By their endpoints. @type {Record<string, Client>} */
const readers = {};

/** @param {string} account @param {number} number */
async function append(account, number) {
  const options = { key: `account-${number}`, ifKeyLastId: lastIds.get(account) ?? '0-0' };
  const id = await persist('accounts', () => client.append('accounts', { account, number }, options));
  lastIds.set(account, id);
  record('appended', account, id);
}

/** @param {string} account */
async function readHistory(account) {
  // `client` knows both sites, and a standby would answer with older data.
  const endpoints = readFileSync('active-site', 'utf8');
  if (!endpoints) return;
  const reader = readers[endpoints] ??= new Client({ ...optionsFromEnv(), endpoints: endpoints.split(',') });
  const [began, ids] = [now(), []];
  for await (const { id } of reader.history('accounts', account)) ids.push(id);
  record('history', account, ids, began);
}

let number = 0;
// One call at a time, so a history must have exactly the appends that were recorded before it.
await every(500, async () => {
  await append(number < CLOSES_AT && number % 2 ? closing : String(number % ACCOUNTS), number);
  if (++number === CLOSES_AT) record('closed');
  if (number % APPENDS_PER_READ > 0) return;
  for (const account of [String(number % ACCOUNTS), closing]) await persist('accounts', () => readHistory(account));
});
process.exit();
