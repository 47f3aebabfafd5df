// @programs helm
/** The chart refuses values that cannot work, and warns of those that can do harm. */
import { describe, expect, test } from 'vitest';
import { variants } from '../../../tools/programs.ts';
import { podTemplateOf } from '../../support/kubernetes/kube-chart.ts';
import { install, MAIN, ofKind, readNotes, type Values } from './chart-settings.ts';

const OFFSITE = 'config.stores.offsite';
const SIDECAR = { mode: 'sidecar', 'sidecar.open': true };

describe('durations and sizes', () => {
  test.each(
    variants<[string, unknown, string]>(
      [
        ['clusterDefaults.retention.keepWithin', 30, "keepWithin': value must be 'a period such as 12h"],
        [`${MAIN}.maintenance.quota`, '8Gi', "quota': value must be 'a size in bytes such as 8GiB"],
        [`${MAIN}.changes.keep`, '30m', 'cluster main: changes.keep is 30m: it must be at least 1h'],
      ],
      [
        ['config.notify.repeat', false, "repeat': value must be 'a duration"],
        ['config.notify.after', '1d1s', 'config.notify.after is 1d1s: it must be at most 1d'],
        [`${OFFSITE}.maxRate`, '10M', "maxRate': value must be 'a rate"],
        [`${OFFSITE}.requestTimeout`, 0, `${OFFSITE}.requestTimeout is 0: it must be at least 10ms`],
        [`${MAIN}.changes.keep`, '13mo', 'at most 1y'],
        [`${MAIN}.maintenance.keep`, '0s', 'at least 1ms'],
        [`${MAIN}.maintenance.quota`, '1.1GiB', 'not a whole number of bytes'],
      ],
    ),
  )('refuses %s=%j, which the loader rejects', async (path, value, message) => {
    await expect(install({ [path]: value })).rejects.toThrow(message);
  });

  test('are accepted in every spelling of the loader, and up to their limits', async () => {
    const cluster = {
      backup: { jitter: 0, maxRate: '1.1Mbit/s', timeout: '24d' },
      changes: { keep: '12mo', size: 65_536, limit: '1.5 GiB' },
      maintenance: { keep: 10_000_000, quota: 8_589_934_592, cooldown: '1.1h\n' },
      retention: { keepWithin: '2y5m7d3h' },
    };
    const { config } = await install({
      mode: 'deployment',
      clusterDefaults: cluster,
      'config.clusters.other': { endpoints: 'a:1', changes: { keep: '1m0d' } },
    });
    expect(config).toMatchObject({ clusters: { main: cluster } });
  });
});

describe('null', () => {
  test('removes a store, and a cluster that would need endpoints', async () => {
    const { config } = await install({ 'config.stores.retired': null, 'config.clusters.retired': null, 'networkPolicy.enabled': true });
    expect(JSON.stringify(config)).not.toContain('retired');
  });

  test('keeps a cluster whose endpoints the mode provides', async () => {
    const { config } = await install({ mode: 'control-plane', 'config.clusters.other': null });
    expect(config).toHaveProperty('clusters.other.endpoints', ['https://127.0.0.1:2379']);
  });

  test.each([
    [{ [OFFSITE]: null }, 'config.stores is empty'],
    [{ 'config.stores.retired': null, [`${MAIN}.backup.stores`]: 'offsite, retired' }, 'backup.stores names retired'],
  ])('is refused for a store that is still needed: %j', async (settings, message) => {
    await expect(install(settings)).rejects.toThrow(message);
  });
});

test('secrets can be references', async () => {
  const keys = { accessKeyId: 'credential:id', secretAccessKey: 'env:KEY', sessionToken: 'file:/token' };
  const { config } = await install({ [OFFSITE]: { type: 's3', bucket: 'second', ...keys } });
  expect(config).toMatchObject({ stores: { offsite: keys } });
});

