// @programs helm
/** Each value that a user sets has an effect, or the chart says that it has none. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { valuesOf } from '../../../tools/kubernetes/chart.ts';
import { CHART, type Manifest, podTemplateOf } from '../../support/kubernetes/kube-chart.ts';
import { install, MAIN, ofKind, readNotes, type Values } from './chart-settings.ts';

function jobsOf(manifests: readonly Manifest[]): string[] {
  return manifests
    .filter(({ kind }) => kind === 'CronJob')
    .map((job) => {
      const args = podTemplateOf(job)!.spec.containers[0]!.args!.filter((arg) => !arg.includes('='));
      return `${job.metadata.name}, ${String(job.spec!['schedule'])}, ${args.join(' ')}`;
    });
}

test.each([
  [{}, '0 * * * *'],
  [{ 'clusterDefaults.backup.schedule': '5 1 * * *' }, '5 1 * * *'],
  [{ 'cronjob.suspend': true }, undefined],
  [{ [`${MAIN}.backup.enabled`]: false }, undefined],
])('a Job knows the schedule on which it takes backups, for the report: %j', async (settings, schedule) => {
  const { config, unused } = await install(settings);
  if (schedule === undefined) expect(config).not.toHaveProperty('clusters.main.backup.schedule');
  else expect(config).toHaveProperty('clusters.main.backup.schedule', schedule);
  expect(unused).toEqual([]);
});

describe('maintenance in cronjob mode', () => {
  const HOURLY = 'etcd-warden, 0 * * * *, run --once';

  test.each([
    {},
    { [`${MAIN}.maintenance.quota`]: '8GiB' },
    { [`${MAIN}.maintenance.schedule`]: 'Off' },
    { 'clusterDefaults.maintenance': { enabled: true, schedule: '5 * * * *' }, [`${MAIN}.maintenance.enabled`]: false },
  ])('stays off in a release that has not asked for it: %j', async (settings) => {
    const { manifests, config } = await install(settings);
    expect(jobsOf(manifests)).toEqual([HOURLY]);
    expect(config).toHaveProperty('clusters.main.maintenance.enabled', false);
  });

  test('is turned on by the flag in the notes', async () => {
    const [, path = ''] = /--set (\S+)=true/.exec(await readNotes({})) ?? [];
    const { manifests, config } = await install({ [path]: true });
    expect(jobsOf(manifests)).toEqual([HOURLY]);
    expect(config).toHaveProperty('clusters.main.maintenance.enabled', true);
    expect(await readNotes({ [path]: true })).not.toContain('is off');
  });

  test.each([
    ['*/5 * * * *', [HOURLY, 'etcd-warden-maintenance, */5 * * * *, maintain']],
    ['0 * * * *', [HOURLY]],
  ])('runs on the schedule %s', async (schedule, jobs) => {
    const { manifests, config, unused } = await install({ 'clusterDefaults.maintenance.schedule': schedule });
    expect(jobsOf(manifests)).toEqual(jobs);
    expect(config).toHaveProperty('clusters.main.maintenance', { schedule });
    expect(unused).toEqual([]);
  });

  test('without backups, keeps the command and its exit codes, unless notifications are configured', async () => {
    const backupsOff = { [`${MAIN}.backup.enabled`]: false };
    expect(jobsOf((await install(backupsOff)).manifests)).toEqual(['etcd-warden, */10 * * * *, maintain']);
    expect(await readNotes(backupsOff)).toContain('config.notify.repeat=1d');
    const notifying = await install({ ...backupsOff, 'config.notify.repeat': '1d' });
    expect(jobsOf(notifying.manifests)).toEqual(['etcd-warden, */10 * * * *, run --once']);
  });

  test('does not take the name of the CronJob of another cluster', async () => {
    const { manifests } = await install({ [`${MAIN}.maintenance.schedule`]: '5 * * * *', [`${MAIN}-maintenance.endpoints`]: 'a:1' });
    expect(new Set(jobsOf(manifests).map((job) => job.split(',')[0])).size).toBe(3);
  });

  test.each(['latest', '3f2a9c1', '10.0.0'])('runs with the pinned image %s', async (tag) => {
    const { manifests, unused } = await install({ 'image.tag': tag, [`${MAIN}.maintenance.enabled`]: true });
    expect([jobsOf(manifests), unused]).toEqual([[HOURLY], []]);
  });
});

