import { describe, expect, test } from 'vitest';
import { completeCommand } from './complete.ts';
import { configFlagsOf } from './config-flags.ts';
import { listCommandOf } from './store-flags.ts';
import type { StoreConfig } from '../config/types.ts';
import { command } from '../util/quote.ts';
import { suggestionsOf, type CurrentCommand } from './current-flags.ts';
import { loadConfig } from '../config/load/load.ts';

const FILELESS = {
  options: { from: ['/mnt/my backups'], endpoints: 'https://10.0.0.1:2379', cacert: 'ca.crt', json: false },
  config: { file: undefined, clusters: {}, stores: {} },
  cluster: undefined,
  directory: '/srv',
} satisfies CurrentCommand;
const flagsOf = (current: CurrentCommand) => suggestionsOf(current).flagsFor;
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
  ['`etcd-warden list | head -1`', `\`etcd-warden list ${STORES} | head -1\``],
  ["`etcd-warden get 2026 'a|b' > value`", `\`etcd-warden get 2026 'a|b' ${STORES} > value\``],
  ['no\nhint: etcd-warden export 2026 - > snapshot.db', `no\nhint: etcd-warden export 2026 - ${STORES} > snapshot.db`],
  ['no\nhint: etcd-warden has no permission', undefined],
  ['run `etcd-warden verify 2026 --from /mnt`', undefined],
  ['let no client in before `etcd-warden restore --check` succeeds', undefined],
  ['all is well; `etcdctl alarm list` agrees', undefined],
])('a suggested command inherits the flags of the current command: %s', (printed, expected) => {
  expect(suggestionsOf(FILELESS).addFlags(printed)).toBe(expected ?? printed);
  expect(suggestionsOf({ ...FILELESS, options: {} }).addFlags(printed)).toBe(printed);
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
  expect(suggestionsOf({ ...FILELESS, options }).addFlags(listCommandOf(config, 's3', 'main'))).toContain(
    'list --from s3://bucket/etcd --cluster main --s3-access-key-id-file /keys/id --s3-secret-access-key-file /keys/secret',
  );
});

test('a suggested recovery keeps the StatefulSet and the base image', () => {
  const { flagsFor } = suggestionsOf({ ...FILELESS, options: { statefulset: 'shop/etcd', baseImage: 'mirror/debian' } });
  expect(flagsFor(['recover'])).toEqual(['--statefulset', 'shop/etcd', '--base-image', 'mirror/debian']);
});

test('after a recovery with the stores of the pods, a suggested `list` reads them too', () => {
  const { addFlags } = suggestionsOf({ ...FILELESS, options: { statefulset: 'shop/etcd', context: 'prod', baseImage: 'mirror/debian' } });
  expect(addFlags('`etcd-warden list`')).toBe('`etcd-warden list --statefulset shop/etcd --context prod`');
});

test('a suggested command names the configuration file and the cluster, even if environment variables selected them', () => {
  const clusters = { a: undefined, b: undefined } as unknown as CurrentCommand['config']['clusters'];
  const { addFlags } = suggestionsOf({
    ...FILELESS,
    options: {},
    config: { file: '/srv/warden.yaml', clusters, stores: {} },
    cluster: 'b',
  });
  expect(addFlags('`etcd-warden disarm`')).toBe('`etcd-warden disarm --config /srv/warden.yaml --cluster b`');
  expect(addFlags('`etcd-warden disarm --cluster b`')).toBe('`etcd-warden disarm --cluster b --config /srv/warden.yaml`');
  const usual = suggestionsOf({ ...FILELESS, options: {}, config: { file: '/etc/etcd-warden/config.yaml', clusters: {}, stores: {} } });
  expect(usual.addFlags('`etcd-warden disarm`')).toBe('`etcd-warden disarm`');
});

