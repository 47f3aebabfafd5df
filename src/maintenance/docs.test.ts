import { readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { MAINTENANCE_OPTIONS } from '../config/options/maintenance.ts';
import { FINDINGS } from '../telemetry/findings/findings.ts';
import { METRICS } from '../telemetry/metric-table.ts';
import { RULES } from './planner/types.ts';

const page = ['guides/maintenance', 'reference/maintenance']
  .map((name) => readFileSync(new URL(`../../docs/${name}.md`, import.meta.url), 'utf8'))
  .join('\n');

/** Returns the cells of all tables under this heading, without the header rows. */
function rowsUnder(heading: string): string[][] {
  const section = page.split(/^## /m).find((text) => text.startsWith(`${heading}\n`)) ?? '';
  return section
    .split('\n')
    .filter((line) => line.startsWith('| ') && !line.startsWith('| rule '))
    .map((line) =>
      line
        .split('|')
        .slice(1, -1)
        .map((cell) => cell.trim()),
    );
}

test('every documented NOSPACE recovery command is one that the active daemon does not block', () => {
  const troubleshooting = readFileSync(new URL('../../docs/guides/troubleshooting.md', import.meta.url), 'utf8');
  const lines = [troubleshooting, page].flatMap((text) =>
    text.split('\n').filter((line) => /NOSPACE.*defrag --all|defrag --all.*NOSPACE/.test(line)),
  );
  expect(lines.length).toBeGreaterThan(1);
  for (const line of [...lines, FINDINGS['no-space'].act]) expect(line).toMatch(/defrag --all[a-z -]* --no-coordinate/);
});

describe('the manual of maintenance', () => {
  test('explains every rule once, with its reason and, if an operator must act, the action to take', () => {
    const rows = rowsUnder('Rules');
    expect(new Set(rows.map(([rule]) => rule))).toEqual(new Set(Object.keys(RULES).map((rule) => `\`${rule}\``)));
    expect(rows).toHaveLength(Object.keys(RULES).length);
    for (const cells of rows) expect([cells[0], cells.length >= 2 && !cells.includes('')]).toEqual([cells[0], true]);
  });

  test('names only existing options', () => {
    const known = new Set<string>(MAINTENANCE_OPTIONS.map(({ path }) => path));
    const named = [...page.matchAll(/\bmaintenance\.[a-zA-Z]+/g)].map(([path]) => path).filter((path) => path !== 'maintenance.md');
    expect(named.length).toBeGreaterThan(10);
    expect(named.filter((path) => !known.has(path))).toEqual([]);
  });

  test('names only existing metrics', () => {
    const named = [...page.matchAll(/\betcd_warden_[a-z_]+/g)].map(([name]) => name);
    expect(named.length).toBeGreaterThan(0);
    expect(named.filter((name) => !Object.hasOwn(METRICS, name))).toEqual([]);
  });
});
