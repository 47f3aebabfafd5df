import { describe, expect, test } from 'vitest';
import { DEFAULT_FILE } from './default-file.ts';
import type { Flags } from './given-values.ts';
import { loadConfig, type LoadInput } from './load.ts';

const CONFIG = 'clusters: {main: {endpoints: [a:1]}, other: {endpoints: [b:1]}}\nstores: {offsite: {type: local, path: /nas}}';

function inputOf(flags: Flags, { text = CONFIG, env = {} } = {}): LoadInput {
  const files = { read: () => text, stat: (path: string) => (path === DEFAULT_FILE ? { kind: 'file' as const, mode: 0o600 } : undefined) };
  return { flags, env, files, cwd: '/cwd', uses: [], createsStores: true, prunes: true, now: new Date('2027-03-01T12:00Z') };
}

const warningsOf = (input: LoadInput): string => loadConfig(input).warnings.join('\n');

describe('a new store', () => {
  test.each([
    'remote:',
    'sftp:user@nas:/srv',
    '10.0.0.5:/export',
    '[::1]:/srv',
    'minio:9000/etcd',
    'https:/nas',
    ' s3://etcd',
    '\\\\nas\\etcd',
    '“etcd”',
    'a.blob.core.windows.net/etcd',
  ])('%s is refused, but a command that only reads warns', (to) => {
    expect(() => loadConfig(inputOf({ to }))).toThrow('that looks like');
    expect(warningsOf({ ...inputOf({ to }), createsStores: false })).toContain('looks like');
  });

  test.each(['s3/etcd', 'etcd-10:30', 'etcd@prod', 'etcd.example.com', 'backups/a:b', "bob's", '/srv/a:b', '/srv/2020-01-01'])(
    '%s is a directory',
    (to) => {
      expect(warningsOf(inputOf({ to }))).not.toContain('--to');
    },
  );

  test('is checked in the file too, and its password is not shown', () => {
    expect(() => loadConfig(inputOf({}, { text: CONFIG.replace('/nas', '"bob:secret@nas:/srv"') }))).toThrow('"bob:********@nas:/srv"');
  });

  test.each(['/srv/etcd-1.db', '/srv/20270301'])('%s gets a warning that nothing is pruned', (to) => {
    expect(warningsOf(inputOf({ to }))).toContain('nothing is pruned');
  });

  test.each(['s3://etcd/a.db.gz', 'gs://etcd/2027-03-01'])('%s gets that warning only once the store is known to be empty', (to) => {
    expect(warningsOf(inputOf({ to }))).not.toContain('nothing is pruned');
    expect(loadConfig(inputOf({ to })).newStoreWarnings).toMatchObject([{ message: expect.stringContaining('nothing is pruned') }]);
  });
});

test('the flags of one run apply to every cluster of a file, and others stay errors', () => {
  const flags = { identityFile: '/key', encryptionConfig: '/keys.yaml', proof: false, drillFolder: '/mnt', drillSharedDisk: true };
  expect(loadConfig(inputOf(flags)).config.clusters['other']).toMatchObject({
    encryption: { identity: { file: '/key' } },
    kubernetes: { encryptionConfig: '/keys.yaml' },
    proof: { enabled: false },
    drill: { folder: '/mnt', sharedDisk: true },
  });
  for (const key of ['keepLast', 'passwordFile', 'recipients'])
    expect(() => loadConfig(inputOf({ [key]: '1' }))).toThrow('with a configuration file');
});

test.each([
  [{ keepWithin: '7' }, /did you mean 7d\?$/],
  [{ verifyEvery: '30' }, /did you mean 30d\?$/],
  [{ requestTimeout: '30' }, /did you mean 30s\?$/],
  [{ changesKeep: '10m' }, /write 10mo for months$/],
  [{ changesKeep: '10 minutes' }, /at least 1h, at most 1y, got "10 minutes"$/],
])('%o gets only a suggestion that the option accepts', (flags, message) => {
  expect(() => loadConfig(inputOf({ to: '/srv', ...flags }))).toThrow(message);
});

test.each([
  ['name: a\ndata-dir: /data\nlisten-peer-urls: http://a:1', "etcd's own configuration file"],
  ['ETCD_NAME=a\nETCD_DATA_DIR=/data', "etcd's own environment file"],
  ['apiVersion: v1\nkind: Pod', 'a Kubernetes manifest'],
])('the file %j gets one error: it is %s', (text, owner) => {
  const problems = [expect.objectContaining({ cause: `this is ${owner}` })];
  expect(() => loadConfig(inputOf({}, { text }))).toThrow(expect.objectContaining({ code: 'config-invalid', problems }));
});

test('a metrics URL with a password is refused without showing it', () => {
  const text = 'clusters: { main: { endpoints: [http://127.0.0.1:2379], maintenance: { metricsUrl: "http://bob:secret@m1:2381" } } }';
  expect(() => loadConfig(inputOf({}, { text }))).toThrow('"http://********@m1:2381"');
});

test.each([
  ['metricsUrl', { to: '/backups', metricsUrl: 'm1:2381/metrics?token=hunter2' }],
  ['endpoints', { endpoints: 'http://m1:2379/?token=hunter2' }],
  ['s3Endpoint', { to: 's3://backups', s3Endpoint: 's3.example/?token=hunter2' }],
])('an invalid URL in %s is refused without showing its query', (_, flags) => {
  expect(() => loadConfig(inputOf(flags))).toThrow('?token=********');
  expect(() => loadConfig(inputOf(flags))).not.toThrow('hunter2');
});