describe('the etcd of sidecar mode', () => {
  const clients = { 'networkPolicy.etcdFrom': [{ podSelector: { matchLabels: { app: 'shop' } } }] };

  test.each([{}, clients, { 'networkPolicy.enabled': true }])('is refused while every pod could read it: %j', async (settings) => {
    await expect(install({ mode: 'sidecar', ...settings })).rejects.toThrow(/networkPolicy\.etcdFrom[^]*etcdTls[^]*sidecar\.open=true/);
  });

  test('requires certificates, or admits only the listed clients, if the values say so', async () => {
    const withTls = await install({ mode: 'sidecar', 'etcdTls.existingSecret': 'tls' });
    const [etcd] = podTemplateOf(ofKind(withTls.manifests, 'StatefulSet')!)!.spec.containers;
    expect(etcd!.args).toEqual(expect.arrayContaining(['--client-cert-auth', '--peer-client-cert-auth']));
    const withPolicy = await install({ mode: 'sidecar', 'networkPolicy.enabled': true, ...clients });
    const rules = ofKind(withPolicy.manifests, 'NetworkPolicy')!.spec!['ingress'] as { ports: { port: number }[]; from?: object[] }[];
    const openPorts = rules.filter(({ from }) => from === undefined).flatMap(({ ports }) => ports.map(({ port }) => port));
    expect(openPorts).toEqual([9378, 2381]);
  });

  test('stays reachable as before with sidecar.open', async () => {
    const { manifests } = await install(SIDECAR);
    expect(ofKind(manifests, 'NetworkPolicy')).toBeUndefined();
    const [etcd] = podTemplateOf(ofKind(manifests, 'StatefulSet')!)!.spec.containers;
    expect(etcd!.args).toContain('--listen-client-urls=http://0.0.0.0:2379');
  });
});

describe('a URL', () => {
  test.each<[string, unknown]>([
    [`${OFFSITE}.proxy`, 'http://user:hunter2@proxy:3128'],
    [`${OFFSITE}.proxy`, 'user:hunter2@proxy:3128'],
    [`${OFFSITE}.proxy`, 'HTTP://user:a/hunter2@proxy:3128'],
    [`${OFFSITE}.endpoint`, 'https://a.blob.core.windows.net/?sv=1&sig=hunter2'],
    [`${MAIN}.endpoints`, ['https://a:2379', 'https://hunter2@b:2379']],
    ['clusterDefaults.maintenance.metricsUrl', 'http://{host}:2381/metrics?Access_Token=hunter2'],
    ['env', [{ name: 'https_proxy', value: 'http://user:hunter2@proxy:3128' }]],
  ])('with a secret is refused, and not shown: %s=%j', async (path, value) => {
    const message = await install({ [path]: value }).then(() => 'installed', String);
    expect(message).toMatch(new RegExp(`${path}.* has a user, password or token in a URL`));
    expect(message).not.toContain('hunter2');
  });

  const linkWith = (query: string): Values => ({ 'monitoring.prometheusRule.runbookUrl': `https://wiki/page?title=etcd&${query}` });

  const SECRET_NAMES = ['apiKey', 'routingKey', 'sendkey', 'key1', 'code', 'X-Amz-Signature', 'dbpass', 'authz', 'workspaceKey'];

  test.each(variants(['hmacKey', 'sign'], SECRET_NAMES))('with the parameter %s is refused, also beside a harmless one', async (name) => {
    await expect(install(linkWith(`spaceKey=OPS&${name}=hunter2`))).rejects.toThrow('has a user, password or token in a URL');
  });

  test('is accepted if its parameters only contain a word for a secret', async () => {
    const query = 'spaceKey=OPS&project_key=A&keyword=b&author=c&assignee=d&encoding=e&countryCode=f&bypass=g&authuser=0';
    const { manifests } = await install({ ...linkWith(query), mode: 'deployment', 'monitoring.prometheusRule.enabled': true });
    expect(JSON.stringify(ofKind(manifests, 'PrometheusRule'))).toContain('spaceKey=OPS');
  });

  test('without a secret is accepted', async () => {
    const { config } = await install({
      [`${OFFSITE}.proxy`]: 'http://[::1]:3128',
      [`${MAIN}.maintenance.metricsUrl`]: 'http://{host}:2381/metrics?format=text',
      [`${MAIN}.signing.trusted`]: ['ssh-ed25519 AAAA backups@host'],
      'monitoring.prometheusRule.runbookUrl': 'https://docs:8443/warden@2/docs',
      env: [{ name: 'HTTPS_PROXY', value: 'http://user:$(PASSWORD)@proxy:3128' }],
    });
    expect(config).toHaveProperty('stores.offsite.proxy', 'http://[::1]:3128');
  });
});

