import { execFileSync } from 'node:child_process';
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { clusterConfig } from '../../../test/support/daemon-fakes.ts';
import { memberView, clusterViewOf } from '../../../test/support/etcd/membership.ts';
import type { JobContext } from '../../context.ts';
import type { NewSetting } from '../../platform/settings.ts';
import { type MemberHost, PLATFORM_TABLE } from '../../platform/platform-table.ts';
import { detectHostSetup } from './host-setup.ts';

const QUOTA = { flag: 'quota-backend-bytes', value: '4294967296' };
const COMPACTION = { flag: 'auto-compaction-retention', value: '1h' };

let root: string;
beforeEach(async () => {
  root = await mkdtemp(join(tmpdir(), 'warden-rolling-'));
});
afterEach(() => rm(root, { recursive: true, force: true }));

async function file(path: string, content: string): Promise<void> {
  await mkdir(dirname(join(root, path)), { recursive: true });
  await writeFile(join(root, path), content);
}

const text = (path: string): Promise<string> => readFile(join(root, path), 'utf8');

/** The member is at 127.0.0.1, so that the platform of this host is detected. */
function detectHost(platform: 'auto' | 'k3s' | 'systemd' | 'kubeadm' = 'auto', peerUrls = ['http://127.0.0.1:2380']): Promise<MemberHost> {
  const cluster = clusterConfig();
  return detectHostSetup(
    {
      cluster: { ...cluster, restore: { ...cluster.restore, platform } },
      view: clusterViewOf([memberView(1n, { peerUrls })]),
      context: { signal: new AbortController().signal } as JobContext,
    },
    root,
  );
}

const changeCommands = (at: MemberHost, settings: readonly NewSetting[]): readonly string[] =>
  PLATFORM_TABLE[at.platform].change?.(settings, at) ?? [];

/**
 * Runs the commands that change files, under the test's root directory.
 * @returns the remaining commands
 */
function applyEdits(commands: readonly string[]): string[] {
  const edits = /^(sed|echo|printf|mkdir|test|mv) /;
  const script = commands.filter((line) => edits.test(line)).map((line) => line.replaceAll(/(?<= )\/(?=etc|lib)/g, `${root}/`));
  execFileSync('sh', ['-ec', script.join('\n')]);
  return commands.filter((line) => !edits.test(line));
}

test.each([
  [{ platform: 'systemd', unit: 'etcd' }, ''],
  [{ platform: 'systemd', unit: 'etcd-events' }, ' --unit etcd-events'],
  [{ platform: 'kubeadm' }, ''],
  [{ platform: 'kubeadm', unit: 'events' }, ' --static-pod /etc/kubernetes/manifests/events.yaml'],
] as const)('on %j, one command changes the settings and restarts etcd', (host, flags) => {
  expect(changeCommands(host, [QUOTA, COMPACTION])).toEqual([
    `etcd-warden member restart${flags} --set quota-backend-bytes=4294967296 --set auto-compaction-retention=1h`,
  ]);
});

test.each([
  ['rke2', 'rke2-server'],
  ['k3s', 'k3s'],
] as const)('%s gets an etcd argument in addition to those in its configuration', async (platform, unit) => {
  await file(`etc/rancher/${platform}/config.yaml`, 'token: x\n');
  const rest = applyEdits(changeCommands(await detectHost(), [QUOTA]));
  expect(rest[0]).toBe(`timeout 15m systemctl restart ${unit}`);
  expect(await text(`etc/rancher/${platform}/config.yaml.d/zz-etcd-quota-backend-bytes.yaml`)).toBe(
    'etcd-arg+:\n- quota-backend-bytes=4294967296\n',
  );
});

test('members whose peer URLs name pods run in a StatefulSet, which Kubernetes rolls out automatically', async () => {
  const at = await detectHost('auto', ['http://etcd-0.etcd-headless.prod.svc.cluster.local:2380']);
  expect(at).toEqual({ platform: 'statefulset', unit: 'prod/etcd' });
  expect(PLATFORM_TABLE.statefulset.changeAll?.([[QUOTA]], at)).toMatchObject([
    { commands: ['kubectl -n prod edit statefulset etcd', 'kubectl -n prod rollout status statefulset etcd --timeout=30m'] },
  ]);
});

test('the platform of a host without a member is ignored, unless the platform is configured', async () => {
  await file('etc/rancher/rke2/config.yaml', '');
  expect(await detectHost()).toEqual({ platform: 'rke2', unit: 'rke2-server' });
  expect(await detectHost('auto', ['http://192.0.2.7:2380'])).toEqual({ platform: 'plain' });
  expect(await detectHost('k3s', ['http://192.0.2.7:2380'])).toEqual({ platform: 'k3s' });
});