describe('values without an effect', () => {
  const SPECIAL_VALUES: Values = {
    'controlPlane.platform': 'k3s',
    'image.digest': `sha256:${'0'.repeat(64)}`,
    'controlPlane.encryptionConfig': '/srv/keys/enc.yaml',
  };
  const chartValues = valuesOf(readFileSync(join(CHART, 'values.yaml'), 'utf8')).filter(
    ({ path }) => !['mode', 'config', 'clusterDefaults'].includes(path),
  );

  function otherValue(usual: unknown): unknown {
    if (typeof usual === 'boolean') return !usual;
    if (typeof usual === 'number') return usual + 2;
    if (typeof usual === 'string') return 'other';
    return Array.isArray(usual) ? [{ name: 'other' }] : { other: 'other' };
  }

  test.each(['cronjob', 'deployment', 'sidecar', 'control-plane'])(
    'in %s mode, every chart value changes the manifests, is reported, or is refused',
    async (mode) => {
      const base = { mode, 'image.tag': 'pinned', ...(mode === 'sidecar' && { 'etcdTls.existingSecret': 'tls' }) };
      const usual = await install(base);
      expect(usual.unused).toEqual([]);
      for (const { path, default: value } of chartValues) {
        const changed = await install({ ...base, [path]: SPECIAL_VALUES[path] ?? otherValue(value) }).catch(String);
        if (typeof changed === 'string') expect(changed).toContain(`: ${path.replace(/\.enabled$/, '')}`);
        else if (changed.unused.length > 0) expect(changed.unused).toEqual([expect.stringContaining(path)]);
        else expect(changed.manifests, path).not.toEqual(usual.manifests);
      }
    },
  );

  test.each<[Values, Values]>([
    [{}, { 'config.watch': true, 'config.api.listen': ':1', 'clusterDefaults.changes.keep': '7d', [`${MAIN}.backup.retries`]: 0 }],
    [{ [`${MAIN}.doctor.schedule`]: 'off' }, { [`${MAIN}.drill.schedule`]: '0 4 * * *', [`${MAIN}.maintenance.keep`]: '2h' }],
    [{}, { 'clusterDefaults.endpoints': 'a:1' }],
    [{}, { [`${MAIN}.maintenance.schedule`]: '*/30 * * * * *' }],
    [{ [`${MAIN}.backup.enabled`]: false }, { [`${MAIN}.backup.schedule`]: '5 * * * *' }],
    [{ 'networkPolicy.enabled': true }, { 'networkPolicy.metricsFrom': [{}], 'networkPolicy.etcdFrom': [{}] }],
    [{ 'serviceAccount.name': 'own' }, { 'serviceAccount.annotations.role': 'backups' }],
    [{ mode: 'control-plane' }, { 'clusterDefaults.member': 'follower', 'etcdTls.existingSecret': 'tls', [`${MAIN}.drill.sample`]: 5 }],
    [{ mode: 'deployment', 'drill.image': 'etcd', 'drill.space': '4Gi', 'resources.limits.cpu': 1 }, { 'drill.memory': '8Gi' }],
    [{ mode: 'sidecar', 'sidecar.open': true, 'config.watch': true, 'clusterDefaults.changes.keep': '7d' }, {}],
    [{ 'clusterDefaults.maintenance.keep': '2h', 'config.clusters.second': { endpoints: 'a:1', maintenance: { enabled: true } } }, {}],
  ])('with %j, exactly %j is reported', async (used, ignored) => {
    const { unused } = await install({ ...used, ...ignored });
    expect(unused).toEqual(Object.keys(ignored).toSorted());
  });

  test('are in the notes, with the reason', async () => {
    expect(await readNotes({ 'sidecar.replicas': 5 })).toMatch(/WARNING.*\n\n {2}sidecar\.replicas: it needs mode=sidecar/);
  });
});

describe('a store at Google', () => {
  const GOOGLE = { 'config.stores.offsite': { type: 'gs', bucket: 'etcd-backups' }, 'networkPolicy.enabled': true };

  test.each([{}, { 'iam.gke.io/gcp-service-account': 'backups@project.iam.gserviceaccount.com' }])(
    'gets its own ServiceAccount for Workload Identity, and may reach the metadata server: %j',
    async (annotations) => {
      const { manifests, unused } = await install({ ...GOOGLE, 'serviceAccount.annotations': annotations });
      const { name, annotations: rendered = {} } = ofKind(manifests, 'ServiceAccount')!.metadata;
      expect([rendered, unused]).toEqual([annotations, []]);
      expect(podTemplateOf(ofKind(manifests, 'CronJob')!)!.spec).toHaveProperty('serviceAccountName', name);
      expect(JSON.stringify(ofKind(manifests, 'NetworkPolicy'))).toMatch(/169\.254\.169\.254\/32.*169\.254\.169\.252\/32/);
    },
  );

  test.each([{ credentialsFile: '/key.json' }, { credentials: 'credential:key' }])('with %j gets neither', async (credentials) => {
    const store = { ...GOOGLE['config.stores.offsite'], ...credentials };
    const { manifests } = await install({ ...GOOGLE, 'config.stores.offsite': store });
    expect(JSON.stringify(manifests)).not.toMatch(/"ServiceAccount"|169\.254/);
  });
});
