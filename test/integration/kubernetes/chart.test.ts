// @programs etcd-3.6 helm helm-3 kube-apiserver prometheus prometheus-crds
/** Checks that a real API server accepts what the chart renders. */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { parse } from 'yaml';
import { loadConfig } from '../../../src/config/load/load.ts';
import { ERRORS } from '../../../src/errors.ts';
import { chartFiles } from '../../../tools/kubernetes/chart.ts';
import { manifestFiles } from '../../../tools/kubernetes/manifests.ts';
import { program, variants } from '../../../tools/programs.ts';
import { EVALUATION_INTERVAL } from '../../support/alert-cases.ts';
import { startCluster, type Cluster } from '../../support/etcd/cluster.ts';
import { startApiserver, type Apiserver } from '../../support/kubernetes/kube-apiserver.ts';
import {
  CHART,
  extractChart,
  podTemplateOf,
  RELEASE_2,
  render,
  type Manifest,
  type PodTemplate,
} from '../../support/kubernetes/kube-chart.ts';
import { LAST_RELEASE } from '../../support/releases.ts';
import { run } from '../../support/processes.ts';
import { runPromtool } from '../../support/promtool.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';
import { checkSecurityOfJobs } from '../restore/statefulset.ts';

const ROOT = join(import.meta.dirname, '../../..');
const stores = { offsite: { type: 's3', bucket: 'etcd-backups', endpoint: 'http://minio.storage:9000', retention: { keepWithin: '1y' } } };
const clusters = { main: { endpoints: ['https://10.0.0.1:2379'] } };
const relabeling = {
  relabelings: [{ targetLabel: 'site', replacement: 'a' }],
  metricRelabelings: [{ action: 'labeldrop', regex: 'node' }],
};
const monitoring = {
  serviceMonitor: { enabled: true, labels: { release: 'prometheus' }, ...relabeling },
  prometheusRule: { enabled: true },
};
const networkPolicy = { enabled: true, metricsFrom: [{ namespaceSelector: {} }], etcdFrom: [{ podSelector: {} }] };
const controlPlane = { encryptionConfig: '/etc/kubernetes/enc/enc.yaml' };
const drill = { image: 'registry.k8s.io/etcd:3.7.0-0' };
const backupsOff = { backup: { enabled: false } };
const everything = {
  env: [{ name: 'HTTPS_PROXY', value: 'http://proxy:3128' }, { name: 'PORT', value: 3128 }, { name: 'EMPTY' }],
  envFrom: [{ secretRef: { name: 'proxy' } }],
  monitoring,
  existingSecret: 'etcd-warden',
  etcdTls: { existingSecret: 'etcd-client-tls' },
  imagePullSecrets: [{ name: 'registry' }],
  priorityClassName: 'system-cluster-critical',
  affinity: { podAntiAffinity: {} },
  commonLabels: { 'cost-center': 20_270_103, 'app.kubernetes.io/component': 'backups' },
  podSecurityContext: { supplementalGroups: [2000] },
  podLabels: { team: 'storage' },
  podAnnotations: { note: 'backups' },
  serviceAccount: { annotations: { 'eks.amazonaws.com/role-arn': 'arn:aws:iam::123456789012:role/backups' } },
  volumes: [{ name: 'disk', persistentVolumeClaim: { claimName: 'backups' } }],
  volumeMounts: [{ name: 'disk', mountPath: '/backups' }],
  nodeSelector: { disk: 'ssd' },
  tolerations: [{ operator: 'Exists' }],
};