describe('retention', () => {
  const NO_RULE = { 'clusterDefaults.retention': {} };
  const withOwnRule = { type: 's3', bucket: 'own', retention: { keepLast: 3 } };

  test.each<Values>([
    {},
    { 'clusterDefaults.retention': { maxRemovals: 9, timeZone: 'UTC' } },
    { 'config.stores.own': withOwnRule },
    { 'config.clusters.other': { endpoints: 'a:1', retention: { keepLast: 3 } } },
  ])('that only the chart has chosen is refused, with the value that keeps it: %j', async (settings) => {
    await expect(install({ ...NO_RULE, ...settings })).rejects.toThrow(
      /cluster main has no retention rule.* store offsite[^]*--set clusterDefaults\.retention\.keepMonthly=12/,
    );
  });

  test.each<Values>([
    { [`${MAIN}.retention.keepDaily`]: 7 },
    { [`${MAIN}.backup.enabled`]: false },
    { 'config.stores.own': withOwnRule, [`${MAIN}.backup.stores`]: 'own' },
    { [OFFSITE]: { type: 's3', bucket: 'locked', appendOnly: true } },
  ])('needs no default rule with %j', async (settings) => {
    const { config } = await install({ ...NO_RULE, ...settings });
    const defaults = { keepWithin: '2d', keepLast: 6, keepHourly: 24, keepDaily: 7, keepWeekly: 5, keepMonthly: 12 };
    expect(config).toHaveProperty('clusters.main.retention', defaults);
  });
});

describe('a store that ends with its pod', () => {
  const disk = { type: 'local', path: '/var/lib/etcd-warden/backups' };

  test.each<Values>([
    { 'config.stores': { disk } },
    { 'config.stores': { disk, meant: { type: 'local', path: '/tmp/a', ephemeral: true } }, mode: 'deployment' },
    { 'config.stores.disk': disk, [`${MAIN}.backup.stores`]: ['disk'] },
  ])('is refused if a cluster has no other: %j', async (settings) => {
    await expect(install(settings)).rejects.toThrow(/emptyDir volume state.*--set config\.stores\.disk\.ephemeral=true/);
  });

  test.each<Values>([{ 'config.stores.disk.ephemeral': true }, { [`${MAIN}.backup.enabled`]: false }])(
    'is accepted with %j',
    async (settings) => {
      const { config } = await install({ 'config.stores': { disk }, ...settings });
      expect(config).toMatchObject({ stores: { disk } });
    },
  );
});

describe('a CronJob', () => {
  test.each([
    ['7', 'MON,07', '0', 'MON,0'],
    ['5-7', 'Sat-SUN', '5,6,0', '6,0'],
    ['1-7/2', 'sun-tue,2-7/2', '1,3,5,0', 'sun-tue,2,4,6'],
  ])('gets Sunday as 0 for the weekdays %s and %s', async (backupDays, maintenanceDays, ...expected) => {
    const { manifests } = await install({
      [`${MAIN}.backup.schedule`]: `7 7 * 7 ${backupDays}`,
      [`${MAIN}.maintenance.schedule`]: `7 7 * 7 ${maintenanceDays}`,
    });
    const schedules = manifests.filter(({ kind }) => kind === 'CronJob').map(({ spec }) => spec!['schedule']);
    expect(schedules).toEqual(expected.map((days) => `7 7 * 7 ${days}`));
  });

  test.each(['europe/berlin', 'EUROPE/BERLIN'])('refuses the time zone %s, which Kubernetes does not know', async (timeZone) => {
    await expect(install({ [`${MAIN}.backup.timeZone`]: timeZone })).rejects.toThrow('such as Europe/Berlin');
  });
});

