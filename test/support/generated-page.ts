import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';

/**
 * Compares a file with the text generated from the source, or writes the file if `UPDATE_DOCS=1`.
 * @param path relative to the project root
 */
export function expectGenerated(path: string, text: string): void {
  const file = join(import.meta.dirname, '../..', path);
  if (process.env['UPDATE_DOCS'] === '1') writeFileSync(file, text);
  expect(readFileSync(file, 'utf8'), `\`UPDATE_DOCS=1 npm run test:unit\` writes ${path}`).toBe(text);
}
