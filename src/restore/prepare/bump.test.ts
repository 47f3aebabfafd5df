import { describe, expect, test } from 'vitest';
import { FULL_CONTENT } from '../../../test/support/restore/restore-plans.ts';
import { hex } from '../../etcd/ids.ts';
import { newCluster, parseInitialCluster } from '../build/identity.ts';
import type { Content, NewCluster } from '../build/types.ts';
import { findHigherBump, findRun, type KnownRevision, refuseEndOfHistory } from './bump.ts';

const ONE = newCluster(parseInitialCluster('m1=http://a:2380'), 'token');
const THREE = newCluster(parseInitialCluster('m1=http://a:2380,m2=http://b:2380,m3=http://c:2380'), 'token');
const TYPO = newCluster(parseInitialCluster('m1=http://a:2380,m2=http://b:2380,m3=http://cc:2380'), 'token');
const SOURCE = 100n;
const TARGET = 1_000_000_100n;

const backup = (revision: bigint): KnownRevision => ({ kind: 'data', place: 'a backup', revision, clusterId: 'other' });
const disk = (revision: bigint | undefined, { clusterId, members }: NewCluster, state = {}): KnownRevision => ({
  kind: 'disk',
  place: 'a disk',
  revision,
  clusterId: hex(clusterId),
  members: members.length,
  hasRun: true,
  isRecent: true,
  ...state,
});
const UNSTARTED = { hasRun: false };
const record = (clusterId: string, url = 'http://a:2380'): KnownRevision => ({
  kind: 'record',
  place: 'a restore',
  revision: TARGET,
  clusterId,
  peerUrls: [url],
  source: SOURCE,
  timeMs: 0,
});
const bumpOf = (cluster: NewCluster, ...known: KnownRevision[]): bigint | undefined => findHigherBump(known, SOURCE, cluster)?.by;

describe('the default bump', () => {
  test('is enough for a first restore, however much was written since the backup', () => {
    for (const cluster of [ONE, THREE]) expect(bumpOf(cluster, backup(5_000_000n), disk(6_000_000n, ONE))).toBeUndefined();
  });

  test('gives way to one that starts a single member a whole bump above what was reached', () => {
    expect(bumpOf(ONE, backup(TARGET + 50n))).toBe(2_000_000_050n);
    expect(bumpOf(ONE, backup(TARGET - 50n))).toBe(1_999_999_950n);
  });

  test('gives way to the same number on hosts that have seen different revisions', () => {
    expect([TARGET + 1n, TARGET + 70_000n].map((revision) => bumpOf(THREE, disk(revision, THREE)))).toEqual([
      2_000_000_000n,
      2_000_000_000n,
    ]);
    expect(bumpOf(THREE, backup(TARGET + 999_999_990n))).toBe(3_000_000_000n);
  });

  test('stays if another host has recorded the same restore, or its data is untouched', () => {
    expect(bumpOf(THREE, record(hex(THREE.clusterId)))).toBeUndefined();
    for (const cluster of [ONE, THREE])
      expect(bumpOf(cluster, record(hex(cluster.clusterId)), disk(TARGET, cluster, UNSTARTED))).toBeUndefined();
  });

  test('gives way if a single member has lost the data of the same restore', () => {
    expect(bumpOf(ONE, record(hex(ONE.clusterId)))).toBe(2_000_000_000n);
  });

  test('gives way after another restore of the same members, but not after that of a clone', () => {
    expect(bumpOf(THREE, record('other'))).toBe(2_000_000_000n);
    expect(bumpOf(THREE, record('other', 'http://clone:2380'))).toBeUndefined();
  });

  test("stays after another restore while this host has its unstarted build, or the earlier cluster's data", () => {
    const typo = record(hex(TYPO.clusterId));
    for (const data of [disk(TARGET, TYPO, UNSTARTED), disk(SOURCE, ONE), disk(undefined, ONE)])
      expect(bumpOf(THREE, typo, data)).toBeUndefined();
  });

  test('gives way if the data of that restore has run or is lost, or if etcd has started empty since', () => {
    const typo = record(hex(TYPO.clusterId));
    const lost = { isRecent: false };
    for (const data of [disk(TARGET, TYPO), disk(SOURCE, ONE, lost), disk(TARGET, TYPO, { ...UNSTARTED, ...lost }), disk(1n, ONE)])
      expect(bumpOf(THREE, typo, data)).toBe(2_000_000_000n);
  });
});

test('a cluster has run if it has a backup, or data that is more than an unstarted build', () => {
  const ofThree = { ...backup(TARGET), clusterId: hex(THREE.clusterId) };
  for (const run of [ofThree, disk(TARGET, THREE), disk(undefined, THREE, { isRecent: false })])
    expect(findRun([run], THREE, true)).toBe(run);
  expect(findRun([backup(TARGET), record(hex(THREE.clusterId)), disk(TARGET, THREE, UNSTARTED)], THREE)).toBeUndefined();
});

test('a single member may repeat a given token, unless other members have joined it', () => {
  expect(findRun([disk(TARGET, ONE)], ONE, true)).toBeUndefined();
  expect(findRun([disk(TARGET, ONE)], ONE)).toBeDefined();
  expect(findRun([disk(TARGET, ONE, { members: 3 })], ONE, true)).toBeDefined();
});

test('with compaction off, the refusal names all flags that keep the history, and only a default is refused', () => {
  const hintOf = (content: Partial<Content>): string | undefined => refuseEndOfHistory({ ...FULL_CONTENT, ...content }, 7n)?.hint;
  expect(hintOf({})).toMatch(/`--bump-revision 7`.*`--no-bump`/);
  expect(hintOf({ leaderKeys: 'omit' })).toContain('`--no-bump --keep-leader-keys`');
  expect(hintOf({ bump: 'none', leaderKeys: 'omit' })).toContain('add `--keep-leader-keys`');
  expect(hintOf({ bump: 'none' })).toBeUndefined();
  expect(hintOf({ bump: { by: 7n }, leaderKeys: 'omit' })).toBeUndefined();
  expect(hintOf({ without: [Buffer.from('/a')] })).toBeUndefined();
});
