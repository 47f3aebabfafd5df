import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, test } from 'vitest';
import { loadConfig, type LoadedConfig } from './load/load.ts';
import { setNested } from './load/schema.ts';
import { docsMarkdown } from './options/docs.ts';
import { packConfig } from './pack.ts';
import { printConfig } from './print.ts';

const ROOT = join(import.meta.dirname, '../..');
const directory = mkdtempSync(join(tmpdir(), 'copied-defaults-'));
const file = join(directory, 'config.yaml');
afterAll(() => rmSync(directory, { recursive: true, force: true }));

const MINIMAL = {
  clusters: { main: { endpoints: ['http://127.0.0.1:2379'] } },
  stores: {
    local: { type: 'local', path: '/var/backups/etcd' },
    s3: { type: 's3', bucket: 'backups' },
    azure: { type: 'azure', account: 'account', container: 'backups' },
  },
};

/** The heading of each table, and the path below which its options belong. Stores share some tables. */
const TABLES = [
  [/^## (Top level|`config`)$/, ''],
  [/clusters\.NAME`$/, 'clusters.main.'],
  [/`type: local`|of any type$/, 'stores.local.'],
  [/`type: s3`|of any type$/, 'stores.s3.'],
  [/`type: azure`|of any type$/, 'stores.azure.'],
] as const;

function load(text: string, { flags = {}, env = {} }: { flags?: object; env?: Record<string, string> } = {}): LoadedConfig {
  writeFileSync(file, text, { mode: 0o600 });
  return loadConfig({ flags: { config: file, ...flags }, env, uid: 0 });
}

function behaviourOf({ config, warnings }: LoadedConfig): unknown {
  return { config: JSON.parse(packConfig(config)), warnings };
}

/** Returns the defaults that a page shows as plain values, by their full path. */
function plainDefaultsOf(page: string): Map<string, string> {
  const optionPaths = new Set(load(JSON.stringify(MINIMAL)).entries.map(({ option }) => option.path));
  const defaults = new Map<string, string>();
  for (const section of page.split(/^(?=## )/m)) {
    const [heading = '', ...lines] = section.split('\n');
    const prefixes = TABLES.flatMap(([pattern, prefix]) => (pattern.test(heading) ? prefix : []));
    const [header = [], ...rows] = lines.filter((line) => line.startsWith('| ')).map((line) => line.slice(2).split(' | '));
    // The `watched` options are errors without `watch: true`.
    for (const cells of rows.filter(([name]) => !name!.startsWith('`watched.'))) {
      const value = /^`([^`]+)`$/.exec(cells[header.indexOf('default')] ?? '')?.[1];
      // A default such as `backup.stores` or `AWS_PROFILE` names its source.
      if (value === undefined || optionPaths.has(value) || /^[A-Z]+_[A-Z_]+$/.test(value)) continue;
      for (const prefix of prefixes) defaults.set(prefix + cells[0]!.replaceAll('`', ''), value);
    }
  }
  return defaults;
}

describe('a configuration behaves like one without defaults if it copies them', () => {
  test.each([
    ['the reference', docsMarkdown()],
    ["the chart's reference", readFileSync(join(ROOT, 'deploy/helm/etcd-warden/README.md'), 'utf8')],
  ])('from %s', (_, page) => {
    const defaults = plainDefaultsOf(page);
    expect(defaults.get('clusters.main.maintenance.maxFreeze')).toBe('20s');
    expect(defaults.get('stores.s3.retries')).toBe('8');
    const copy = structuredClone(MINIMAL);
    for (const [path, value] of defaults) setNested(copy, path, value);
    expect(behaviourOf(load(JSON.stringify(copy)))).toEqual(behaviourOf(load(JSON.stringify(MINIMAL))));
  });

  test.each([
    ['in the same command', {}],
    ['under systemd', { env: { STATE_DIRECTORY: '/var/lib/other' } }],
    ['in a backup to another store', { flags: { to: ['/mnt/other'] } }],
  ])('from `config print`, %s', (_, input) => {
    const printed = printConfig(load(JSON.stringify(MINIMAL)));
    expect(behaviourOf(load(printed, input))).toEqual(behaviourOf(load(JSON.stringify(MINIMAL), input)));
  });
});

test('an explicit default keeps its meaning, and `config print` shows it as set', () => {
  const explicit = structuredClone(MINIMAL);
  setNested(explicit, 'clusters.main.maintenance', { allowSingleMember: false, emergencyKeep: '10m' });
  const { config } = load(printConfig(load(JSON.stringify(explicit))));
  expect(config.clusters['main']!.maintenance.setBy).toEqual({ allowSingleMember: 'configuration', emergencyKeep: 'configuration' });
});

test("the chart's reference shows no default that would turn on maintenance or replace the recommended retention", () => {
  const paths = [...plainDefaultsOf(readFileSync(join(ROOT, 'deploy/helm/etcd-warden/README.md'), 'utf8')).keys()];
  // The chart presets no yearly rule, so a copy of its default of 0 changes nothing.
  expect(
    paths.filter((path) => /main\.(maintenance\.(enabled|schedule)|retention\.keep(?!Yearly)\w+|drill\.schedule)$/.test(path)),
  ).toEqual([]);
});

test('the example configuration does not limit maintenance', () => {
  const { config } = load(readFileSync(join(ROOT, 'config/etcd-warden.yaml'), 'utf8'));
  expect(config.clusters['main']!.maintenance.setBy).toEqual({});
});
