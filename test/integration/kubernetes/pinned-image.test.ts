// @programs helm
/** With the values that release 0.1.0 had, the chart must render only what the image of that release accepts. */
import { spawnSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { parse, parseAllDocuments } from 'yaml';
import type { loadConfig } from '../../../src/config/load/load.ts';
import { CHANGES_PATH, START_GUARD } from '../../../src/platform/sidecar/pod.ts';
import { program } from '../../../tools/programs.ts';
import { CHART, podTemplateOf, render, type Container, type Manifest } from '../../support/kubernetes/kube-chart.ts';
import { run } from '../../support/processes.ts';
import { checkOut, FIRST_RELEASE } from '../../support/releases.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

/** The Dockerfile of that release puts these binaries into the image. */
const BINARIES = ['/nodejs/bin/node', '/bin/busybox', '/bin/sh'];

const image = { tag: '0.1.0' };
const stores = { offsite: { type: 's3', bucket: 'etcd-backups' } };
const clusters = { main: { endpoints: ['https://10.0.0.1:2379'] } };
const secrets = { existingSecret: 'keys', etcdTls: { existingSecret: 'tls' } };
const daemon = {
  drill: { image: 'etcd:3.6' },
  clusterDefaults: { changes: { keep: '7d' } },
  monitoring: { serviceMonitor: { enabled: true }, prometheusRule: { enabled: true } },
};
const controlPlane = { certificates: '/srv/pki/etcd', encryptionConfig: '/etc/kubernetes/enc/enc.yaml' };

const INSTALLATIONS: readonly (readonly [string, object])[] = [
  ['cronjob', { ...secrets, config: { stores, clusters } }],
  ['deployment', { mode: 'deployment', config: { stores, clusters } }],
  [
    'deployment with everything',
    { mode: 'deployment', ...secrets, ...daemon, deployment: { changesClaim: 'log' }, config: { stores, clusters } },
  ],
  ['sidecar', { mode: 'sidecar', networkPolicy: { enabled: true, etcdFrom: [{ podSelector: {} }] }, config: { stores } }],
  ['sidecar with everything', { mode: 'sidecar', ...secrets, ...daemon, config: { stores } }],
  ['kubeadm', { mode: 'control-plane', config: { stores } }],
  ['kubeadm with everything', { mode: 'control-plane', existingSecret: 'keys', ...daemon, controlPlane, config: { stores } }],
  ['RKE2', { mode: 'control-plane', controlPlane: { platform: 'rke2' }, config: { stores } }],
  ['k3s with everything', { mode: 'control-plane', ...daemon, controlPlane: { ...controlPlane, platform: 'k3s' }, config: { stores } }],
];

const helm = (values: object, ...args: string[]): Promise<string> =>
  run(program('helm'), [...args, '--values=-'], { input: JSON.stringify(values) });

const manifestsOf = (text: string): Manifest[] =>
  parseAllDocuments(text).flatMap((document) => (document.toJSON() as Manifest | null) ?? []);

function containersOf(manifests: readonly Manifest[]): Container[] {
  const pods = manifests.flatMap((manifest) => podTemplateOf(manifest)?.spec ?? []);
  return pods.flatMap(({ initContainers = [], containers }) => [...initContainers, ...containers]);
}

function envOf({ env }: Container): Record<string, string> {
  return Object.fromEntries(((env ?? []) as { name: string; value?: string }[]).map(({ name, value = '' }) => [name, value]));
}

describe('release 0.1.0', () => {
  let old: string;
  let loadOldConfig: typeof loadConfig;
  const errors = new Map<string, unknown>();

  beforeAll(async () => {
    old = temporaryDirectory('release');
    await checkOut(FIRST_RELEASE, old);
    loadOldConfig = (createRequire(import.meta.url)(join(old, 'src/config/load.ts')) as { loadConfig: typeof loadConfig }).loadConfig;
  });

  afterAll(() => removeDirectory(old));

  /** Runs a command with paths that do not exist, so that it stops at the configuration, after it has parsed its arguments. */
  function errorOf(args: readonly string[]): unknown {
    const key = args.join(' ');
    if (!errors.has(key)) {
      const moved = args.map((arg) => arg.replace('=/', `=${old}/missing/`));
      const { stdout } = spawnSync(process.execPath, [join(old, 'bin/etcd-warden'), ...moved, '--json'], {
        env: { HOME: old },
        encoding: 'utf8',
      });
      errors.set(key, (JSON.parse(stdout) as { error: unknown }).error);
    }
    return errors.get(key);
  }

  test('tells an unknown flag from a missing configuration', () => {
    expect(errorOf(['run', '--config=/config.yaml', '--unknown'])).not.toHaveProperty('problems');
  });

  test.each(INSTALLATIONS)('accepts the configuration, commands, probes and paths of an upgrade: %s', async (_, values) => {
    const upgrade = ['--is-upgrade', '--kube-version=1.37.0'];
    const [text] = await Promise.all([
      helm({ ...values, image }, 'template', 'backups', CHART, ...upgrade),
      // This fails for a value that the old chart did not have.
      helm(values, 'template', 'backups', join(old, 'deploy/helm/etcd-warden'), ...upgrade),
    ]);
    const manifests = manifestsOf(text);
    const containers = containersOf(manifests).filter((container) => String(container['image']).startsWith('etcd-warden:'));
    for (const { image: name, command = BINARIES, livenessProbe, readinessProbe, startupProbe } of containers) {
      expect(name).toBe('etcd-warden:0.1.0');
      expect(BINARIES).toContain(command[0]);
      for (const probe of [livenessProbe, readinessProbe, startupProbe].filter((each) => each !== undefined))
        expect(probe).toMatchObject({ httpGet: { path: expect.stringMatching(/^\/(healthz|readyz)$/) } });
    }
    // Only the last container runs etcd-warden.
    expect(containers.slice(0, -1).filter(({ command }) => command?.[0] !== '/bin/busybox')).toEqual([]);
    const main = containers.at(-1)!;
    expect(errorOf(main.args!.slice(main.args!.indexOf('bin/etcd-warden') + 1))).toMatchObject({
      problems: [{ origin: { name: 'config' } }],
    });

    const yaml = manifests.find(({ kind }) => kind === 'ConfigMap')!.data!['config.yaml']!;
    const file = join(old, 'config.yaml');
    writeFileSync(file, yaml);
    const { config, warnings } = loadOldConfig({ flags: { config: file }, env: envOf(main), uses: [] });
    expect(warnings).toEqual([]);
    const paths = [...yaml.matchAll(/: (\/\S+)$/gm)].map(([, path]) => path!);
    if ('clusterDefaults' in values) paths.push(config.clusters['main']!.changes.folder ?? CHANGES_PATH);
    expect(paths.filter((path) => !main.volumeMounts.some(({ mountPath }) => `${path}/`.startsWith(`${mountPath}/`)))).toEqual([]);
  });

  test('has all metrics whose absence fires an alert', () => {
    const { groups } = parse(readFileSync(join(CHART, 'files/etcd-warden.rules.yaml'), 'utf8')) as {
      groups: { rules: { expr: string }[] }[];
    };
    const expressions = groups.flatMap(({ rules }) => rules.map(({ expr }) => expr)).join('\n');
    const required = [...expressions.matchAll(/absent(?:_over_time)?\((etcd_warden_\w+)/g)].map(([, name]) => name!);
    expect(required).toContain('etcd_warden_build_info');
    const oldRules = readFileSync(join(old, 'deploy/helm/etcd-warden/files/etcd-warden.rules.yaml'), 'utf8');
    expect(required.filter((name) => !oldRules.includes(name))).toEqual([]);
  });
});

describe('in sidecar mode', () => {
  const sidecar = { mode: 'sidecar', sidecar: { open: true }, config: { stores } };

  test.each(['0.1.0', 'v0.1.0-1@sha256:00'])(
    'etcd creates the cluster itself, because the image %s cannot prepare a volume',
    async (tag) => {
      const { manifests } = await render({ ...sidecar, image: { tag } });
      expect(containersOf(manifests).flatMap((container) => Object.keys(envOf(container)))).toEqual(['POD_NAME', 'NODE_NAME']);
    },
  );

  test.each([
    ['an upgrade with the image 0.1.0', '0.1.0', ['--is-upgrade']],
    ['an installation with another image', '10.1.0', []],
  ])('etcd does not start on an empty volume after %s', async (_, tag, flags) => {
    const [etcd] = containersOf(manifestsOf(await helm({ ...sidecar, image: { tag } }, 'template', 'backups', CHART, ...flags)));
    expect(envOf(etcd!)).toMatchObject(START_GUARD);
  });

  test('the notes for the image 0.1.0 have a command that exists there, and warn about empty volumes', async () => {
    const notes = await helm({ ...sidecar, image }, 'install', 'backups', CHART, '--dry-run=client');
    expect(notes).toContain('-c etcd-warden -- /nodejs/bin/node bin/etcd-warden status\n');
    expect(notes).toContain('WARNING: with the image 0.1.0');
  });
});