/** Sets of chart values, by purpose. */
const INSTALLATIONS: Readonly<Record<string, Readonly<Record<string, unknown>>>> = {
  ...Object.fromEntries(readdirSync(join(CHART, 'examples')).map((file) => [file, readExample(file)])),
  'cronjob with everything': {
    ...everything,
    networkPolicy,
    monitoring: { prometheusRule: { enabled: true } },
    config: {
      clusters: {
        ...clusters,
        'a-cluster-with-the-longest-possible-name': {
          endpoints: '10.0.0.9:2379',
          backup: { schedule: '5 1 * * *', timeZone: 'Europe/Berlin' },
          maintenance: { schedule: '*/10 * * * *' },
        },
      },
      stores,
    },
  },
  'deployment with everything': {
    ...everything,
    mode: 'Deployment',
    deployment: { changesClaim: 'changes' },
    drill,
    networkPolicy,
    config: { clusters, stores },
  },
  'sidecar with everything': { ...everything, mode: 'SideCar', drill, networkPolicy, config: { stores } },
  'control plane with everything': { ...everything, mode: 'controlPlane', controlPlane, drill, config: { stores } },
  'control plane for maintenance': { mode: 'control-plane', monitoring, clusterDefaults: backupsOff },
  RKE2: { mode: 'control-plane', controlPlane: { platform: 'RKE2' }, config: { stores } },
  k3s: {
    mode: 'control-plane',
    controlPlane: { platform: 'k3s', encryptionConfig: '/var/lib/rancher/k3s/server/cred/encryption-config.json' },
    config: { stores },
  },
};

let directory: string;

beforeAll(() => {
  directory = temporaryDirectory('chart');
});

afterAll(() => removeDirectory(directory));

/** Several tests use each installation, so it is rendered only once. */
const rendered = new Map<string, ReturnType<typeof render>>();
function renderOnce(name: string): ReturnType<typeof render> {
  if (!rendered.has(name)) rendered.set(name, render(INSTALLATIONS[name]!));
  return rendered.get(name)!;
}

function readExample(file: string): Record<string, unknown> {
  return parse(readFileSync(join(CHART, 'examples', file), 'utf8')) as Record<string, unknown>;
}

