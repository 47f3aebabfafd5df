import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';

/**
 * Compares a file with the text generated from the source, or writes the file during `npm run generate`.
 * @param path relative to the project root
 */
export function expectGenerated(path: string, text: string): void {
  const file = join(import.meta.dirname, '../..', path);
  if (process.env['UPDATE_DOCS'] === '1') writeFileSync(file, text);
  expect(readFileSync(file, 'utf8'), `\`npm run generate\` writes ${path}`).toBe(text);
}
