// The user of a client, whose password may be replaced in its file.

import { statSync } from 'node:fs';
import { resolve } from 'node:path';
import * as check from './check.js';
import { invalid } from './errors.js';
import { readText } from './files.js';

const VARIABLE = 'MILLSTREAM_PASSWORD_FILE';

/** The files of the results of `passwordFromFile`, by `user:password`. Programs copy options and replace the password in them. */
const files = new Map<string, string>();

/** Returns the password in a file. A client with this user and password reads the file again. Throws InvalidArgumentError. */
export function passwordFromFile(user: string, path: string): string {
  const password = read(path);
  files.set(`${user}:${password}`, resolve(path));
  return password;
}

export class Login {
  readonly #user: string;
  readonly #file?: string;
  #authorization: string;

  /** Throws InvalidArgumentError. */
  constructor(user: string, password: string) {
    if (check.text('user', user).includes(':')) throw invalid('user', 'must not contain a colon');
    this.#user = user;
    this.#authorization = basic(user, check.text('password', password));
    this.#file = files.get(`${user}:${password}`);
  }

  /** The value of the metadata `authorization`. */
  get authorization(): string {
    return this.#authorization;
  }

  /** Reads the password again, if it came from a file. */
  renew(): void {
    try {
      // A pipe can be read only once.
      const password = this.#file && statSync(this.#file).isFile() && read(this.#file);
      if (password) this.#authorization = basic(this.#user, password);
    } catch {
      // The refusal of the old password stands.
    }
  }
}

function read(path: string): string {
  let line: string;
  try {
    line = readText(path, { fatal: true }).replace(/[\r\n]+$/, '');
  } catch (error) {
    throw invalid(VARIABLE, (error as Error).message);
  }
  if (/[\r\n]/.test(line)) throw invalid(VARIABLE, 'the file has more than one line');
  if (line.includes('\0')) throw invalid(VARIABLE, 'contains a zero byte: save the file as UTF-8');
  if (line !== line.trimEnd()) throw invalid(VARIABLE, 'the password has trailing spaces or tabs: remove them from the file');
  return line;
}

function basic(user: string, password: string): string {
  return `Basic ${Buffer.from(`${user}:${password}`).toString('base64')}`;
}
