// The certificates of a client, which may be renewed in their files.

import { createSecureContext, type SecureContext } from 'node:tls';
import * as check from './check.js';
import { invalid } from './errors.js';
import { readText, toText } from './files.js';
import type { TlsOptions } from './options.js';

const PARTS = ['ca', 'cert', 'key'] as const;
type Contents = Pick<TlsOptions, (typeof PARTS)[number]>;

/** The sources of the results of `readFiles`. Programs read and replace parts of those results, so the paths cannot be in them. */
const sources = new WeakMap<TlsOptions, { paths: TlsOptions; contents: Contents }>();

/** Returns the contents of the files in `paths`. A client with this very object reads the files again. */
export function readFiles(paths: TlsOptions, fieldOf: (part: string) => string): TlsOptions {
  const contents = read(paths, fieldOf);
  sources.set(contents, { paths, contents: { ...contents } });
  return contents;
}

export class Certificates {
  readonly #options: TlsOptions;
  #contents: Contents;
  #context: SecureContext;

  /** Throws InvalidArgumentError. */
  constructor(options: TlsOptions) {
    check.object('tls', options, PARTS.flatMap((part) => [part, `${part}File`]));
    const source = sources.get(options);
    const isUnchanged = source && PARTS.every((part) => options[part] === source.contents[part] && !options[`${part}File`]);
    this.#options = isUnchanged ? source.paths : { ...options };
    this.#contents = isUnchanged ? source.contents : read(options);
    this.#context = toContext(this.#contents);
  }

  /** Returns the present contents of the files, or else the last valid ones: a certificate and its key are not replaced at once. */
  current(): SecureContext {
    try {
      const contents = read(this.#options);
      if (PARTS.some((part) => contents[part] !== this.#contents[part])) [this.#context, this.#contents] = [toContext(contents), contents];
    } catch {
      // If the old certificates no longer work, the handshake tells why.
    }
    return this.#context;
  }
}

function read(options: TlsOptions, fieldOf = (part: string): string => `tls.${part}File`): Contents {
  const contents: Contents = {};
  for (const part of PARTS) {
    const path = options[`${part}File`];
    if (path !== undefined && options[part] !== undefined) throw invalid('tls', `${part} and ${part}File exclude each other`);
    if (path !== undefined) check.text(fieldOf(part), path);
    try {
      // Tools write comments in any encoding between the blocks.
      const content = path === undefined ? options[part] : readText(path, { fatal: false });
      contents[part] = Buffer.isBuffer(content) ? toText(content, { fatal: false }) : content;
    } catch (error) {
      throw invalid(fieldOf(part), (error as Error).message);
    }
  }
  return contents;
}

function toContext(contents: Contents): SecureContext {
  for (const [name, pem] of Object.entries(contents)) {
    if (pem !== undefined && !String(pem).includes('-----BEGIN ')) throw invalid(`tls.${name}`, 'must be the content of a PEM file');
  }
  if ((contents.cert === undefined) !== (contents.key === undefined)) throw invalid('tls', 'cert and key must be given together');
  try {
    return createSecureContext(contents);
  } catch (error) {
    throw invalid('tls', (error as Error).message);
  }
}