test('a suggested daemon names no cluster of its file, because it serves all', () => {
  const clusters = { a: undefined, b: undefined } as unknown as CurrentCommand['config']['clusters'];
  const config = { file: '/srv/warden.yaml', clusters, stores: {} };
  const { addFlags } = suggestionsOf({ ...FILELESS, options: { cluster: 'b' }, config, cluster: 'b' });
  expect(addFlags('`etcd-warden run`')).toBe('`etcd-warden run --config /srv/warden.yaml`');
  expect(addFlags('`etcd-warden run --once`')).toBe('`etcd-warden run --once --config /srv/warden.yaml --cluster b`');
  const fileless = suggestionsOf({ ...FILELESS, options: { cluster: 'b' }, cluster: 'b' });
  expect(fileless.addFlags('`etcd-warden run`')).toBe('`etcd-warden run --cluster b`');
});

test('etcdctl gets the endpoints and certificates of the cluster, unless it is only mentioned', () => {
  const main = { endpoints: ['https://10.0.0.1:2379'], tls: { caFile: '/my ca.crt' }, user: 'root' };
  const clusters = { main } as unknown as CurrentCommand['config']['clusters'];
  const { addFlags } = suggestionsOf({ ...FILELESS, config: { file: undefined, clusters, stores: {} } });
  const flags = "--endpoints=https://10.0.0.1:2379 --cacert '/my ca.crt' --user root";
  expect(addFlags('`etcdctl alarm disarm` removes it')).toBe(`\`etcdctl alarm disarm ${flags}\` removes it`);
  expect(addFlags('no\nhint: etcdctl user grant-role a root')).toBe(`no\nhint: etcdctl user grant-role a root ${flags}`);
  for (const text of ['a file of `etcdctl snapshot save`', 'run `etcdctl --endpoints=x alarm list`']) expect(addFlags(text)).toBe(text);
});

test('user and role commands run as root, because the current user may lack the permission', () => {
  const main = { endpoints: ['http://10.0.0.1:2379'], tls: {}, user: 'ops' };
  const clusters = { main } as unknown as CurrentCommand['config']['clusters'];
  const { addFlags } = suggestionsOf({ ...FILELESS, config: { file: undefined, clusters, stores: {} } });
  const flags = '--endpoints=http://10.0.0.1:2379 --user';
  expect(addFlags('no\nhint: etcdctl user grant-role ops root')).toBe(`no\nhint: etcdctl user grant-role ops root ${flags} root`);
  expect(addFlags('`etcdctl alarm disarm`')).toBe(`\`etcdctl alarm disarm ${flags} ops\``);
  expect(addFlags('`etcdctl get --prefix PREFIX`')).toBe(`\`etcdctl get --prefix PREFIX ${flags} ops\``);
});

describe.each(['/etc/etcd-warden/config.yaml', '/srv/warden.yaml'])('with the configuration file %s', (file) => {
  const prod = {
    name: 'prod',
    endpoints: ['https://a:2379'],
    tls: { caFile: '/ca.crt' },
    backup: { stores: ['disk'], files: [], filesStores: ['disk'] },
    keyPrefix: '/etcd-warden/',
    encryption: { recipients: [] },
    signing: { trusted: [] },
  };
  const stores = { disk: { name: 'disk', type: 'local', path: '/backups' } };
  const configOf = () => ({ file, clusters: { prod }, stores }) as unknown as CurrentCommand['config'];
  const inCommandAndDaemon = (line: string, config = configOf()) =>
    [flagsOf({ ...FILELESS, options: {}, config }), configFlagsOf(config, config.clusters['prod']!)].map((flagsFor) =>
      completeCommand(line, flagsFor),
    );

  test.each([
    ['etcd-warden copy --missing --to s3', `--config ${file}`],
    ['etcd-warden backup --to /mnt', `--config ${file}`],
    ['etcd-warden backup --endpoints https://b:2379', `--config ${file}`],
    ['etcd-warden doctor --endpoints https://b:2379', '--cluster prod --from /backups --cacert /ca.crt'],
  ])('`%s` keeps the stores and certificates', (line, added) => {
    const completed = `${line} ${added}`;
    expect(inCommandAndDaemon(line)).toEqual([completed, completed]);
    expect(inCommandAndDaemon(completed)).toEqual([completed, completed]);
  });

  test('the endpoints of a backup are passed on only to a backup', () => {
    const { flagsFor } = suggestionsOf({ ...FILELESS, options: { config: file, endpoints: 'https://b:2379' }, config: configOf() });
    expect(flagsFor(['backup'])).toEqual(['--config', file, '--endpoints', 'https://b:2379']);
    expect(flagsFor(['doctor'])).toEqual(['--config', file]);
  });
});

