import { describe, expect, test } from 'vitest';
import { completeCommand } from './complete.ts';
import { configFlagsOf, takesEndpointsWithFile } from './config-flags.ts';
import { listCommandOf } from './store-flags.ts';
import type { StoreConfig } from '../config/types.ts';
import { command } from '../util/quote.ts';
import { flagsOf, withFlags, type CurrentCommand } from './current-flags.ts';
import { COMMANDS } from '../cli/commands.ts';

const FILELESS = {
  options: { from: ['/mnt/my backups'], endpoints: 'https://10.0.0.1:2379', cacert: 'ca.crt', json: false },
  config: { file: undefined, clusters: {}, stores: {} },
  cluster: undefined,
  directory: '/srv',
} satisfies CurrentCommand;
const STORES = "--from '/mnt/my backups'";
const ETCD = '--endpoints https://10.0.0.1:2379 --cacert /srv/ca.crt';

test.each([
  ['test a restore with `etcd-warden drill`', `test a restore with \`etcd-warden drill ${STORES}\``],
  ['run `etcd-warden defrag --all --yes`!', `run \`etcd-warden defrag --all --yes ${ETCD}\`!`],
  ['`etcd-warden get latest a --put`', `\`etcd-warden get latest a --put ${STORES} ${ETCD}\``],
  ['`etcd-warden diff latest live`', `\`etcd-warden diff latest live ${STORES} ${ETCD}\``],
  ['`etcd-warden status` shows more', `\`etcd-warden status ${STORES} ${ETCD}\` shows more`],
  ['`etcd-warden accept-cluster`', `\`etcd-warden accept-cluster ${STORES}\``],
  ['`etcd-warden prune`', `\`etcd-warden prune ${STORES} ${ETCD}\``],
  ['run `etcd-warden verify 2026 --from /mnt`', undefined],
  ['let no client in before `etcd-warden restore --check` succeeds', undefined],
  ['all is well; `etcdctl alarm list` agrees', undefined],
])('a suggested command inherits the flags of the current command: %s', (printed, expected) => {
  expect(withFlags(printed, flagsOf(FILELESS))).toBe(expected ?? printed);
  expect(withFlags(printed, flagsOf({ ...FILELESS, options: {} }))).toBe(printed);
});

test.each([
  ['verify 2026', '--from s3://bucket/etcd --from gs://bucket/etcd --s3-region eu-1 --gs-retries 2'],
  ['verify 2026 --from mirror', ''],
  ["list --from '/mnt/my backups'", ''],
  ['list --from s3://other/etcd', '--s3-region eu-1'],
  ["copy 2026 --from /mnt --to 'gs://other/my etcd'", '--gs-retries 2'],
])('a suggested command inherits object store flags only for the stores that it uses: %s', (line, inherited) => {
  const options = { to: ['s3://bucket/etcd', 'gs://bucket/etcd'], s3Region: 'eu-1', gsRetries: '2' };
  expect(completeCommand(`etcd-warden ${line}`, flagsOf({ ...FILELESS, options }))).toBe(`etcd-warden ${line} ${inherited}`.trim());
});

test.each(['/a --to x', "/it's --config x", '/a live '])('a quoted key such as %j is no flag of a suggested command', (key) => {
  const line = command('etcd-warden', 'get', '2026', key);
  const options = { from: ['s3://bucket/etcd'], s3Region: 'eu-1', endpoints: ['etcd:2379'] };
  expect(completeCommand(line, flagsOf({ ...FILELESS, options }))).toBe(`${line} --from s3://bucket/etcd --s3-region eu-1`);
});

test('the command that lists another cluster keeps the credential flags of a run without a file', () => {
  const config = { file: undefined, stores: { s3: { type: 's3', name: 's3', bucket: 'bucket', prefix: 'etcd' } as StoreConfig } };
  const options = { from: ['s3://bucket/etcd'], cluster: 'other', s3AccessKeyIdFile: '/keys/id', s3SecretAccessKeyFile: '/keys/secret' };
  expect(withFlags(listCommandOf(config, 's3', 'main'), flagsOf({ ...FILELESS, options }))).toContain(
    'list --from s3://bucket/etcd --cluster main --s3-access-key-id-file /keys/id --s3-secret-access-key-file /keys/secret',
  );
});

test('a suggested recovery keeps the StatefulSet and the base image', () => {
  const flagsFor = flagsOf({ ...FILELESS, options: { statefulset: 'shop/etcd', baseImage: 'mirror/debian' } });
  expect(flagsFor('recover')).toEqual(['--statefulset', 'shop/etcd', '--base-image', 'mirror/debian']);
});

test('after a recovery with the stores of the pods, a suggested `list` reads them too', () => {
  const flagsFor = flagsOf({ ...FILELESS, options: { statefulset: 'shop/etcd', context: 'prod', baseImage: 'mirror/debian' } });
  expect(withFlags('`etcd-warden list`', flagsFor)).toBe('`etcd-warden list --statefulset shop/etcd --context prod`');
});

