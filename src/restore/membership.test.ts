import { describe, expect, test } from 'vitest';
import { currentMembersOf, type OldClusters, replacementOf, type RunningCluster } from './membership.ts';

const member = (n: number) => ({
  name: `m${n}`,
  peerUrls: [`http://10.0.0.${n}:2380`],
  clientUrls: [`http://10.0.0.${n}:2379`],
  isLearner: false,
});
const cluster = (clusterId: string, numbers: readonly number[], changes: Partial<RunningCluster> = {}): RunningCluster => ({
  clusterId,
  members: numbers.map(member),
  isAtEndpoint: true,
  responders: numbers.length,
  isTrusted: true,
  ...changes,
});
const AT_PEERS = { isAtEndpoint: false };
const source = { members: [member(1)], relatedIds: ['earlier', 'own', 'later'], earlierIds: ['earlier'] };
const old = (found: Partial<OldClusters>): OldClusters => ({ source, running: [], onDisk: [], ...found });
const namesOf = (members: readonly { name: string }[] | undefined) => members?.map(({ name }) => name).join();

describe('a plan for a backup that lists only m1', () => {
  const renamed = [{ ...member(1), name: 'other' }, member(2)];
  test.each<[string, Partial<OldClusters>, string | undefined]>([
    ['restores the members that have joined since', { running: [cluster('own', [1, 2, 3])] }, 'm1,m2,m3'],
    ['follows a cluster that has moved to other hosts', { running: [cluster('own', [4, 5])] }, 'm4,m5'],
    ['reunites a split cluster', { running: [cluster('later', [1]), cluster('own', [1, 2, 3], AT_PEERS)] }, 'm1,m2,m3'],
    ['refreshes a running clone, not its original', { running: [cluster('later', [7]), cluster('own', [1, 2], AT_PEERS)] }, 'm7'],
    ['refreshes a stopped clone, not its original', { onDisk: [cluster('later', [7])], running: [cluster('own', [1], AT_PEERS)] }, 'm7'],
    ["does not put a clone's backup into the original", { running: [cluster('earlier', [7, 8])] }, undefined],
    ['takes no members from a disk', { onDisk: [cluster('own', [1, 2, 3])] }, undefined],
    ['takes none from an unverified response', { running: [cluster('own', [1, 9], { isTrusted: false })] }, undefined],
    ['takes none from an unrelated cluster at that address', { running: [cluster('x', [], { members: renamed })] }, undefined],
  ])('%s', (_, found, expected) => {
    expect(namesOf(currentMembersOf(old(found)))).toBe(expected);
  });
});

describe('the old members that must stay stopped', () => {
  const omitted = (restored: number, found: Partial<OldClusters>) => namesOf(replacementOf([member(restored)], old(found), true).omitted);

  test('come from the running cluster, or else from the disk', () => {
    const onDisk = [cluster('own', [1, 2, 3])];
    expect(omitted(1, { onDisk })).toBe('m2,m3');
    expect(omitted(1, { onDisk, running: [cluster('own', [1, 4])] })).toBe('m4');
  });

  test('do not include a host that now serves another cluster', () => {
    expect(omitted(1, { onDisk: [cluster('own', [1, 2, 3])], running: [cluster('x', [3], AT_PEERS)] })).toBe('m2');
  });

  test("do not include a clone's original, even on a copy of its disk", () => {
    const original = cluster('own', [1, 2, 3]);
    const found = old({ onDisk: [original], running: [original] });
    expect(replacementOf([member(7)], found, true)).toEqual({ members: [], omitted: [], original: original.members });
  });
});
