import { transformSync } from 'esbuild';
import { expect, test } from 'vitest';
import { applySourceMaps } from './source-maps.ts';

const SOURCE = '/** A comment that the bundle lacks. */\n\nexport function fail(): never {\n  throw new Error("no");\n}\n';

test('locations in a bundled file are mapped to its source, and all other locations are unchanged', () => {
  const { code, map } = transformSync(SOURCE, { loader: 'ts', minify: true, sourcemap: 'external', sourcefile: '../../src/a/fail.ts' });
  const column = code.indexOf('new Error') + 1;
  const stack = `Error: no\n    at fail (file:///app/dist/cli/main.js:1:${column})\n    at node:internal/timers:588:17\n    at /app/other.js:3:4`;
  const read = (file: string): string | undefined => (file === 'file:///app/dist/cli/main.js' ? map : undefined);
  expect(applySourceMaps(stack, read)).toBe(
    'Error: no\n    at fail (src/a/fail.ts:4:9)\n    at node:internal/timers:588:17\n    at /app/other.js:3:4',
  );
});
