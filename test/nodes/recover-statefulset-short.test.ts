/** The one recovery of a StatefulSet that every CI run has, and its undo. */
import { expect, test } from 'vitest';
import { EtcdPods, MEMBERS } from '../support/nodes/etcd-pods.ts';
import { warden } from '../support/nodes/recovery.ts';
import { useCluster } from '../support/nodes/shared.ts';

let pods: EtcdPods;

test('with two volumes emptied, a recovery that is killed and resumed gives every pod the data of the third', async () => {
  pods = await EtcdPods.fromOurChart(await useCluster({ workloadsOnly: true }), 'short');
  await pods.backUp();
  await pods.etcdctl('put unsaved 1');
  await pods.stopAll();
  for (const member of ['etcd-0', 'etcd-1']) await pods.inVolume(member, 'rm -r data');

  const screen = await pods.recover([], { crashAt: 'recover-restore', transcript: 'statefulset-short' });
  expect(screen).toMatch(/ data data-etcd-2: the database and raft log.* lost unknown whether etcd-0 has other writes/);
  const result = JSON.parse(await pods.recover(['--json'], { transcript: 'statefulset-short' }));
  expect(result).toMatchObject({ outcome: 'done', loss: { verdict: 'unknown', kept: { kind: 'disk', name: 'data-etcd-2' } } });
  for (const member of MEMBERS) expect(await pods.keys('unsaved', member)).toEqual(['unsaved']);
});

test('an --undo that is killed and resumed names the keys that it gives up, and prints a command that saves them', async () => {
  await pods.etcdctl('put later precious');
  const withoutFlag = await warden(pods.cluster.workstation, ['recover', '--statefulset', `${pods.namespace}/etcd`, '--undo', '--yes']);
  expect(withoutFlag.code, withoutFlag.output).toBe(14);
  expect(withoutFlag.output).toMatch(/to go back with a bump, recover from a backup of the old cluster.* add --no-bump/);
  await pods.recover(['--undo'], { crashAt: 'recover-undo-restore', transcript: 'statefulset-short' });
  const output = await pods.recover(['--undo'], { transcript: 'statefulset-short' });
  expect(output).toMatch(/ lost .*clients have written 1 key.*: later .*data-etcd-0 has no old data.*recorded the undo.*UNDONE/);
  expect(await pods.readExported(output, 'later')).toBe('precious');
});
