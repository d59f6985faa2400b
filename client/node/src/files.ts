// The text in files with passwords and certificates.

import { readFileSync } from 'node:fs';

/** Reads a file as `toText` does. */
export function readText(path: string, options: { fatal: boolean }): string {
  return toText(readFileSync(path), options);
}

/** Decodes UTF-8, or UTF-16 with a byte-order mark. With `fatal`, invalid text throws instead of being replaced. */
export function toText(content: Buffer, { fatal }: { fatal: boolean }): string {
  const mark = content.toString('hex', 0, 2);
  const encoding = { fffe: 'utf-16le', feff: 'utf-16be' }[mark] ?? 'utf-8';
  return new TextDecoder(encoding, { fatal }).decode(content);
}
