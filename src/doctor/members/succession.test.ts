import { expect, test } from 'vitest';
import { sampleSuccession } from '../../../test/support/backups/successions.ts';
import { clusterViewOf } from '../../../test/support/etcd/membership.ts';
import type { Side, SuccessionState } from '../../backup/succession/verdict.ts';
import type { Finding } from '../types.ts';
import { deferToSuccession, evaluateSuccession } from './succession.ts';

const urlOf = (n: number): string => `https://10.0.0.${n}:2379`;
const nothing: SuccessionState = { clusterId: 'a', records: [], uncertain: [], sides: [], uninformed: [], unrelated: [] };

function side(clusterId: string, ...members: readonly number[]): Side {
  return { clusterId, members: members.map((n) => ({ name: `m${n}`, endpoint: urlOf(n) })), quorum: true, revision: 107n };
}

test("each old member is told to join the successor's host, after a backup of the old cluster", () => {
  const [finding] = evaluateSuccession({ ...nothing, records: [sampleSuccession()], sides: [side('a', 2, 3), side('b', 1)] }, true);
  expect(finding?.steps?.map(({ where, commands }) => [where, ...commands])).toEqual([
    [undefined, `etcd-warden backup --endpoints ${urlOf(2)},${urlOf(3)}`],
    ['m2 (10.0.0.2)', 'etcd-warden recover --join 10.0.0.1'],
    ['m3 (10.0.0.3)', 'etcd-warden recover --join 10.0.0.1'],
  ]);
});

test('the steps name an IPv6 host without brackets, as ssh and --lost accept it', () => {
  const sides = [['a', 2] as const, ['b', 1] as const].map(([id, n]): Side => ({
    ...side(id),
    members: [{ name: `m${n}`, endpoint: `https://[fd00::${n}]:2379` }],
  }));
  const [finding] = evaluateSuccession({ ...nothing, records: [sampleSuccession()], sides }, true);
  expect(finding?.steps?.at(-1)).toMatchObject({ where: 'm2 (fd00::2)', commands: ['etcd-warden recover --join fd00::1'] });
});

test('another host is never told to join the loopback address', () => {
  const local: Side = { ...side('b'), members: [{ name: 'm1', endpoint: 'https://127.0.0.1:2379' }] };
  const [finding] = evaluateSuccession({ ...nothing, records: [sampleSuccession()], sides: [side('a', 2), local] }, true);
  expect(finding?.steps?.at(-1)?.commands).toEqual(['etcd-warden recover --join 10.0.0.1']);
});

test('a different cluster is replaced only if its key shows that it is no successor', () => {
  const stray = { endpoint: urlOf(1), clusterId: 0xbn, memberId: 1n, version: '', advertisedBy: 'm1', removed: false };
  const view = clusterViewOf([], { clusterId: 0xan, strays: [stray] });
  const foreign: Finding = { code: 'foreign-member', subject: 'm1', measured: 'a member of cluster b responds' };
  expect(deferToSuccession([foreign], view, { ...nothing, unrelated: [urlOf(1)] })).toEqual([foreign]);
  expect(deferToSuccession([foreign], view, nothing)).toMatchObject([{ isFinal: true, steps: [{ commands: ['etcd-warden doctor'] }] }]);
});

test('a contest that is not recorded says that retention continues', () => {
  const record = sampleSuccession();
  const titles = (state: Partial<SuccessionState>): string =>
    evaluateSuccession({ ...nothing, sides: [side('a', 2, 3), side('b', 1)], ...state }, true)[0]!
      .steps!.map(({ title }) => title)
      .join();
  expect(titles({ records: [record], uncertain: [record.id] })).toContain('retention continues');
  expect(titles({ records: [{ ...record, contested: true }] })).not.toContain('retention continues');
});

const podMembers = sampleSuccession().members.map((member, n) => ({ ...member, peerUrls: [`http://etcd-${n}.peers.shop.svc:2380`] }));

test.each([
  ['names its StatefulSet', { statefulSet: 'shop/etcd' }],
  ['is from an older release', { members: podMembers }],
])('no pod is told to join the workstation, or to undo there, if the record %s', (_, fields) => {
  const record = sampleSuccession({ host: 'workstation', ...fields });
  const recoveriesFor = (state: Partial<SuccessionState>): string[] | null =>
    JSON.stringify(evaluateSuccession({ ...nothing, records: [record], ...state }, true)).match(/etcd-warden recover[^"]*/g);
  const inPods = 'etcd-warden recover --statefulset shop/etcd';
  expect(recoveriesFor({ sides: [side('a', 2)] })).toEqual([inPods]);
  expect(recoveriesFor({ clusterId: 'b', sides: [side('b', 1)], voters: { now: 1, before: 3 } })).toEqual([inPods]);
  expect(recoveriesFor({ clusterId: 'b', sides: [side('b', 1)], records: [{ ...record, withdrawn: true }] })).toEqual([`${inPods} --undo`]);
});
