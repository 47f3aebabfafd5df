import { join } from 'node:path';
import { expect, test } from 'vitest';
import { readSources } from '../../test/project/import-graph.ts';
import { expectGenerated } from '../../test/support/generated-page.ts';
import { STATE_ENTRIES } from './state-directory.ts';

const entries = Object.entries(STATE_ENTRIES);
const sources = readSources(join(import.meta.dirname, '..'));

function tableOf(...kinds: string[]): string {
  const rows = entries.filter(([, { kind }]) => kinds.includes(kind));
  const lines = rows.map(([name, { content, ifLost }]) => `| \`${name}\` | ${content} | ${ifLost} |`);
  return ['| name | content | if it is lost |', '|---|---|---|', ...lines].join('\n');
}

const PAGE = `# The state directory

\`stateDir\` has what one host remembers between runs. No restore needs those files, and a missing or damaged file stops no backup. But **do not delete the directory:** by default it contains the store \`backups\`, and three of its entries are guards.

Unless \`drill.folder\` is set, it also has the running drills in \`drill\`, and the [older versions of lost keys](damaged-database.md). This page is generated from \`src/config/state-directory.ts\` by \`npm run generate\`.

## Guards

${tableOf('guard')}

## Records

These cannot be rebuilt, or only in part.

${tableOf('record')}

## Caches and temporary files

You can delete these while no command or daemon runs.

${tableOf('cache', 'temporary')}
`;

test('the manual lists what the state directory contains', () => {
  expectGenerated('docs/reference/state-directory.md', PAGE);
});

test('no file builds a path in the state directory without the table', () => {
  const builders = sources.filter(({ text }) => /\bjoin\((?:\w+\.)*stateDir,/.test(text));
  expect(builders.map(({ path }) => path)).toEqual(['config/state-directory.ts']);
});

test.each(entries)('the owner of %s takes its path from the table', (name, { owner }) => {
  const call = new RegExp(`statePath\\([\\w.]+, '${name}'`);
  const users = sources.filter(({ text }) => call.test(text)).map(({ path }) => path.split('/')[0]);
  expect(users).toContain(owner);
});