describe('the API server', () => {
  let cluster: Cluster;
  let server: Apiserver;
  let lastChart: string;

  beforeAll(async () => {
    cluster = await startCluster({ minor: '3.6' });
    server = await startApiserver({ etcd: cluster.endpoints });
    const definitions = await run(program('prometheus-crds'), ['servicemonitors', 'prometheusrules']);
    await server.kubectl(['create', '-f', '-'], { input: definitions });
    const namespaces = ['restricted', 'baseline', 'privileged'].map((level) => ({
      apiVersion: 'v1',
      kind: 'Namespace',
      metadata: { name: level, labels: { 'pod-security.kubernetes.io/enforce': level } },
    }));
    await apply({ apiVersion: 'v1', kind: 'List', items: namespaces });
    await server.kubectl(['create', 'namespace', 'backups']);
    lastChart = await extractChart(LAST_RELEASE, join(directory, 'last'));
    await server.kubectl(['wait', '--for=condition=Established', 'crd', '--all']);
  });

  afterAll(async () => {
    await server?.stop();
    await cluster?.stop();
  });

  async function apply(object: object, ...flags: string[]): Promise<string> {
    return server.kubectl(['apply', '--validate=strict', ...flags, '-f', '-'], { input: JSON.stringify(object) });
  }

  test('receives all objects from the command in docs/guides/kubernetes.md', async () => {
    const [command = ''] = /helm install (?:.*\\\n)*.*/.exec(readFileSync(join(ROOT, 'docs/guides/kubernetes.md'), 'utf8')) ?? [];
    const [, ...args] = command.replaceAll('\\\n', ' ').split(/\s+/);
    await run(program('helm'), [...args, '--create-namespace'], { cwd: ROOT, env: server.env });
    expect(await server.kubectl(['get', 'daemonset,configmap', '--namespace=etcd-warden', '--output=name'])).toContain(
      'daemonset.apps/etcd-warden\nconfigmap/etcd-warden',
    );
  });

  /** Each pair is the Helm version that installs and the one that upgrades. Every run tests one pair per mode. */
  const UPGRADES = [
    ['helm-3', 'helm'],
    ['helm', 'helm'],
    ['helm-3', 'helm-3'],
  ] as const;

  test.each([
    [
      'control-plane',
      'daemonset/backups-etcd-warden',
      { hostPath: { path: '/var/lib/etcd-warden-kubernetes', type: 'DirectoryOrCreate' } },
      0,
    ],
    ['sidecar', 'statefulset/etcd', undefined, 1],
    ['deployment', 'deployment/backups-etcd-warden', { persistentVolumeClaim: { claimName: 'recorded' } }, 2],
  ])(
    'upgrades a release of the last chart in place with its values, and keeps keepWithin and the volume of the change log: %s',
    async (mode, object, volume, usual) => {
      const given = `mode=${mode},sidecar.open=true,config.stores.offsite.type=s3,config.stores.offsite.bucket=b,config.clusters.main.endpoints={https://10.0.0.1:2379},config.clusters.main.changes.keep=7d,clusterDefaults.retention.keepMonthly=12`;
      const upgrade = async (before: 'helm' | 'helm-3', after: 'helm' | 'helm-3'): Promise<void> => {
        const namespace = `--namespace=${mode}-${before}-${after}`;
        const read = async (): Promise<Manifest> =>
          JSON.parse(await server.kubectl(['get', object, namespace, '--output=json'])) as Manifest;
        const install = ['install', 'backups', lastChart, '--create-namespace', '--set', given];
        await run(program(before), [...install, namespace], { env: server.env });
        const { uid } = (await read()).metadata;
        const set = 'deployment.changesClaim=recorded,drill.image=etcd:3.6';
        await run(program(after), ['upgrade', 'backups', CHART, '--reuse-values', '--set', set, namespace], { env: server.env });
        const upgraded = await read();
        expect(upgraded.metadata.uid).toBe(uid);
        expect(await server.kubectl(['get', 'configmap/backups-etcd-warden', namespace, '--output=yaml'])).toContain('keepWithin: 2d');
        const { containers, volumes } = podTemplateOf(upgraded)!.spec;
        const mount = containers.at(-1)!.volumeMounts.find(({ mountPath }) => mountPath === '/var/lib/etcd-warden-changes')!;
        if (volume === undefined) expect(mount).toMatchObject({ name: 'data', subPath: 'etcd-warden-changes' });
        else expect(volumes.find(({ name }) => name === mount.name)).toEqual({ name: 'changes', ...volume });
      };
      await Promise.all(variants([UPGRADES[usual]!], UPGRADES.toSpliced(usual, 1)).map(([before, after]) => upgrade(before, after)));
    },
  );

  test.each(variants<'helm' | 'helm-3'>(['helm'], ['helm-3']))(
    'with %s, the upgrade steps of 3.0.0 work for a release that has image.hasRunOnce and no retention rule',
    async (helm) => {
      const call = (...args: string[]) => run(program(helm), [...args, `--namespace=steps-${helm}`], { env: server.env });
      const given = 'mode=control-plane,config.stores.offsite.type=s3,config.stores.offsite.bucket=b,image.hasRunOnce=true';
      const oldChart = await extractChart(RELEASE_2, join(directory, `old-${helm}`));
      await call('install', 'backups', oldChart, '--create-namespace', '--set', given);
      const upgrade = (...flags: string[]) => call('upgrade', 'backups', CHART, '--reset-then-reuse-values', ...flags);
      await expect(upgrade()).rejects.toThrow('hasRunOnce');
      await expect(upgrade('--set=image.hasRunOnce=null')).rejects.toThrow('--set clusterDefaults.retention.keepMonthly=12');
      await upgrade('--set=image.hasRunOnce=null', '--set=clusterDefaults.retention.keepMonthly=12');
      expect(await upgrade()).toContain('REVISION: 3');
    },
  );

  describe.each(Object.keys(INSTALLATIONS))('%s', (name) => {
    let manifests: Manifest[];
    let pods: { kind: string; template: PodTemplate }[];

    beforeAll(async () => {
      ({ manifests } = await renderOnce(name));
      pods = manifests.flatMap((manifest) => {
        const template = podTemplateOf(manifest);
        return template === undefined ? [] : [{ kind: manifest.kind, template }];
      });
    });

    test('is accepted by the API server', async () => {
      const output = await apply({ apiVersion: 'v1', kind: 'List', items: manifests }, '--dry-run=server');
      expect(output.match(/created \(server dry run\)/g)).toHaveLength(manifests.length);
    });

    test('runs under the strictest pod security that its volumes allow', async () => {
      expect(pods.length).toBeGreaterThan(0);
      for (const { kind, template } of pods) {
        const pod = { apiVersion: 'v1', kind: 'Pod', ...template, metadata: { ...template.metadata, name: 'tried' } };
        const restricted = apply(pod, '--dry-run=server', '--namespace=restricted');
        if (kind === 'DaemonSet' || name === 'cronjob-kubeadm.yaml') {
          await expect(restricted).rejects.toThrow(/violates PodSecurity "restricted:latest": host namespaces.*hostPath/);
          await apply(pod, '--dry-run=server', '--namespace=privileged');
        } else await restricted;
      }
    });
  });

  test('admits the pods of all examples, and those with drills, under a ResourceQuota on limits', async () => {
    await server.kubectl(['create', 'namespace', 'quota']);
    await server.kubectl(['create', 'quota', 'compute', '--namespace=quota', '--hard=limits.cpu=4']);
    // No controller runs here that would fill the status in.
    const status = JSON.stringify({ status: { hard: { 'limits.cpu': '4' }, used: { 'limits.cpu': '0' } } });
    await server.kubectl(['patch', 'quota', 'compute', '--namespace=quota', '--subresource=status', '--patch', status]);
    const admit = async (...names: readonly string[]): Promise<string> => {
      const manifests = (await Promise.all(names.map(renderOnce))).flatMap((each) => each.manifests);
      const templates = manifests.flatMap((manifest) => podTemplateOf(manifest) ?? []);
      const items = templates.map(({ spec }, index) => ({ apiVersion: 'v1', kind: 'Pod', metadata: { name: `tried-${index}` }, spec }));
      return apply({ apiVersion: 'v1', kind: 'List', items }, '--dry-run=server', '--namespace=quota');
    };
    await expect(admit('sidecar with everything')).rejects.toThrow('must specify limits.cpu');
    await admit(...readdirSync(join(CHART, 'examples')), 'deployment with everything');
  });

  checkSecurityOfJobs(() => server);
});

