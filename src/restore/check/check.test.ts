import { describe, expect, test } from 'vitest';
import { sampleRestore } from '../../../test/support/backups/manifests.ts';
import { healthyMember } from '../../../test/support/restore/restored-members.ts';
import { WardenError } from '../../errors.ts';
import type { MemberHash } from '../../etcd/types.ts';
import { type FetchMemberHash, compareHash } from './check.ts';

const record = sampleRestore({ revision: '100', compactRevision: '40', hash: 7, raisedFrom: undefined });
const bumped = sampleRestore({ revision: '100', compactRevision: '100', hash: 7 });
const neverCompacted = sampleRestore({ revision: '100', compactRevision: '-1', hash: 7, raisedFrom: undefined });
const name = 'm2';

function response(changes: Partial<MemberHash> = {}, index = 0): MemberHash {
  return {
    clusterId: BigInt(`0x${record.clusterId}`),
    memberId: BigInt(`0x${record.members[index]!.id}`),
    hash: 7,
    compactRevision: 40n,
    currentRevision: 100n,
    hashRevision: undefined,
    tookMs: 1,
    ...changes,
  };
}

/** Fakes a member that responds by requested revision, and records the requests. */
function member(responses: Readonly<Record<string, MemberHash | WardenError>>): {
  readonly ask: FetchMemberHash;
  readonly asked: bigint[];
} {
  const requested: bigint[] = [];
  const fetchHash: FetchMemberHash = async (_observed, revision) => {
    requested.push(revision);
    const found = responses[String(revision)];
    if (found === undefined) throw new Error(`unexpected request for revision ${revision}`);
    if (found instanceof WardenError) throw found;
    return found;
  };
  return { ask: fetchHash, asked: requested };
}

const compacted = new WardenError('revision-compacted', 'the revision is compacted');

describe("comparing a member's hash with the restore record", () => {
  test('requests revision 0, never an explicit revision, as long as nothing was written', async () => {
    for (const [each, compactRevision] of [
      [record, 40n],
      [bumped, 100n],
      [neverCompacted, -1n],
      [neverCompacted, 0n],
    ] as const) {
      const { ask: fetchHash, asked: requested } = member({ '0': response({ compactRevision }) });
      expect(await compareHash(each, name, healthyMember(each, 0), fetchHash)).toMatchObject({ verdict: 'recorded' });
      expect(requested).toEqual([0n]);
    }
  });

  test('requests the recorded revision after a client has written', async () => {
    const { ask: fetchHash, asked: requested } = member({ '100': response({ currentRevision: 120n, hashRevision: 100n }) });
    expect(await compareHash(record, name, healthyMember(record, 0, { revision: 120n }), fetchHash)).toMatchObject({ verdict: 'recorded' });
    expect(requested).toEqual([100n]);
  });

  test('detects a write between the probe and the hash, and requests the recorded revision', async () => {
    const { ask: fetchHash, asked: requested } = member({
      '0': response({ currentRevision: 101n, hash: 99 }),
      '100': response({ currentRevision: 101n }),
    });
    expect(await compareHash(record, name, healthyMember(record, 0), fetchHash)).toMatchObject({ verdict: 'recorded' });
    expect(requested).toEqual([0n, 100n]);
  });

  test('reports a different hash at the same revisions, with both values', async () => {
    const { ask: fetchHash } = member({ '0': response({ hash: 8 }) });
    expect(await compareHash(record, name, healthyMember(record, 0), fetchHash)).toMatchObject({
      verdict: 'different',
      reason: 'm2 has hash 8 at revision 100, but the restored hash is 7',
    });
  });

  test('treats a lower compact revision as a difference for the current hash, but not for a hash that may be cached', async () => {
    const lower = response({ compactRevision: 30n });
    expect(await compareHash(record, name, healthyMember(record, 0), member({ '0': lower }).ask)).toMatchObject({ verdict: 'different' });
    const later = healthyMember(record, 0, { revision: 120n });
    expect(await compareHash(record, name, later, member({ '100': lower }).ask)).toMatchObject({
      verdict: 'past',
      reason: 'm2 returned a hash cached before its last compaction, for compact revision 30',
    });
  });

  test('has nothing to compare once clients have compacted', async () => {
    const { ask: fetchHash } = member({ '0': response({ compactRevision: 60n }) });
    expect(await compareHash(record, name, healthyMember(record, 0), fetchHash)).toMatchObject({
      verdict: 'past',
      reason: 'm2 has compact revision 60, but the restored compact revision is 40',
    });
    expect(await compareHash(record, name, healthyMember(record, 0, { revision: 120n }), member({ '100': compacted }).ask)).toMatchObject({
      verdict: 'past',
      reason: 'm2 has compacted the restored revision 100',
    });
  });
});
