/** Tests the pure parts of `test/support/pods`. Its processes are covered by the restore tests that use them. */
import { execFileSync } from 'node:child_process';
import { chmodSync, mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { evaluateJob, podOfSet, type StatefulSet } from '../../support/pods/controllers.ts';
import { resolveEnvironment, expand } from '../../support/pods/environment.ts';
import { kubectlScript } from '../../support/pods/kubectl.ts';
import { namesOf } from '../../support/pods/dns-names.ts';
import type { Objects, Pod, Service } from '../../support/pods/types.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const metadata = { name: 'etcd-1', namespace: 'shop', uid: 'u1', labels: { app: 'etcd' } };
const pod: Pod = { metadata, spec: { hostname: 'etcd-1', subdomain: 'etcd-headless', containers: [] } };
const services: readonly Service[] = [
  { metadata: { ...metadata, name: 'etcd-headless' }, spec: { clusterIP: 'None', selector: { app: 'etcd' }, ports: [{ port: 2380 }] } },
  {
    metadata: { ...metadata, name: 'my-etcd' },
    spec: { clusterIP: '10.0.0.7', selector: { app: 'etcd' }, ports: [{ name: 'client', port: 2379 }] },
  },
  { metadata: { ...metadata, name: 'other' }, spec: { clusterIP: '10.0.0.8', selector: { app: 'web' }, ports: [{ port: 80 }] } },
];
const objects: Objects = {
  services,
  configMap: async (name) => (name === 'settings' ? { LEVEL: Buffer.from('debug'), QUOTA: Buffer.from('$(LEVEL)') } : undefined),
  secret: async (name) => (name === 'login' ? { password: Buffer.from('a$$b') } : undefined),
};

describe('environment variables', () => {
  test.each([
    ['$(A).etcd:$(A)', 'x.etcd:x'],
    ['$$(A) costs $$5', '$(A) costs $5'],
    ['$(UNKNOWN) $A $( $', '$(UNKNOWN) $A $( $'],
    ['$(toString)', '$(toString)'],
  ])('%s becomes %s', (text, expected) => {
    expect(expand(text, { A: 'x' })).toBe(expected);
  });

  test('come from pod fields, ConfigMaps, Secrets, Services and earlier variables', async () => {
    const container = {
      envFrom: [{ prefix: 'MY_', configMapRef: { name: 'settings' } }, { secretRef: { name: 'missing', optional: true } }],
      env: [
        { name: 'NAME', valueFrom: { fieldRef: { fieldPath: 'metadata.name' } } },
        { name: 'URL', value: 'http://$(NAME):2379' },
        { name: 'ADDRESS', valueFrom: { fieldRef: { fieldPath: 'status.podIP' } } },
        { name: 'PASSWORD', valueFrom: { secretKeyRef: { name: 'login', key: 'password' } } },
        { name: 'MY_LEVEL', value: 'info' },
      ],
    };
    const variables = await resolveEnvironment(container, pod, '10.244.0.3', objects);
    expect(variables).toMatchObject({
      NAME: 'etcd-1',
      URL: 'http://etcd-1:2379',
      ADDRESS: '10.244.0.3',
      PASSWORD: 'a$$b',
      MY_LEVEL: 'info',
      MY_QUOTA: '$(LEVEL)',
      MY_ETCD_SERVICE_HOST: '10.0.0.7',
      MY_ETCD_PORT: 'tcp://10.0.0.7:2379',
      MY_ETCD_SERVICE_PORT_CLIENT: '2379',
      MY_ETCD_PORT_2379_TCP_ADDR: '10.0.0.7',
    });
    expect(variables).not.toHaveProperty('ETCD_HEADLESS_SERVICE_HOST');
    const without = await resolveEnvironment({}, { ...pod, spec: { ...pod.spec, enableServiceLinks: false } }, '10.244.0.3', objects);
    expect(without).toEqual({});
  });

  test('that refer to a missing Secret prevent the container from starting', async () => {
    const env = [{ name: 'TOKEN', valueFrom: { secretKeyRef: { name: 'missing', key: 'token' } } }];
    await expect(resolveEnvironment({ env }, pod, '10.244.0.3', objects)).rejects.toThrow('missing has no key token for TOKEN');
  });
});

test('a pod resolves by its own name under its headless Service, and by the names of its Services', () => {
  const names = namesOf(pod, services);
  expect(names).toEqual(expect.arrayContaining(['etcd-1.etcd-headless', 'etcd-1.etcd-headless.shop.svc.cluster.local', 'my-etcd.shop']));
  expect(names.filter((name) => name.includes('other') || name.startsWith('etcd-1.my-etcd'))).toEqual([]);
});

test('each pod of a StatefulSet has its own name and PVCs', () => {
  const spec = {
    replicas: 3,
    serviceName: 'etcd-headless',
    podManagementPolicy: 'Parallel',
    template: { metadata: { labels: { app: 'etcd' } }, spec: { containers: [], volumes: [{ name: 'tmp', emptyDir: {} }] } },
    volumeClaimTemplates: [{ metadata: { name: 'data' } }],
  };
  const set: StatefulSet = { metadata: { ...metadata, name: 'etcd' }, spec };
  expect(podOfSet(set, 'etcd-2')).toMatchObject({
    metadata: { name: 'etcd-2', labels: { app: 'etcd', 'statefulset.kubernetes.io/pod-name': 'etcd-2' } },
    spec: {
      hostname: 'etcd-2',
      subdomain: 'etcd-headless',
      volumes: [
        { name: 'tmp', emptyDir: {} },
        { name: 'data', persistentVolumeClaim: { claimName: 'data-etcd-2' } },
      ],
    },
  });
});

test('a Job retries until a pod succeeds, the backoff limit is reached, or an exit code fails the Job', () => {
  const template = { spec: { containers: [] } };
  const rules = [{ action: 'FailJob', onExitCodes: { operator: 'In', values: [14] } }];
  const job = { spec: { backoffLimit: 1, template, podFailurePolicy: { rules } } };
  expect([[], [1], [1, 0], [1, 1], [14]].map((codes) => evaluateJob(job, codes))).toEqual([
    'again',
    'again',
    'complete',
    'failed',
    'failed',
  ]);
});

describe('the kubectl wrapper of the tests', () => {
  let directory: string;

  beforeAll(() => {
    directory = temporaryDirectory('kubectl');
    const shown = join(directory, 'shown');
    mkdirSync(join(shown, 'etcd-0'), { recursive: true });
    symlinkSync('etcd-0', join(shown, 'statefulset-etcd'));
    writeFileSync(join(shown, 'etcd-0/default'), 'etcd');
    writeFileSync(join(shown, 'etcd-0/etcd.log'), 'ready\n');
    for (const container of ['etcd', 'helper']) writeFileSync(join(shown, `etcd-0/${container}.exec`), `exec echo ${container}: "$@"\n`);
    writeFileSync(join(directory, 'real'), '#!/bin/sh\necho "real: $*"\n');
    writeFileSync(join(directory, 'kubectl'), kubectlScript(join(directory, 'real'), shown));
    for (const file of ['real', 'kubectl']) chmodSync(join(directory, file), 0o755);
  });
  afterAll(() => removeDirectory(directory));

  test.each([
    ['-n shop exec etcd-0 -- etcdctl get a', 'etcd: etcdctl get a'],
    ['exec -i -n shop pod/etcd-0 -c helper -- ls -n x', 'helper: ls -n x'],
    ['exec --namespace=shop statefulset/etcd --container=helper -- ls', 'helper: ls'],
    ['logs -n shop etcd-0', 'ready'],
    ['-n exec get pods', 'real: -n exec get pods'],
    ['get pods exec', 'real: get pods exec'],
  ])('%s', (args, expected) => {
    expect(execFileSync(join(directory, 'kubectl'), args.split(' '), { encoding: 'utf8' })).toBe(`${expected}\n`);
  });
});