describe('the chart', () => {
  test('passes helm lint', async () => {
    expect(await run(program('helm'), ['lint', '--strict', CHART])).toContain('0 chart(s) failed');
  });

  test('has up-to-date documentation, schema, alerts and plain manifests', () => {
    for (const [path, text] of Object.entries({ ...chartFiles(), ...manifestFiles(program('helm')) }))
      expect(readFileSync(join(ROOT, path), 'utf8'), `\`npm run generate\` writes ${path}`).toBe(text);
  });

  test('installs the release that it belongs to', () => {
    const { version } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8')) as { version: string };
    expect(parse(readFileSync(join(CHART, 'Chart.yaml'), 'utf8'))).toMatchObject({ version, appVersion: version });
  });

  test.each(Object.keys(INSTALLATIONS))('gives etcd-warden a configuration without errors: %s', async (name) => {
    const { manifests } = await renderOnce(name);
    const text = manifests.find(({ kind }) => kind === 'ConfigMap')!.data!['config.yaml']!;
    const file = join(directory, 'config.yaml');
    writeFileSync(file, text);
    const { config, warnings } = loadConfig({ flags: { config: file }, env: {}, uses: [] });
    expect(warnings).toEqual([]);
    expect(Object.keys(config.stores)).toEqual(name.includes('maintenance') ? [] : ['offsite']);
  });

  test.each([
    ['an unknown value', { imagee: 'x' }, "additional properties 'imagee' not allowed"],
    [
      'an unknown option',
      { config: { stores, clusters: { main: { endpoint: 'x' } } } },
      "'/config/clusters/main': additional properties 'endpoint' not allowed",
    ],
    [
      'an unknown mode',
      { mode: 'daemonset', config: { stores } },
      'mode "daemonset" is unknown: use cronjob, deployment, sidecar or control-plane',
    ],
    [
      'a platform as mode',
      { mode: 'kubeadm', config: { stores } },
      'mode "kubeadm" is unknown: set mode=control-plane and controlPlane.platform=kubeadm',
    ],
    [
      'an unknown platform',
      { mode: 'control-plane', controlPlane: { platform: 'openshift' }, config: { stores } },
      'controlPlane.platform "openshift" is unknown: use kubeadm, rke2 or k3s',
    ],
    ['drills without a daemon', { drill, config: { stores, clusters } }, 'drill.image needs a daemon'],
    [
      'control-plane files without encryption',
      { mode: 'control-plane', controlPlane: { backupFiles: true }, config: { stores } },
      'so it needs encryption',
    ],
    ['control-plane files in a Job', { controlPlane: { backupFiles: true }, config: { stores, clusters } }, 'needs mode=control-plane'],
    ['no store', { config: { clusters } }, 'config.stores is empty: set a store'],
    [
      'no store for one cluster with backups',
      { clusterDefaults: backupsOff, config: { clusters: { ...clusters, other: { ...clusters.main, backup: { enabled: true } } } } },
      'config.stores is empty',
    ],
    [
      'a CronJob without work',
      { clusterDefaults: { ...backupsOff, maintenance: { enabled: false } }, config: { clusters } },
      'config.clusters.main has neither backups nor maintenance enabled',
    ],
    [
      'the defaults of a configuration file in `config`',
      { config: { stores, clusters, clusterDefaults: {} } },
      'at the top level of the values',
    ],
    ['no cluster', { config: { stores } }, 'config.clusters is empty: set the etcd endpoints'],
    ['no endpoints', { config: { stores, clusters: { main: { member: 'follower' } } } }, 'config.clusters.main.endpoints is empty'],
    [
      'a schedule that a CronJob cannot express',
      { config: { stores, clusters: { main: { ...clusters.main, backup: { schedule: 'off' } } } } },
      'config.clusters.main.backup.schedule is "off"',
    ],
    [
      'an unquoted `off` as the schedule of a CronJob',
      { clusterDefaults: { backup: { schedule: false } }, config: { stores, clusters } },
      'a CronJob needs five fields',
    ],
    ['metrics for a Job', { monitoring, config: { stores, clusters } }, 'monitoring.serviceMonitor needs a daemon'],
    [
      'a network policy with the host network',
      { mode: 'control-plane', networkPolicy, config: { stores } },
      'networkPolicy.enabled has no effect in control-plane mode',
    ],
    [
      'probes without an address',
      { mode: 'deployment', config: { stores, clusters, http: { listen: 'off' } } },
      'config.http.listen is "off"',
    ],
  ])('explains why it refuses %s', async (_, values, message) => {
    await expect(render(values)).rejects.toThrow(message);
  });

  test('gives the same manifests with Helm 3', async () => {
    for (const [name, values] of Object.entries(INSTALLATIONS)) {
      const [three, four] = await Promise.all([render(values, 'etcd-warden', 'helm-3'), renderOnce(name)]);
      expect(three.manifests, name).toEqual(four.manifests);
    }
  });

  test.each(['cronjob', 'deployment', 'sidecar', 'control-plane'])(
    'passes extra environment variables to etcd-warden in %s mode',
    async (mode) => {
      const { env, envFrom } = everything;
      const credentials = { name: 'CREDENTIALS_DIRECTORY', value: '/own' };
      const { manifests } = await render({
        mode,
        sidecar: { open: true },
        env: [...env, credentials],
        envFrom,
        existingSecret: 'keys',
        config: { stores, clusters },
      });
      const { containers } = manifests.flatMap((manifest) => podTemplateOf(manifest) ?? [])[0]!.spec;
      // Each value must be a string, and no environment variable may appear twice.
      const container = containers.at(-1) as { env?: { name: string }[] };
      const extra = container.env?.filter(({ name }) => !name.startsWith('SIDECAR_') && name !== 'NODE_NAME');
      expect({ ...container, env: extra }).toMatchObject({ env: [env[0], { name: 'PORT', value: '3128' }, env[2], credentials], envFrom });
    },
  );

  test('enables drills with one value, unless a cluster disables them', async () => {
    const all = { on: clusters.main, off: { ...clusters.main, drill: { schedule: 'off' } } };
    const { manifests } = await render({ mode: 'deployment', drill, config: { stores, clusters: all } });
    const { clusters: made } = parse(manifests.find(({ kind }) => kind === 'ConfigMap')!.data!['config.yaml']!) as {
      clusters: Record<string, { drill: object }>;
    };
    expect(made['on']!.drill).toEqual({ etcd: '/drill/etcd', folder: '/scratch' });
    expect(made['off']!.drill).toMatchObject({ schedule: 'off' });
  });

  test('mounts no node directory that contains a CA key', async () => {
    for (const platform of ['kubeadm', 'rke2', 'k3s']) {
      const { manifests } = await render({ mode: 'control-plane', controlPlane: { platform }, config: { stores } });
      const { volumes } = manifests.flatMap((manifest) => podTemplateOf(manifest) ?? [])[0]!.spec;
      const ofNode = volumes.flatMap(({ hostPath }) => hostPath ?? []);
      expect(ofNode.filter(({ type }) => type === 'File')).toHaveLength(3);
      const dataDir = platform === 'kubeadm' ? '/var/lib/etcd' : `/var/lib/rancher/${platform}/server/db/etcd`;
      expect(ofNode.filter(({ type }) => type !== 'File').map(({ path }) => path)).toEqual(['/var/lib/etcd-warden-kubernetes', dataDir]);
    }
  });

  test.each([
    [{ encryptionConfig: '/etc/kubernetes/enc/a.yaml' }, ['/etc/kubernetes'], ['kubeadm', '/etc/kubernetes/enc/a.yaml', '/extra']],
    [{ certificates: '/srv/pki/etcd/' }, ['/etc/kubernetes', '/srv/pki'], ['kubeadm', '/srv/pki', '/extra']],
    [{ platform: 'rke2', certificates: '/data/server/tls/etcd' }, ['/etc/rancher/rke2', '/data/server'], ['rke2', '/extra']],
  ])('mounts and stores the control-plane files with one value: %j', async (given, paths, files) => {
    const clusterDefaults = { encryption: { recipients: ['age1example'] }, backup: { files: ['/extra'] } };
    const { manifests } = await render({
      mode: 'control-plane',
      controlPlane: { ...given, backupFiles: true, dataDir: 'none' },
      clusterDefaults,
      config: { stores },
    });
    const { volumes, containers } = manifests.flatMap((manifest) => podTemplateOf(manifest) ?? [])[0]!.spec;
    const ofNode = volumes.filter(({ name, hostPath }) => hostPath !== undefined && name !== 'changes');
    expect(ofNode.map(({ hostPath }) => hostPath!.path)).toEqual(paths);
    for (const { name } of ofNode) expect(containers[0]!.volumeMounts).toContainEqual(expect.objectContaining({ name, readOnly: true }));
    expect(parse(manifests.find(({ kind }) => kind === 'ConfigMap')!.data!['config.yaml']!)).toHaveProperty(
      'clusters.main.backup.files',
      files,
    );
  });

  test('rejects a secret in its values without printing it', async () => {
    const refused = render({ config: { clusters, stores: { offsite: { ...stores.offsite, secretAccessKey: 'hunter2' } } } });
    await expect(refused).rejects.toThrow(/^(?!.*hunter2).*secretAccessKey': value must be 'a reference such as credential:KEY/s);
  });
});

