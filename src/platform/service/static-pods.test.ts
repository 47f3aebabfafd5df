/** Tests how the service reads, moves and edits real kubeadm static pod manifests (test/fixtures/README.md). */
import { copyFileSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { podOf } from '../../../test/support/fake-host.ts';
import { readPodLaunches } from '../instances/pods.ts';
import { heldPathOf } from '../static-pods.ts';
import { applyEdits, differingFlagsOf, tryEdits } from './edits.ts';
import { readPodLog } from './logs.ts';
import { membershipChanges } from './settings-text.ts';
import { findPodsObstacle, staticPodService } from './static-pods.ts';

const FIXTURES = join(import.meta.dirname, '../../../test/fixtures');
const { signal } = new AbortController();

let root: string;
let manifest: string;
beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'warden-kubeadm-'));
  mkdirSync(join(root, 'etc/kubernetes/manifests'), { recursive: true });
  manifest = join(root, 'etc/kubernetes/manifests/etcd.yaml');
});
afterEach(() => rmSync(root, { recursive: true }));

/** Returns the added and removed lines, in `diff` notation. */
function difference(before: string, after: string): string[] {
  const [left, right] = [before.split('\n'), after.split('\n')];
  return [
    ...left.filter((line) => !right.includes(line)).map((line) => `-${line}`),
    ...right.filter((line) => !left.includes(line)).map((line) => `+${line}`),
  ];
}

test('the log comes from the newest pod, even if an older pod was restarted more often, and not from another etcd', async () => {
  const podLogs = join(root, 'var/log/pods');
  const write = (pod: string, number: number, text: string, seconds: number): void => {
    const directory = join(podLogs, `kube-system_${pod}`, 'etcd');
    mkdirSync(directory, { recursive: true });
    writeFileSync(join(directory, `${number}.log`), text);
    utimesSync(join(directory, `${number}.log`), seconds, seconds);
  };
  write('etcd-cp1_old', 3, 'of the old member', 1000);
  write('etcd-cp1_new', 0, 'first start', 2000);
  write('etcd-cp1_new', 1, 'second start', 3000);
  write('etcd-events-cp1_new', 0, 'of the other etcd', 4000);
  const podNamed = (name: string): string => `metadata: { name: ${name}, namespace: kube-system }`;
  writeFileSync(join(root, 'etc/kubernetes/manifests/etcd-events.yaml'), podNamed('etcd-events'));
  expect(await readPodLog(podNamed('etcd'), root)).toEqual({ writtenMs: 3_000_000, lines: ['second start'] });
  expect(await readPodLog(podNamed('other'), root)).toBeUndefined();
});

test('a manifest that was recreated while its pod was stopped does not overwrite the original', async () => {
  writeFileSync(manifest, 'recreated');
  writeFileSync(heldPathOf(manifest), 'original');
  const service = staticPodService(manifest, root);
  expect(await service.findObstacle(signal)).toMatch(/^both .* exist/);
  await expect(service.stop(signal)).rejects.toThrow(/^both .* exist/);
  expect(readFileSync(heldPathOf(manifest), 'utf8')).toBe('original');
});

test.each(['etcd', 'kube-apiserver'])('the pod %s is not stopped beside a copy of its manifest', async (name) => {
  const path = join(root, `etc/kubernetes/manifests/${name}.yaml`);
  for (const each of [path, `${path}.bak`]) writeFileSync(each, `metadata: { name: ${name}, namespace: kube-system }`);
  expect(await findPodsObstacle([path], signal)).toContain(`also defined in ${path}.bak`);
  await expect(staticPodService(path, root).stop(signal)).rejects.toThrow(`${path}.bak`);
  expect(readdirSync(join(root, 'etc/kubernetes'))).toEqual(['manifests']);
});

test('a process differs from its manifest in a changed, a missing and an added flag, but not in a computed one', async () => {
  const launchOf = async (...flags: string[]) => {
    const env = [{ name: 'IP', valueFrom: { fieldRef: { fieldPath: 'status.podIP' } } }];
    return (await readPodLaunches(podOf(['etcd', '--data-dir=/var/lib/etcd', ...flags], '/srv', { env }), root))[0]!;
  };
  const defined = await launchOf('--name=a', '--quota-backend-bytes=1', '--listen-peer-urls=http://$(IP):2380');
  const listens = '--listen-peer-urls=http://10.0.0.1:2380';
  expect(differingFlagsOf(defined, await launchOf('--name', 'a', '--quota-backend-bytes=1', listens))).toEqual([]);
  expect(differingFlagsOf(defined, await launchOf('--name=b', '--force-new-cluster', listens))).toEqual([
    'name',
    'quota-backend-bytes',
    'force-new-cluster',
  ]);
});

test('the settings behind a shell are not edited', async () => {
  writeFileSync(manifest, 'spec:\n  containers:\n  - name: etcd\n    command:\n    - sh\n    - -c\n    - exec etcd --name=m1\n');
  await expect(tryEdits(staticPodService(manifest), [{ flag: 'name', value: 'm2' }], signal)).rejects.toMatchObject({ code: 'refused' });
});

interface Case {
  readonly file: string;
  readonly name: string;
  readonly initialCluster: string;
  readonly added: readonly string[];
}

const FIRST = ['+    - --initial-cluster-state=existing'];

describe.each<Case>([
  ...['v1.31.14', 'v1.37.2'].flatMap((version): Case[] => [
    { file: `kubeadm-${version}/etcd.yaml`, name: 'cp1', initialCluster: 'cp1=https://10.0.0.1:2380', added: FIRST },
    {
      file: `kubeadm-${version}/etcd-joined.yaml`,
      name: 'cp2',
      initialCluster: 'cp1=https://10.0.0.1:2380,cp2=https://10.0.0.2:2380',
      added: [],
    },
  ]),
  { file: 'kubeadm-v1.37.2/etcd-ipv6.yaml', name: 'cp1', initialCluster: 'cp1=https://[fd00::11]:2380', added: FIRST },
])('$file', ({ file, name, initialCluster, added }) => {
  test('is moved out of the directory, gains at most one line, and is moved back', async () => {
    const written = readFileSync(join(FIXTURES, file), 'utf8');
    copyFileSync(join(FIXTURES, file), manifest);
    const service = staticPodService(manifest, root);
    expect(await service.isStarted(signal)).toBe(true);
    await service.stop(signal);
    expect(readdirSync(join(root, 'etc/kubernetes/manifests'))).toEqual([]);
    const launch = await service.readLaunch(signal);
    expect(launch.name).toBe(name);
    await applyEdits(service, membershipChanges(launch.peerUrls, initialCluster, launch), () => Promise.resolve(), signal);
    await service.start(signal);
    expect(difference(written, readFileSync(manifest, 'utf8'))).toEqual(added);
    expect(readdirSync(join(root, 'etc/kubernetes'))).toEqual(['manifests']);
  });
});
