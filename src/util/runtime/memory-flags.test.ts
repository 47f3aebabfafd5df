import { createRequire } from 'node:module';
import { expect, test } from 'vitest';
import { MEMORY_FLAGS } from './memory-flags.ts';

test('the start script, which any Node version must be able to parse, has the same flags', () => {
  const start = createRequire(import.meta.url)('../../../bin/start.cjs');
  expect(start.FLAGS).toEqual(MEMORY_FLAGS);
});