test('a Job is retried only after failures that a retry can fix', async () => {
  const { manifests } = await renderOnce('cronjob.yaml');
  const job = manifests.find(({ kind }) => kind === 'CronJob')!.spec!['jobTemplate'];
  const final = ['usage', 'config-invalid', 'key-missing', 'verification-failed', 'refused'] as const;
  const values = [...new Set(final.map((code) => ERRORS[code].exit))];
  expect(job).toHaveProperty('spec.podFailurePolicy.rules.1', {
    action: 'FailJob',
    onExitCodes: { containerName: 'backup', operator: 'In', values },
  });
  const afterBackup = ['maintenance-failed', 'reverification-failed', 'copies-missing', 'retention-failed'] as const;
  expect(job).toHaveProperty('spec.podFailurePolicy.rules.2', {
    action: 'FailJob',
    onExitCodes: { containerName: 'backup', operator: 'In', values: afterBackup.map((code) => ERRORS[code].exit) },
  });
  for (const code of ['partial', 'locked', 'unreachable', 'store-unavailable', 'interrupted'] as const)
    expect(values).not.toContain(ERRORS[code].exit);
});

test('as a sidecar, no probe, missing Secret or full volume of etcd-warden can make the pod unready', async () => {
  const { manifests } = await renderOnce('sidecar.yaml');
  const { containers, volumes } = manifests.flatMap((manifest) => podTemplateOf(manifest) ?? [])[0]!.spec;
  const warden = containers.find(({ name }) => name === 'etcd-warden');
  for (const probe of ['readinessProbe', 'livenessProbe', 'startupProbe']) expect(warden).not.toHaveProperty(probe);
  expect(volumes).toEqual([
    { name: 'config', configMap: expect.objectContaining({ optional: true }) },
    { name: 'secrets', secret: expect.objectContaining({ optional: true }) },
    { name: 'state', emptyDir: {} },
    { name: 'tmp', emptyDir: {} },
    { name: 'data', persistentVolumeClaim: expect.anything() },
  ]);
});