describe('the notes', () => {
  test('name each local store that no persistent volume covers', async () => {
    const paths = {
      example: '/var/lib/etcd-warden/backups',
      nested: '/var/lib/etcd-warden/pvc/',
      neighbor: '/var/lib/etcd-warden/pvc-2',
      untyped: '/untyped',
      generic: '/generic/backups',
      unmounted: '/backups',
      member: '/var/lib/etcd-volume/backups',
    };
    const notes = await readNotes({
      ...SIDECAR,
      'config.stores': Object.fromEntries(Object.entries(paths).map(([name, path]) => [name, { type: 'local', path }])),
      'config.stores.meant': { type: 'local', path: '/tmp/meant', ephemeral: true },
      volumes: [{ name: 'pvc', persistentVolumeClaim: { claimName: 'a' } }, { name: 'untyped' }, { name: 'generic', ephemeral: {} }],
      volumeMounts: [
        { name: 'pvc', mountPath: '/var/lib/etcd-warden/pvc' },
        { name: 'untyped', mountPath: '/untyped/' },
        { name: 'generic', mountPath: '/generic' },
      ],
    });
    expect(notes.match(/(?<=config\.stores\.)\w+/g)).toEqual(['example', 'generic', 'neighbor', 'unmounted', 'untyped']);
    expect(notes).toContain('/var/lib/etcd-warden/backups is on the emptyDir volume state');
  });

  test('warn of drains and compaction, until their flags are set', async () => {
    const flags = (await readNotes(SIDECAR)).match(/(?<=--set )\S+/g);
    expect(flags).toEqual(['podDisruptionBudget.enabled=true', `${MAIN}.maintenance.enabled=false`]);
    const followed = { 'podDisruptionBudget.enabled': true, [`${MAIN}.maintenance.enabled`]: true };
    expect(await readNotes({ ...SIDECAR, ...followed })).not.toMatch(/WARNING|--set/);
  });

  test('do not announce compaction if it is off', async () => {
    expect(await readNotes({ mode: 'deployment', 'clusterDefaults.maintenance.compaction': 'off' })).not.toMatch(/compact/i);
  });

  test.each(
    variants<Values>(
      [{ mode: 'deployment' }],
      [
        { ...SIDECAR, 'sidecar.replicas': 1 },
        { 'clusterDefaults.retention.keepMonthly': 24 },
        { 'clusterDefaults.retention.maxRemovals': 5 },
      ],
    ),
  )('have no warning for %j', async (settings) => {
    expect(await readNotes(settings)).not.toContain('WARNING');
  });
});

describe('the usual values of a chart', () => {
  const digest = `sha256:${'a'.repeat(64)}`;

  test('reach every object and pod, but no selector', async () => {
    const { manifests } = await install({
      ...SIDECAR,
      commonLabels: { team: 'storage', 'app.kubernetes.io/name': 'other' },
      podSecurityContext: { runAsUser: null, fsGroup: 0 },
      image: { tag: '1.8.0@sha256:00', digest },
      monitoring: { serviceMonitor: { enabled: true, relabelings: [{ action: 'drop' }] }, prometheusRule: { enabled: true } },
      'podDisruptionBudget.enabled': true,
      'networkPolicy.enabled': true,
      'serviceAccount.annotations.role': 'backups',
    });
    const labels = { team: 'storage', 'app.kubernetes.io/name': 'etcd' };
    for (const { metadata } of manifests) expect(metadata).toMatchObject({ namespace: 'backups', labels });
    expect(JSON.stringify(manifests.map(({ spec }) => spec)).match(/"team"/g)).toHaveLength(1);
    const pod = podTemplateOf(ofKind(manifests, 'StatefulSet')!)!;
    expect(pod).toMatchObject({ metadata: { labels }, spec: { securityContext: { fsGroup: 0, runAsNonRoot: true } } });
    expect(pod.spec).not.toHaveProperty('securityContext.runAsUser');
    expect(pod.spec.containers[1]).toHaveProperty('image', `etcd-warden:1.8.0@${digest}`);
    const monitors = manifests.filter(({ kind }) => kind === 'ServiceMonitor');
    expect(monitors.map(({ spec }) => spec!['endpoints'])).toMatchObject([1, 2].map(() => [{ relabelings: [{ action: 'drop' }] }]));
  });

  test('remove a field of the security context with an empty string, which every Helm passes on, but keep 0 and false', async () => {
    const podSecurityContext = { runAsUser: '', fsGroup: '', seccompProfile: '', runAsGroup: 0, runAsNonRoot: false };
    const { manifests } = await install({ mode: 'deployment', podSecurityContext });
    const { spec } = podTemplateOf(ofKind(manifests, 'Deployment')!)!;
    expect(spec).toMatchObject({ securityContext: { runAsGroup: 0, runAsNonRoot: false } });
    for (const field of ['runAsUser', 'fsGroup', 'seccompProfile']) expect(spec).not.toHaveProperty(['securityContext', field]);
  });

  test('suspend all CronJobs, but never resume one that kubectl has suspended', async () => {
    const suspensions = async (suspend: boolean): Promise<unknown[]> => {
      const { manifests } = await install({ 'cronjob.suspend': suspend, [`${MAIN}.maintenance.schedule`]: '5 * * * *' });
      return manifests.filter(({ kind }) => kind === 'CronJob').map(({ spec }) => spec!['suspend']);
    };
    expect(await suspensions(true)).toEqual([true, true]);
    expect(await suspensions(false)).toEqual([undefined, undefined]);
  });
});
