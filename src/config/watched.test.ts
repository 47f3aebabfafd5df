import { expect, test } from 'vitest';
import type { FileAccess } from './load/file-access.ts';
import { loadConfig, type LoadedConfig } from './load/load.ts';
import { printConfig } from './print.ts';

const FILE = '/etc/etcd-warden/config.yaml';
const STORES = 'stores: {bucket: {type: s3, bucket: backups}}\n';

const MAIN = 'clusters: {main: {endpoints: ["http://127.0.0.1:2379"], retention: {keepLast: 1}}}\n';

function load(text: string): LoadedConfig {
  const files: FileAccess = {
    read: (path) => {
      if (path === FILE) return text;
      throw Object.assign(new Error(`ENOENT ${path}`), { code: 'ENOENT' });
    },
    stat: (path) => (path === FILE ? { kind: 'file', mode: 0o600 } : undefined),
  };
  return loadConfig({ env: {}, cwd: '/', files, now: new Date('2026-11-22T10:00:00Z'), uid: 0 });
}

test('a configuration with `watch` needs no cluster, and no etcd', () => {
  const { config, warnings } = load(`watch: true\nclusters:\n${STORES}`);
  expect(warnings).toEqual([]);
  expect(config).toMatchObject({
    clusters: {},
    watched: { endpoints: [], coordinate: false, backup: { isAgeKnown: false, stores: ['bucket'] } },
  });
  // Reading all databases costs traffic, so it is opt-in.
  expect(config.watched).toMatchObject({ verify: { schedule: { cron: undefined } }, drill: { schedule: { cron: undefined } } });
});

test('without `watch`, an empty `clusters` is an error that mentions `watch`', () => {
  for (const text of [STORES, `clusters: {}\n${STORES}`, `watch: false\nclusters:\n${STORES}`])
    expect(() => load(text)).toThrow(/clusters .*expected at least one cluster.*`watch: true`/s);
});

test('a mistake in `watch`, `clusters` or `stores` is one error', () => {
  const clusters = 'clusters: {Main: {endpoints: ["http://127.0.0.1:2379"]}}\n';
  for (const text of [
    `watch: yes\n${STORES}`,
    `Watch: true\n${STORES}`,
    `${clusters}${STORES}`,
    'watch: true\nstores: {Bucket: {type: s3, bucket: b}}',
  ])
    expect(() => load(text)).toThrow(/has an error: (watch|clusters\.Main|stores\.Bucket) /i);
});

test('watched clusters have the cluster options that need no etcd', () => {
  const watched = `watched:
  backup: {maxAge: 26h, timeZone: Europe/Berlin}
  verify: {schedule: '30 5 * * *', level: content}
  drill: {schedule: '0 6 * * 0'}
`;
  const loaded = load(`watch: true\n${watched}${STORES}`);
  expect(loaded.config.watched).toMatchObject({
    backup: { maxAgeMs: 26 * 3_600_000, isAgeKnown: true },
    verify: { schedule: { cron: '30 5 * * *', timeZone: 'Europe/Berlin' }, level: 'content' },
    drill: { schedule: { cron: '0 6 * * 0' } },
  });
  expect(load(printConfig(loaded)).config.watched).toEqual(loaded.config.watched);
  expect(() => load(`watch: true\nwatched: {endpoints: [a]}\n${STORES}`)).toThrow(/watched\.endpoints/);
  expect(() => load(`watch: true\nwatched: {verify: {schedule: never}}\n${STORES}`)).toThrow(/watched\.verify\.schedule/);
  expect(() => load(`${MAIN}${watched}${STORES}`)).toThrow(/expected `watch: true` as well/);
});

test('a configuration without `watch` is printed without its options', () => {
  expect(printConfig(load(`${MAIN}${STORES}`))).not.toContain('watched');
});
