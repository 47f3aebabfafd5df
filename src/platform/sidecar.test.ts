import { expect, test } from 'vitest';
import { parseAllDocuments } from 'yaml';
import { sidecarPod, START_GUARD } from '../../test/support/kubernetes/sidecar-pods.ts';
import { sidecarManifest } from '../../test/support/kubernetes/statefulsets.ts';
import { detectSidecarPod, isClusterOfPod, parseVolumeReport } from './sidecar.ts';

function envOf(container: number): Record<string, string> {
  const set = parseAllDocuments(sidecarManifest()).find((document) => document.get('kind') === 'StatefulSet')!;
  const env = set.toJS().spec.template.spec.containers[container].env as { name: string; value: string }[];
  return Object.fromEntries(env.map(({ name, value }) => [name, value]));
}

test('a pod of the chart is recognized', () => {
  expect(detectSidecarPod({ env: envOf(1), hostname: 'etcd-1' })).toEqual(sidecarPod(1));
  expect(envOf(0)).toMatchObject(START_GUARD);
});

test('a pod that only has a copy of the environment is not a sidecar', () => {
  expect(detectSidecarPod({ env: envOf(1), hostname: 'etcd-restore-1-x7k2p' })).toBeUndefined();
});

test.each([
  ['http://etcd-0.etcd:2379', true],
  ['https://etcd-2.etcd.prod.svc:2379', true],
  ['http://etcd-0.etcd-other:2379', false],
])('the endpoint %s belongs to the pods: %s', (endpoint, expected) => {
  expect(isClusterOfPod({ endpoints: [endpoint] }, sidecarPod(0))).toBe(expected);
});

test('a report counts only if it is complete and from the pod that was queried', () => {
  const report = { pod: 'etcd-1', data: 'none', id: 'b' };
  expect(parseVolumeReport(JSON.stringify(report), 'etcd-1')).toEqual(report);
  // During an upgrade, pods of another release send other fields too.
  expect(parseVolumeReport(JSON.stringify({ ...report, kind: 'guarded' }), 'etcd-1')).toEqual(report);
  expect(parseVolumeReport(JSON.stringify(report), 'etcd-2')).toBeUndefined();
  expect(parseVolumeReport(JSON.stringify({ ...report, founders: 'b' }), 'etcd-1')).toBeUndefined();
  expect(parseVolumeReport('{"error":{"code":"not-found"}}', 'etcd-1')).toBeUndefined();
});
