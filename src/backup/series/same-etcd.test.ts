import { describe, expect, test } from 'vitest';
import { seedAcceptance, seedBackup } from '../../../test/support/backups/backups.ts';
import { GENERATION_ONE, type ManifestFields } from '../../../test/support/backups/manifests.ts';
import { memoryStore } from '../../../test/support/stores/memory-store.ts';
import { readCatalog } from '../../catalog/load.ts';
import { type HistoryComparison, SAME_HISTORY, unknownBecause } from '../../format/history-comparison.ts';
import { isNewer, kinshipOf } from './same-etcd.ts';

const { signal } = new AbortController();
const UNKNOWN = unknownBecause('unreadable', 'there is no key');
const DIFFERENT: HistoryComparison = { kind: 'other', reason: 'a record differs' };
const DISTINCT = { clusterId: 'aa', clusterIdAtEnd: 'aa' };
const RESTORED = { clusterId: 'bb', clusterIdAtEnd: 'bb' };
const ON_HOST = { host: 'h1', dataDir: '/var/lib/etcd' };
const at = (hour: number): string => `2026-11-22T${hour}:00:00.000Z`;
const from = (endpoint: string, name = 'm1'): ManifestFields => ({ member: { id: '8e', name, endpoint, role: 'leader' } });
const LOOPBACK = from('http://127.0.0.1:2379');

interface Case {
  readonly own?: ManifestFields;
  readonly other?: ManifestFields;
  readonly earlier?: ManifestFields;
  readonly records?: HistoryComparison;
  /** The name under which the restore of cluster `bb` is recorded. */
  readonly restoredFrom?: string;
}

/** `prod` has revision 50 from noon, and `default` revision 60 from an hour later. */
async function judge({ own: ownFields, other, earlier, records = SAME_HISTORY, restoredFrom }: Case) {
  const store = memoryStore('local');
  const common = { ...ON_HOST, ...LOOPBACK, ...ownFields };
  seedBackup([store], { ...common, time: at(12), revision: '50' });
  if (restoredFrom !== undefined) {
    const key = seedAcceptance([store], { kind: 'restore', lineage: GENERATION_ONE, clusterId: 'bb', time: at(13) });
    const record = store.objects.get(key)!;
    store.objects.delete(key);
    store.objects.set(key.replace('prod', restoredFrom), record);
  }
  if (earlier !== undefined) seedBackup([store], { ...common, cluster: 'default', time: at(11), ...earlier });
  seedBackup([store], { ...common, cluster: 'default', time: at(13), revision: '60', ...other });
  const [own, series] = await Promise.all([readCatalog([store], 'prod', { signal }), readCatalog([store], 'default', { signal })]);
  const compared = { backup: series.backups.at(-1)!, series, records };
  return { kinship: kinshipOf(own, compared), isNewer: isNewer(own, own.backups.at(-1)!, compared) };
}

describe('a backup under another name is of the same etcd', () => {
  test.each<[string, Case]>([
    ['with the same records', {}],
    [
      'with a distinct cluster ID, if it cannot be read',
      { own: DISTINCT, other: { host: 'laptop', dataDir: undefined }, records: UNKNOWN },
    ],
    ['with the default ID and the same address, if it cannot be read', { other: from('http://localhost:2379'), records: UNKNOWN }],
    ['through a tunnel', { other: { host: 'laptop', dataDir: undefined, ...from('http://127.0.0.1:12379') } }],
    ['through the advertised address instead of the loopback', { other: from('https://10.0.0.1:2379') }],
    ['after a restore in place', { own: DISTINCT, other: RESTORED, restoredFrom: 'prod' }],
    ['after a restore in place from the other name', { own: DISTINCT, other: RESTORED, restoredFrom: 'default' }],
  ])('%s', async (_, given) => {
    expect(await judge(given)).toEqual({ kinship: 'same', isNewer: true });
  });
});

describe('a backup under another name is of another etcd', () => {
  test.each<[string, Case]>([
    ['with other records, although IDs, names and addresses are equal', { records: DIFFERENT }],
    ['with the default ID on another host, if it cannot be read', { other: { host: 'h2' }, records: UNKNOWN }],
    ['with the default ID and another member name, if it cannot be read', { other: from('http://127.0.0.1:2379', 'm2'), records: UNKNOWN }],
    ['if a restore has built it elsewhere', { own: DISTINCT, other: { ...RESTORED, host: 'h2' }, restoredFrom: 'prod' }],
    ['if its series was ahead before the last own backup', { own: DISTINCT, earlier: { revision: '55' } }],
  ])('%s', async (_, given) => {
    expect((await judge(given)).kinship).toBe('other');
  });
});

test.each<[string, ManifestFields]>([
  ['on a copied VM', { host: 'h2' }],
  ['on another port of the same host', from('http://127.0.0.1:12379')],
])('the same member %s may be a clone', async (_, other) => {
  expect((await judge({ own: DISTINCT, other })).kinship).toBe('maybe-clone');
});

test.each<[string, Case, boolean]>([
  ['the same revision is not newer', { other: { revision: '50' } }, false],
  ['a higher revision is newer despite a slow clock, if the records match', { other: { time: at(11) } }, true],
  ['a higher revision from before a possible rollback is not newer', { other: { time: at(11) }, records: UNKNOWN }, false],
  ['a cluster that no restore explains is not newer', { own: DISTINCT, other: RESTORED }, false],
])('%s', async (_, given, expected) => {
  expect((await judge(given)).isNewer).toBe(expected);
});