test('a suggested command names the configuration file and the cluster, even if environment variables selected them', () => {
  const clusters = { a: undefined, b: undefined } as unknown as CurrentCommand['config']['clusters'];
  const flagsFor = flagsOf({ ...FILELESS, options: {}, config: { file: '/srv/warden.yaml', clusters, stores: {} }, cluster: 'b' });
  expect(withFlags('`etcd-warden disarm`', flagsFor)).toBe('`etcd-warden disarm --config /srv/warden.yaml --cluster b`');
  expect(withFlags('`etcd-warden disarm --cluster b`', flagsFor)).toBe('`etcd-warden disarm --cluster b --config /srv/warden.yaml`');
  const usual = flagsOf({ ...FILELESS, options: {}, config: { file: '/etc/etcd-warden/config.yaml', clusters: {}, stores: {} } });
  expect(withFlags('`etcd-warden disarm`', usual)).toBe('`etcd-warden disarm`');
});

test('etcdctl gets the endpoints and certificates of the cluster, unless it is only mentioned', () => {
  const main = { endpoints: ['https://10.0.0.1:2379'], tls: { caFile: '/my ca.crt' }, user: 'root' };
  const clusters = { main } as unknown as CurrentCommand['config']['clusters'];
  const flagsFor = flagsOf({ ...FILELESS, config: { file: undefined, clusters, stores: {} } });
  const flags = "--endpoints=https://10.0.0.1:2379 --cacert '/my ca.crt' --user root";
  expect(withFlags('`etcdctl alarm disarm` removes it', flagsFor)).toBe(`\`etcdctl alarm disarm ${flags}\` removes it`);
  expect(withFlags('no\nhint: etcdctl user grant-role a root', flagsFor)).toBe(`no\nhint: etcdctl user grant-role a root ${flags}`);
  for (const text of ['a file of `etcdctl snapshot save`', 'run `etcdctl --endpoints=x alarm list`'])
    expect(withFlags(text, flagsFor)).toBe(text);
});

test('user and role commands run as root, because the current user may lack the permission', () => {
  const main = { endpoints: ['http://10.0.0.1:2379'], tls: {}, user: 'ops' };
  const clusters = { main } as unknown as CurrentCommand['config']['clusters'];
  const flagsFor = flagsOf({ ...FILELESS, config: { file: undefined, clusters, stores: {} } });
  const flags = '--endpoints=http://10.0.0.1:2379 --user';
  expect(withFlags('no\nhint: etcdctl user grant-role ops root', flagsFor)).toBe(
    `no\nhint: etcdctl user grant-role ops root ${flags} root`,
  );
  expect(withFlags('`etcdctl alarm disarm`', flagsFor)).toBe(`\`etcdctl alarm disarm ${flags} ops\``);
  expect(withFlags('`etcdctl get --prefix PREFIX`', flagsFor)).toBe(`\`etcdctl get --prefix PREFIX ${flags} ops\``);
});

test('each command gets only the etcd and store flags that it uses', async () => {
  const flagsFor = flagsOf(FILELESS);
  for (const { name, load } of COMMANDS) {
    const { uses } = (await load()).definition;
    // These also query etcd: for the old members, the live keys, or the owner of the backups.
    if (uses === undefined || ['restore', 'recover', 'changes', 'prune'].includes(name)) continue;
    expect([name, flagsFor(name).includes('--endpoints')]).toEqual([name, uses.includes('etcd')]);
    expect([name, flagsFor(name).includes('--from')]).toEqual([name, uses.includes('stores')]);
  }
});

test('only the commands that accept --endpoints with a file are printed with both', async () => {
  for (const { name, load } of COMMANDS) {
    const { endpointsFlag = false } = (await load()).definition;
    expect([name, takesEndpointsWithFile(name)]).toEqual([name, endpointsFlag]);
  }
});

describe.each(['/etc/etcd-warden/config.yaml', '/srv/warden.yaml'])('with the configuration file %s', (file) => {
  const prod = { name: 'prod', endpoints: ['https://a:2379'], tls: { caFile: '/ca.crt' }, backup: { stores: ['disk'] } };
  const stores = { disk: { name: 'disk', type: 'local', path: '/backups' } };
  const configOf = (cluster = prod) => ({ file, clusters: { prod: cluster }, stores }) as unknown as CurrentCommand['config'];
  const inCommandAndDaemon = (line: string, config = configOf()) =>
    [flagsOf({ ...FILELESS, options: {}, config }), configFlagsOf(config, config.clusters['prod']!)].map((flagsFor) =>
      completeCommand(line, flagsFor),
    );

  test.each([
    ['etcd-warden copy --missing --to s3', `--config ${file}`],
    ['etcd-warden backup --endpoints https://b:2379', `--config ${file}`],
    ['etcd-warden doctor --endpoints https://b:2379', '--cluster prod --from /backups --cacert /ca.crt'],
  ])('`%s` keeps the stores and certificates', (line, added) => {
    const completed = `${line} ${added}`;
    expect(inCommandAndDaemon(line)).toEqual([completed, completed]);
    expect(inCommandAndDaemon(completed)).toEqual([completed, completed]);
  });

  test('a backup of a cluster without stores keeps the connection', () => {
    const completed = `etcd-warden backup --to /mnt --config ${file}`;
    expect(inCommandAndDaemon('etcd-warden backup --to /mnt', configOf({ ...prod, backup: { stores: [] } }))).toEqual([
      completed,
      completed,
    ]);
  });

  test('the endpoints of a backup are passed on only to a backup', () => {
    const flagsFor = flagsOf({ ...FILELESS, options: { config: file, endpoints: 'https://b:2379' }, config: configOf() });
    expect(flagsFor('backup')).toEqual(['--config', file, '--endpoints', 'https://b:2379']);
    expect(flagsFor('doctor')).toEqual(['--config', file]);
  });
});
