import { expect, test } from 'vitest';
import { lineOf } from '../../step.ts';
import { clusterViewOf } from '../../../test/support/etcd/membership.ts';
import { podMember, sidecarPod } from '../../../test/support/kubernetes/sidecar-pods.ts';
import type { Member } from '../../etcd/types.ts';
import type { VolumeReport } from '../../platform/sidecar.ts';
import { command } from '../../util/quote.ts';
import { advise } from '../advice.ts';
import { nextSteps } from '../urgency.ts';
import { evaluateMembers } from '../members/evaluate.ts';
import type { Finding } from '../types.ts';
import type { AdviceFacts } from './types.ts';

const down = (ordinal: number): Member => podMember(ordinal, { is: 'down' });
const ONE_DOWN = [podMember(0), down(1), podMember(2)];
const EXEC = 'kubectl -n prod exec etcd-1 -c etcd-warden -- etcd-warden';

/** @param data what each pod reports; undefined if it does not respond */
function adviceFor(
  members: readonly Member[],
  data: readonly (VolumeReport['data'] | undefined)[] | undefined,
  { more = [] }: { more?: readonly Finding[] } = {},
) {
  const view = members.length === 0 ? undefined : clusterViewOf(members);
  const reports = data?.flatMap((each, ordinal) => (each === undefined ? [] : [{ pod: `etcd-${ordinal}`, data: each }]));
  const facts: AdviceFacts = {
    view,
    host: { platform: 'statefulset', reason: '', unit: 'prod/etcd' },
    sidecar: reports && { pod: sidecarPod(0), volumes: new Map(reports.map((report) => [report.pod, report])) },
    endpoints: [],
    hasStore: true,
    warden: (...args) => command('etcd-warden', ...args),
    etcdctl: (_, ...args) => command('etcdctl', ...args),
    complete: (line) => line,
  };
  const findings = advise([...(view === undefined ? [] : evaluateMembers(view)), ...more], facts);
  const steps = nextSteps(findings);
  return { findings, steps, commands: steps.flatMap(({ commands }) => commands.map(lineOf)) };
}

test('a lost PVC is named, and the member is replaced in its own pod', () => {
  const { findings, steps, commands } = adviceFor(ONE_DOWN, ['present', 'none', 'present']);
  expect(findings).toMatchObject([{ code: 'no-spare-member', measured: expect.stringContaining('the PVC data-etcd-1 was lost') }]);
  expect(commands).toEqual([
    'kubectl -n prod delete pod etcd-1',
    expect.stringContaining(`${EXEC} --version`),
    `${EXEC} member replace etcd-1 --yes`,
  ]);
  expect(steps).toMatchObject([{ notes: [expect.stringContaining('never upgrade')] }]);
  expect(steps[0]?.decision).toBeUndefined();
});

test.each([
  ['present', 'find out why etcd on etcd-1 exits'],
  [undefined, 'get the pod etcd-1 running: it keeps its data'],
] as const)('if the data is %s, the replacement is left to the operator', (data, title) => {
  const { findings, steps } = adviceFor(ONE_DOWN, ['present', data, 'present']);
  expect(findings[0]?.measured).not.toContain('PVC');
  expect(steps).toMatchObject([
    { title, decision: true },
    { title: expect.stringMatching(/^only if the data of etcd-1 is lost/), decision: true },
  ]);
});

test('an interrupted replacement is resumed', () => {
  const resume = `${EXEC} member replace etcd-1 --peer-urls http://etcd-1.etcd:2380 --yes`;
  const data = ['present', 'none', 'present'] as const;
  const added = podMember(1, { is: 'unstarted', learner: true });
  expect(adviceFor([podMember(0), added, podMember(2)], data).commands.at(-1)).toBe(resume);
  const more: Finding[] = [{ code: 'endpoint-silent', subject: 'http://etcd-1.etcd:2379', measured: '' }];
  expect(adviceFor([podMember(0), podMember(2)], data, { more }).commands.at(-1)).toBe(resume);
});

test('two lost PVCs need a restore', () => {
  const { findings, steps } = adviceFor([podMember(0, { is: 'deaf' }), down(1), down(2)], ['present', 'none', 'none']);
  expect(findings[0]?.measured).toContain('the PVCs data-etcd-1, data-etcd-2 were lost');
  expect(steps.map(({ title }) => title)).toEqual(['recover the cluster', 'or restore it manually']);
  expect(steps[0]?.commands).toEqual([expect.stringMatching(/^etcd-warden recover --statefulset \S*etcd$/)]);
});

test('with one lost PVC, the stopped pods with data are started first', () => {
  const { steps } = adviceFor([], ['none', undefined, undefined], { more: [{ code: 'no-quorum', measured: '' }] });
  expect(steps.map(({ title }) => title)).toEqual([
    'get the pod etcd-1 running: it keeps its data',
    'get the pod etcd-2 running: it keeps its data',
    expect.stringMatching(/^only if a majority.*: recover the cluster$/),
    expect.stringMatching(/^only if a majority.*: restore the cluster manually$/),
  ]);
});

test('if all volumes are empty, the operator chooses between a restore and an empty cluster', () => {
  const { steps } = adviceFor([], ['none', 'none', 'none'], { more: [{ code: 'no-quorum', measured: '' }] });
  expect(steps).toMatchObject([
    { decision: true, commands: [expect.stringContaining('recover --statefulset')] },
    { decision: true, commands: [expect.stringContaining('recover --plan')] },
    { decision: true, commands: [expect.stringMatching(/exec etcd-0 .* touch \/var\/lib\/etcd-volume\/new-cluster$/)] },
  ]);
});

test('for the pods of another chart, the printed replacement has the flag that it needs', () => {
  expect(adviceFor(ONE_DOWN, undefined).commands.at(-1)).toBe('etcd-warden member replace etcd-1 --yes --data-moved --platform plain');
});
