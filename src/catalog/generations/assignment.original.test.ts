import { expect, test } from 'vitest';
import { backupAt, catalogOf, storedFact } from '../../../test/support/backups/generations.ts';
import { GENERATION_TWO } from '../../../test/support/backups/manifests.ts';
import { mismatchOf } from './mismatch.ts';
import { type BackupSource, type ObservedMember, refuseClone } from './assignment.ts';

const last = backupAt(1, { clusterId: 'a' });
const { endpoint, id: memberId } = last.manifest.member!;
const sender: ObservedMember = { endpoint, memberId, clusterId: 'a', hasLeader: true, revision: 50n, raftTerm: 7n, raftIndex: 50n };
const SCHEDULED = { onNewGeneration: 'open' } as const;
const STILL_RUNNING = `is still running at ${endpoint}`;

/** A cluster of one member at another address than the sender of the last backup. */
function sourceOf(fields: Partial<ObservedMember>, atOldAddress: ObservedMember | undefined): BackupSource {
  const member = { ...sender, endpoint: 'https://10.0.0.9:2379', ...fields };
  return {
    observed: member,
    members: [member],
    endpoints: [member.endpoint],
    queryOwnMember: () => Promise.resolve(member),
    queryStoredAddress: () => Promise.resolve(atOldAddress),
  };
}

test('a restored cluster is refused while its original responds with a leader', async () => {
  const catalog = catalogOf([last], [storedFact({ kind: 'restore', clusterId: 'b' })]);
  await expect(refuseClone(catalog, sourceOf({ clusterId: 'b' }, sender), SCHEDULED)).rejects.toThrow(STILL_RUNNING);
  for (const original of [undefined, { ...sender, hasLeader: false }])
    await expect(refuseClone(catalog, sourceOf({ clusterId: 'b' }, original), SCHEDULED)).resolves.toBeUndefined();
});

test('a cluster that an operator has accepted in advance is not refused', async () => {
  const catalog = catalogOf([last], [storedFact({ kind: 'restore', clusterId: 'b', reason: 'moved' })]);
  await expect(refuseClone(catalog, sourceOf({ clusterId: 'b' }, sender), SCHEDULED)).resolves.toBeUndefined();
});

test('a copied VM is refused, but not a restarted member that has two addresses', async () => {
  const restarted = { raftTerm: 8n };
  await expect(refuseClone(catalogOf([last]), sourceOf(restarted, sender), SCHEDULED)).rejects.toThrow(STILL_RUNNING);
  await expect(refuseClone(catalogOf([last]), sourceOf(restarted, { ...sender, ...restarted }), SCHEDULED)).resolves.toBeUndefined();
});

test('a recorded clone is refused by `backup`, but a schedule still backs it up', async () => {
  const backups = [last, backupAt(2, { clusterId: 'b', lineage: GENERATION_TWO })];
  const catalog = catalogOf(backups, [storedFact({ kind: 'clone', lineage: GENERATION_TWO, clusterId: 'b' })]);
  const source = sourceOf({ clusterId: 'b' }, sender);
  await expect(refuseClone(catalog, source, { onNewGeneration: 'refuse' })).rejects.toThrow('this cluster is a clone');
  await expect(refuseClone(catalog, source, SCHEDULED)).resolves.toBeUndefined();
});

const AFTER_COPY_RAN_FIRST = [
  { ...backupAt(1, { clusterId: 'a', host: 'copy' }), copies: [{ store: 'local', verified: true }] as never },
  backupAt(2, { clusterId: 'a', host: 'production', lineage: GENERATION_TWO }),
] as const;

test('a cluster whose copy may have taken the last backup is told to compare before it recovers', () => {
  const catalog = catalogOf([...AFTER_COPY_RAN_FIRST]);
  const { remedy } = mismatchOf(catalog, catalog.generations.at(-1)!)!;
  expect(remedy).toContain(`${AFTER_COPY_RAN_FIRST[0].id}, which host copy took`);
  expect(/`etcd-warden (\S+)/.exec(remedy)![1]).toBe('diff');
});

test('of two clusters with one ID, neither is called the clone, and their hosts are named', () => {
  const [ofCopy, ofProduction] = AFTER_COPY_RAN_FIRST;
  const catalog = catalogOf([ofCopy, ofProduction], [storedFact({ kind: 'clone', lineage: GENERATION_TWO, clusterId: 'a' })]);
  const recordedAsClone = catalog.generations.find(({ state }) => state === 'clone')!;
  expect(mismatchOf(catalog, recordedAsClone)!.message).toContain(
    `one of them is a clone (host copy took ${ofCopy.id}; host production took ${ofProduction.id})`,
  );
});
