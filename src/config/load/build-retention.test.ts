import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { printConfig } from '../print.ts';
import { loadConfig, type LoadedConfig } from './load.ts';

const directory = mkdtempSync(join(tmpdir(), 'store-retention-'));
afterAll(() => rmSync(directory, { recursive: true }));

function loadText(text: string, flags = {}): LoadedConfig {
  const config = join(directory, 'config.yaml');
  writeFileSync(config, text);
  return loadConfig({ flags: { config, ...flags }, env: {} });
}

function load(cluster: string, disk: string, bucket = '', flags = {}): LoadedConfig {
  return loadText(
    `clusters: {main: {endpoints: ['http://127.0.0.1:2379'], ${cluster}}}
stores:
  disk: {type: local, path: /var/backups/etcd, retention: {${disk}}}
  bucket: {type: s3, bucket: backups, retention: {${bucket}}}`,
    flags,
  );
}

const storesOf = ({ config }: LoadedConfig) => config.clusters['main']!.retention.stores;

test('the rules of a store replace all rules of the cluster, but not its time zone and its limit', () => {
  const loaded = load('retention: {keepDaily: 7, timeZone: Europe/Berlin, maxRemovals: 9}', 'keepWithin: 2d');
  expect(storesOf(loaded)).toMatchObject({
    disk: { keepDaily: 0, keepWithinMs: 2 * 86_400_000, timeZone: 'Europe/Berlin', maxRemovals: 9 },
    bucket: { keepDaily: 7, keepWithinMs: 0 },
  });
  expect(storesOf(loadText(printConfig(loaded)))).toEqual(storesOf(loaded));
});

test('a store without a keep rule follows the cluster', () => {
  expect(storesOf(load('retention: {keepDaily: 7}', ''))).toBeUndefined();
  expect(storesOf(load('retention: {keepDaily: 7}', 'maxRemovals: 2'))?.['disk']).toMatchObject({ keepDaily: 7, maxRemovals: 2 });
});

test('only a store to which no rule applies causes a warning', () => {
  expect(load('', 'keepLast: 3', 'keepYearly: 1').warnings).toEqual([]);
  expect(load('', 'keepLast: 3').warnings).toEqual([expect.stringContaining('no retention rule applies to store bucket')]);
  expect(load('retention: {keepLast: 3}', 'keepLast: 0').warnings).toEqual([expect.stringContaining('store disk')]);
});

test('the rules of a store are checked like those of a cluster', () => {
  expect(() => load('', 'keepLast: many')).toThrow(/stores\.disk\.retention\.keepLast/);
  expect(() => load('', 'keepLats: 3')).toThrow(/keepLast/);
  expect(load('', 'keepWithin: 6m', 'keepLast: 1').config.clusters['main']!.retention.ambiguity).toContain('6m can mean 6 minutes');
});

test('a store that --from leaves out still counts, but not a store of another cluster', () => {
  expect(Object.keys(storesOf(load('', 'keepLast: 3', '', { from: 'disk' }))!)).toEqual(['disk', 'bucket']);
  expect(Object.keys(storesOf(load('backup: {stores: [disk]}', 'keepLast: 3', '', { from: 'disk' }))!)).toEqual(['disk']);
});

test('a cluster knows the stores that a command leaves out, even if no store has its own rules', () => {
  expect(load('', '', '', { from: 'disk' }).config.clusters['main']!.backup).toMatchObject({ stores: ['disk'], skippedStores: ['bucket'] });
});

test('the rules of a store apply while backups are off', () => {
  const loaded = load('backup: {enabled: false}, retention: {keepLast: 1}', '', 'keepYearly: 5');
  expect(storesOf(loaded)).toMatchObject({ disk: { keepLast: 1 }, bucket: { keepLast: 0, keepYearly: 5 } });
});