test.each(['/a`b', '/`a` `etcd-warden list`', "/it's`", '/a`\n"b'])('the key %j stays whole in a message', (key) => {
  const line = command('etcd-warden', 'keys', '2026', key);
  expect(suggestionsOf(FILELESS).addFlags(`\`${line}\` lists them, and \`etcd-warden list\` the backups`)).toBe(
    `\`${line} ${STORES}\` lists them, and \`etcd-warden list ${STORES}\` the backups`,
  );
});

test('a suggested command keeps a URL with a query, but not its values', () => {
  const options = { metricsUrl: 'http://{host}:2381/metrics?token=hunter2' };
  expect(flagsOf({ ...FILELESS, options })(['defrag'])).toEqual(['--metrics-url', 'http://{host}:2381/metrics?token=VALUE']);
});

test('a command that is repeated as root keeps the flags', () => {
  expect(completeCommand('sudo etcd-warden doctor', flagsOf(FILELESS))).toBe(`sudo etcd-warden doctor ${STORES} ${ETCD}`);
});

test.each([
  ['verify b1', '--config /w.yaml --cluster team/pay'],
  ['list', '--cluster pay --from /backups/team'],
  ['get b1 key', '--cluster pay --from /backups/team'],
  ['backup', '--config /w.yaml --cluster team/pay'],
])('for a watched cluster below a prefix, a suggested `%s` gets %s', (args, flags) => {
  const text = '{watch: true, stores: {disk: {type: local, path: /backups}}}';
  expect(flagsWithFile(text, { config: '/w.yaml', cluster: 'team/pay' }, args)).toBe(flags);
});

const TWO_SERVERS =
  "{a: {type: s3, bucket: one, endpoint: 'https://a.example'}, b: {type: s3, bucket: two, endpoint: 'https://b.example'}}";

function flagsWithFile(text: string, options: Record<string, string>, args: string): string {
  const files = { read: () => text, stat: () => undefined };
  const { config, selected } = loadConfig({ flags: options, env: {}, files, uses: [] });
  return flagsOf({ options, config, cluster: selected.cluster, directory: '/' })(args.split(' ')).join(' ');
}

test.each([
  ['are on two servers', TWO_SERVERS],
  ['have their keys in the file', '{a: {type: s3, bucket: one, accessKeyId: AKID, secretAccessKey: hunter2}}'],
])('a suggested `list` below a prefix keeps the file if the stores %s', (_, stores) => {
  const flags = flagsWithFile(`{watch: true, stores: ${stores}}`, { config: '/w.yaml', cluster: 'team/pay' }, 'list');
  expect(flags).toBe('--config /w.yaml --cluster team/pay');
});

test('a suggestion that excludes the file never asks one server for the bucket of another', () => {
  const text = `{stores: ${TWO_SERVERS}, clusters: {main: {endpoints: ['http://10.0.0.1:2379']}}}`;
  const flags = flagsWithFile(text, { config: '/w.yaml' }, 'doctor --endpoints http://10.0.0.2:2379');
  expect(flags).toBe('--cluster main --from s3://one --s3-endpoint https://a.example --s3-path-style true');
});

test('a suggestion with --endpoints gets the certificates that were found on this host', () => {
  const local = { endpoints: ['https://127.0.0.1:2379'], caFile: '/pki/ca', certFile: '/pki/crt', keyFile: '/pki/key' };
  const files = {
    read: () => '',
    stat: (path: string) => (path.startsWith('/pki/') ? ({ kind: 'file', mode: 0o600 } as const) : undefined),
  };
  const { config } = loadConfig({ flags: {}, env: {}, cwd: '/', files, uses: [], local });
  const flagsFor = flagsOf({ ...FILELESS, options: {}, config });
  expect(flagsFor(['member', 'list', '--endpoints', 'https://b:2379']).join(' ')).toBe('--cacert /pki/ca --cert /pki/crt --key /pki/key');
  expect(flagsFor(['member', 'list'])).toEqual([]);
});