/** Runs one case against rules.yaml. All cases together can outlast the deadline of a process on a busy host. */
function testRules(testCase: object): Promise<string> {
  const file = join(directory, 'test.yaml');
  writeFileSync(file, JSON.stringify({ rule_files: ['rules.yaml'], evaluation_interval: EVALUATION_INTERVAL, tests: [testCase] }));
  return runPromtool(['test', 'rules', file]);
}

// `npm run test:all` evaluates five times as often, and on two releases.
test('the Job alerts fire when backups fail, do not start, are suspended or are deleted, also on OpenShift, and only warn about the other parts', async () => {
  const { manifests } = await render({ config: { clusters, stores }, monitoring: { prometheusRule: { enabled: true } } });
  writeFileSync(join(directory, 'rules.yaml'), JSON.stringify(manifests.find(({ kind }) => kind === 'PrometheusRule')!.spec));
  const labels = '{namespace="backups",cronjob="etcd-warden"}';
  // Values are in seconds, with one sample per minute. The Job starts every hour.
  const series = (started: string, succeeded: string, next: string, suspended = '0x400', created = '60x400'): object[] => [
    { series: `kube_cronjob_status_last_schedule_time${labels}`, values: started },
    { series: `kube_cronjob_status_last_successful_time${labels}`, values: succeeded },
    { series: `kube_cronjob_created${labels}`, values: created },
    { series: `kube_cronjob_spec_suspend${labels}`, values: suspended },
    { series: `kube_cronjob_next_schedule_time${labels}`, values: next },
  ];
  const hourly = [1, 2, 3, 4, 5, 6].map((hour) => `${hour * 3600}x59`).join(' ');
  const later = [2, 3, 4, 5, 6, 7].map((hour) => `${hour * 3600}x59`).join(' ');
  const [failing, waiting, suspended, old, gone] = ['Fails', 'NotStarted', 'Suspended', 'BackupTooOld', 'Gone'].map(
    (name) => `EtcdWardenJob${name}`,
  ) as [string, string, string, string, string];
  const partial = 'EtcdWardenJobPartFails';
  const onOpenShift = (succeeded: string): object[] => series(hourly, succeeded, later, '0x400', '_x400');
  const failedJobs = (reason: string, hours = [1, 2, 3, 4, 5, 6], hasEnded = 1): object[] =>
    hours.flatMap((hour) => {
      const job = `namespace="backups",job_name="etcd-warden-${hour * 60}"`;
      const since = `_x${hour * 60 - 58}`;
      return [
        { series: `kube_job_status_start_time{${job}}`, values: `${since} ${hour * 3600}x180` },
        { series: `kube_job_failed{${job},condition="true"}`, values: `${since} ${hasEnded}x180` },
        { series: `kube_job_status_failed{${job}${reason && `,reason="${reason}"`}}`, values: `${since} 1x180` },
      ];
    });
  const cases = [
    { input: onOpenShift(hourly), firing: [] },
    { input: onOpenShift('_x400'), firing: [failing] },
    { input: [...onOpenShift('_x400'), ...failedJobs('')], firing: [partial] },
    { input: [...onOpenShift('60x400'), ...failedJobs('')], firing: [partial] },
    { input: [...onOpenShift(hourly), ...failedJobs('', [4])], firing: [] },
    { input: [...onOpenShift('60x400'), ...failedJobs('BackoffLimitExceeded')], firing: [failing, old] },
    { input: [...onOpenShift('60x400'), ...failedJobs('', undefined, 0)], firing: [failing, old] },
    { input: series(hourly, hourly.replaceAll('00x', '60x'), later), firing: [] },
    { input: series(hourly, '3700x400', later), firing: [failing, old] },
    { input: series(hourly, '_x400', later), firing: [failing, old] },
    { input: series('3600x400', '3700x400', '7200x400'), firing: [waiting, old] },
    { input: series('3600x400', '3700x400', '7200x59', '0x59 1x340'), firing: [suspended] },
    { input: series('3600x1900', '3700x1900', '7200x59', '1x1900', '60x1900'), at: '29h', firing: [suspended, old] },
    { input: series('3600x59', '3700x59', '7200x59', '0x59', '60x59'), firing: [gone] },
  ];
  const tests = cases.map(({ input, firing, at = '5h50m' }) => ({
    interval: '1m',
    input_series: input,
    promql_expr_test: [failing, partial, waiting, suspended, old, gone].map((alert) => ({
      expr: `count(ALERTS{alertname="${alert}",alertstate="firing"})`,
      eval_time: at,
      exp_samples: firing.includes(alert) ? [{ labels: '{}', value: 1 }] : [],
    })),
  }));
  for (const each of tests) expect(await testRules(each)).toContain('SUCCESS');
}, 600_000);

