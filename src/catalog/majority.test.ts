import { expect, test } from 'vitest';
import { seedBackup, seedCheck } from '../../test/support/backups/backups.ts';
import { memoryStore } from '../../test/support/stores/memory-store.ts';
import type { Manifest } from '../format/types.ts';
import { readCatalog } from './load.ts';

const SUSPECT_REASON =
  'members disagree, so one of them is corrupt: m1 has other data than m3 at revisions 5 and 7; this file agrees with m3';
const disagreement = { members: ['m1'], reason: 'm1 has other data than m3 at revisions 5 and 7' };
const proof = { revision: '41', compactRevision: '12', hash: 7, members: ['m3'] };
const member = (name: string): Manifest['member'] => ({ id: '2', name, endpoint: `http://${name}:2379`, role: 'follower' });

async function evaluate(...backups: Parameters<typeof seedBackup>[1][]) {
  const store = memoryStore('local');
  for (const [index, backup] of backups.entries()) seedBackup([store], { time: `2026-11-22T1${index}:00:00.000Z`, ...backup });
  const { backups: found } = await readCatalog([store], 'prod', { signal: new AbortController().signal });
  const { suspect, difference, copies } = found[0]!;
  return { suspect, difference, verified: copies[0]!.verified };
}

test('a backup with the data of the majority is good, even if an earlier version marked it as suspect', async () => {
  expect(await evaluate({ member: member('m2'), proof, disagreement, suspect: SUSPECT_REASON })).toEqual({
    suspect: undefined,
    difference: { remark: 'm1 had different data; this backup has the data of the majority (m2, m3)', wrong: [{ name: 'm1' }] },
    verified: true,
  });
});

test('a backup of the diverging member stays suspect, as does a backup that is suspect for another reason', async () => {
  const alone = { member: member('m1'), proof: { ...proof, members: ['m1'] }, disagreement: { ...disagreement, members: ['m2', 'm3'] } };
  expect(await evaluate({ ...alone, suspect: SUSPECT_REASON })).toMatchObject({ suspect: SUSPECT_REASON, verified: false });
  const damaged = 'the snapshot is damaged: page 7';
  expect(await evaluate({ member: member('m2'), proof, disagreement, suspect: damaged })).toMatchObject({ suspect: damaged });
});

test('two of five members are not a majority when other backups name the remaining members', async () => {
  const others = { member: member('m4'), proof: { ...proof, members: ['m5'] } };
  const suspected = { member: member('m2'), proof, disagreement, suspect: SUSPECT_REASON };
  expect(await evaluate(suspected, others)).toMatchObject({ suspect: SUSPECT_REASON });
});

test('a load balancer may have sent the data of any member', async () => {
  const warnings = [
    { code: 'second-rate-member', message: 'http://lb is a load balancer: the snapshot may come from another member than m2' },
  ];
  expect(await evaluate({ member: member('m2'), proof, disagreement, suspect: SUSPECT_REASON, warnings })).toMatchObject({
    suspect: SUSPECT_REASON,
  });
});

test('a later check that marked a backup as suspect is evaluated by the same rule', async () => {
  const store = memoryStore('local');
  const { id } = seedBackup([store], { member: member('m2'), unproved: { code: 'unreachable', reason: 'no answer' } });
  seedCheck([store], { id, kind: 'verify', level: 'proved', outcome: 'ok', store: 'local', proof });
  seedCheck([store], { id, kind: 'suspect', reason: SUSPECT_REASON });
  const { backups } = await readCatalog([store], 'prod', { signal: new AbortController().signal });
  expect(backups[0]).toMatchObject({ suspect: undefined, difference: { wrong: [{ name: 'm1' }] } });
});