test('with the Job alerts, only a run whose backup succeeded fails by the pod failure policy', async () => {
  const { text } = await render({ config: { clusters, stores }, monitoring: { prometheusRule: { enabled: true } } });
  expect(text.match(/onExitCodes.*/g)).toEqual([expect.stringContaining('[16, 17, 18, 19]')]);
});

test('a cluster without backups gets a maintenance CronJob, and only the alerts about that', async () => {
  const edge = { ...clusters.main, ...backupsOff, maintenance: { schedule: '5 * * * *' } };
  const { manifests } = await render({
    clusterDefaults: { backup: { enabled: true } },
    config: { clusters: { ...clusters, edge }, stores },
    monitoring: { prometheusRule: { enabled: true } },
  });
  const jobs = manifests.filter(({ kind }) => kind === 'CronJob');
  expect(jobs.map((job) => [job.metadata.name, job.spec!['schedule'], podTemplateOf(job)!.spec.containers[0]!.name])).toEqual([
    ['etcd-warden-edge', '5 * * * *', 'maintenance'],
    ['etcd-warden-main', '0 * * * *', 'backup'],
  ]);
  writeFileSync(join(directory, 'rules.yaml'), JSON.stringify(manifests.find(({ kind }) => kind === 'PrometheusRule')!.spec));
  const series = (values: Readonly<Record<string, string>>): object[] =>
    Object.entries(values).map(([name, each]) => ({
      series: `kube_cronjob_${name}{namespace="backups",cronjob="etcd-warden-edge"}`,
      values: each,
    }));
  const healthy = {
    spec_suspend: '0x400',
    status_last_schedule_time: '0+60x400',
    status_last_successful_time: '5+60x400',
    next_schedule_time: '60+60x400',
  };
  const cases = [
    [healthy, []],
    [{ ...healthy, status_last_successful_time: '_x400' }, ['Fails']],
    [{ ...healthy, status_last_successful_time: '5x400' }, ['Fails']],
    [{ ...healthy, next_schedule_time: '60x400' }, ['NotRunning']],
    [{ ...healthy, spec_suspend: '1x400' }, ['NotRunning']],
    [{}, ['NotRunning']],
  ] as const;
  const tests = cases.map(([values, firing]) => ({
    interval: '1m',
    input_series: series(values),
    promql_expr_test: [
      {
        expr: 'count by (alertname) (ALERTS{cronjob="etcd-warden-edge",alertstate="firing"})',
        eval_time: '5h50m',
        exp_samples: firing.map((name) => ({ labels: `{alertname="EtcdWardenMaintenanceJob${name}"}`, value: 1 })),
      },
    ],
  }));
  for (const each of tests) expect(await testRules(each)).toContain('SUCCESS');
});
