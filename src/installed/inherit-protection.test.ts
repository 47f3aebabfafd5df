/** Crosses the ways to name a cluster and a store with each protection of the host's file. */
import { generateKeyPairSync } from 'node:crypto';
import { generateIdentity, identityToRecipient } from 'age-encryption';
import { describe, expect, test } from 'vitest';
import { trustedSigner, untrustedSigner } from '../../test/support/backups/signing-keys.ts';
import { systemError } from '../../test/support/system-error.ts';
import { settingsOf } from '../catalog/signing.ts';
import { isCommandName, requirementsOf } from '../config/command-traits.ts';
import { PROTECTION_OPTIONS } from '../config/load/added-protection.ts';
import { DEFAULT_FILE } from '../config/load/default-file.ts';
import type { FileAccess } from '../config/load/file-access.ts';
import type { LoadedConfig } from '../config/load/load.ts';
import { printedConfig } from '../config/print.ts';
import type { ClusterConfig } from '../config/types.ts';
import { suggestionsOf } from '../suggest/current-flags.ts';
import { HOUR_MS } from '../util/units.ts';
import { camelCase } from '../util/words.ts';
import { type Identifier, loadProtectedConfig } from './inherit-protection.ts';

const [IDENTITY, OTHER_IDENTITY] = [await generateIdentity(), await generateIdentity()];
const [RECIPIENT, OTHER_RECIPIENT] = [await identityToRecipient(IDENTITY), await identityToRecipient(OTHER_IDENTITY)];
const KEY = generateKeyPairSync('ed25519').privateKey.export({ type: 'pkcs8', format: 'pem' }).toString();
const [TRUSTED, OTHER_TRUSTED] = [trustedSigner.publicKey, untrustedSigner.publicKey];

const FILE = `
stores: {disk: {type: local, path: /srv/backups}, offsite: {type: s3, bucket: backups, prefix: etcd}}
clusters:
  main:
    endpoints: ['127.0.0.1:2379']
    user: root
    passwordFile: /password
    retention: {keepDaily: 7}
    encryption: {recipients: [${RECIPIENT}], identityFile: /identity}
    signing: {key: 'credential:main.signing-key', trusted: ['${TRUSTED}']}
    maintenance: {enabled: false, compaction: 'off', keep: 72h, emergencyKeep: 24h, emergencyKeepRevisions: 50000}
`;
const SECRETS = {
  '/identity': IDENTITY,
  '/other': OTHER_IDENTITY,
  '/etc/credstore/etcd-warden.main.signing-key': KEY,
  '/key': KEY,
  '/password': 'p',
};
const SECOND_ETCD = '--endpoints 127.0.0.1:12379';
const BALANCER = '--endpoints 192.0.2.9:2379';

interface Host {
  readonly file?: string;
  readonly env?: Readonly<Record<string, string>>;
  /** The files that this user may not read. */
  readonly denied?: readonly string[];
  /** The name of the cluster in the store. */
  readonly stored?: string;
  /** The client URLs of the members of the call's etcd. */
  readonly advertised?: readonly string[];
}
const PROD: Host = { file: FILE.replace('main:', 'prod:') };
const TWO_CLUSTERS: Host = { file: `${FILE}  events: {endpoints: ['127.0.0.1:12379']}` };
const beside = (other: string): Host => ({ file: FILE.replace('clusters:', `clusters:\n  ${other}`) });
const STAGING = beside("staging: {endpoints: ['127.0.0.1:12379'], backup: {stores: [offsite]}, maintenance: {keep: 2h}}");
const SAME_ETCD: Host = { advertised: ['http://192.0.2.9:2379', 'http://127.0.0.1:2379'] };
const NOT_ROOT: Host = { denied: Object.keys(SECRETS) };
const edited = (from: string | RegExp, to: string): Host => ({ file: FILE.replace(from, to) });

function load(line: string, { file = FILE, env = {}, denied = [], advertised = [] }: Host = {}): Promise<LoadedConfig> {
  const [name = '', ...given] = line.split(' --');
  if (!isCommandName(name)) throw new Error(`${name} is no command`);
  const pairs = given.map((flag) => /^(\S+) ?(.*)$/.exec(flag)!.slice(1) as [string, string]);
  const flags = Object.fromEntries(pairs.map(([flag, value]) => [camelCase(flag), value === '' || value]));
  const texts: Readonly<Record<string, string>> = { ...SECRETS, [DEFAULT_FILE]: file };
  const files: FileAccess = {
    read(path) {
      if (denied.includes(path) || !(path in texts)) throw systemError(path in texts ? 'EACCES' : 'ENOENT');
      return texts[path]!;
    },
    stat: (path) => (path in texts ? { kind: 'file', mode: 0o600 } : undefined),
  };
  const call = { name, args: [], flags: new Set(pairs.map(([flag]) => `--${flag}`)) };
  const uses = requirementsOf(name) ?? ['etcd', 'stores', 'daemon'];
  const input = { flags, env, files, uses, cwd: '/cwd', copy: name === 'copy', endpointsFlag: name === 'backup' };
  const identifier: Identifier = {
    fetchAdvertisedUrls: async () => [...advertised],
    isSourceOfBackups: async (cluster, _, backups) => backups.some(({ clusterId }) => clusterId === `ID of ${cluster.name}`),
  };
  return loadProtectedConfig(call, input, undefined, identifier);
}

async function settingsFor(line: string, host: Host = {}): Promise<ClusterConfig> {
  const { config, selected } = await load(line, host);
  return settingsOf(config, host.stored ?? selected.cluster ?? Object.keys(config.clusters)[0]!)!;
}

/** Whether the settings have the value of the file, by option. */
const HAS: Readonly<Record<string, (settings: ClusterConfig) => boolean>> = {
  'encryption.recipients': ({ encryption }) => encryption.recipients.includes(RECIPIENT),
  'encryption.identity': ({ encryption }) => encryption.identity?.read() === IDENTITY,
  'signing.key': ({ signing }) => signing.key?.origin === 'credential main.signing-key',
  'signing.trusted': ({ signing }) => signing.trusted.includes(TRUSTED),
  'maintenance.compaction': ({ maintenance }) => maintenance.compaction === 'off',
  'maintenance.keep': ({ maintenance }) => 'ms' in maintenance.keep && maintenance.keep.ms === 72 * HOUR_MS,
  'maintenance.emergencyKeep': ({ maintenance }) => maintenance.emergencyKeep.ms === 24 * HOUR_MS,
  'maintenance.emergencyKeepRevisions': ({ maintenance }) => maintenance.emergencyKeep.revisions === 50_000,
};
const ALL = Object.keys(HAS);
const without = (...options: string[]): string[] => ALL.filter((path) => !options.some((option) => path.includes(option)));
const TO_READ = without('recipients');
const ONLY_IDENTITY = ['encryption.identity'];

test('the table covers every protection', () => {
  expect(PROTECTION_OPTIONS.map(({ path }) => path).filter((path) => !path.endsWith('File'))).toEqual(expect.arrayContaining(ALL));
  expect(PROTECTION_OPTIONS.filter(({ path }) => !ALL.includes(path.replace(/File$/, '')))).toMatchObject([
    { path: 'maintenance.enabled' },
  ]);
});

test.each<[string, string, Host, readonly string[]]>([
  ['the file', 'backup', {}, ALL],
  ['--config', `restore --config ${DEFAULT_FILE} --from /mirror`, {}, ALL],
  ['the name of a store', 'backup --to offsite', { env: { ETCDCTL_ENDPOINTS: 'localhost:2379' } }, ALL],
  ['--no-config', 'backup --no-config --to /srv/backups', {}, []],

  ['a cron line beside the service', 'run --to /mnt/usb --keep-last 3', {}, ALL],
  ['another spelling of the endpoint', 'backup --to /mnt/usb --endpoints http://localhost:2379', {}, ALL],
  ['the variable of etcdctl', 'backup --to /mnt/usb', { env: { ETCDCTL_ENDPOINTS: '127.0.0.1:2379' } }, ALL],
  ['another name for the same etcd', 'backup --to /mnt/usb --cluster nightly', {}, ALL],
  ['one etcd twice in the file', 'run --to /mnt/usb', beside("often: {endpoints: ['127.0.0.1:2379'], maintenance: {enabled: false}}"), ALL],
  ['maintenance', 'maintain --endpoints 127.0.0.1:2379', {}, TO_READ],
  ['a load balancer and a directory of the file', `backup ${BALANCER} --to /srv/backups/`, {}, ALL],
  ['a load balancer and a bucket of the file', `run ${BALANCER} --to s3://backups/etcd --cluster main`, {}, ALL],
  ['a load balancer and an uncommon name', `backup ${BALANCER} --to /mnt/usb --cluster prod`, PROD, ALL],
  ['a load balancer and the name of one of two clusters', `backup ${BALANCER} --to /srv/backups --cluster main`, TWO_CLUSTERS, ALL],
  ['a load balancer and a store of clusters that differ', `backup ${BALANCER} --to /srv/backups`, TWO_CLUSTERS, []],
  ['another member', `backup ${BALANCER} --to /mnt/usb`, SAME_ETCD, ALL],
  ['another member beside a second cluster', `run ${BALANCER} --to /srv/backups`, { ...TWO_CLUSTERS, ...SAME_ETCD }, ALL],
  ['maintenance through another member', `maintain ${BALANCER}`, SAME_ETCD, TO_READ],
  ['a recovery through another member', `recover ${BALANCER} --from /mnt/usb`, SAME_ETCD, ALL],

  ['a second etcd with other members', `run ${BALANCER} --to /mnt/usb`, { advertised: ['http://192.0.2.8:2379'] }, []],
  ['a second etcd', `run ${SECOND_ETCD} --to /mnt/usb`, {}, []],
  ['a second etcd that is called main', `backup ${SECOND_ETCD} --to /mnt/usb --cluster main`, {}, []],
  ['a second etcd with its own name in the same store', `backup ${SECOND_ETCD} --to /srv/backups --cluster events`, {}, []],
  ['a second etcd of the file', `backup ${SECOND_ETCD} --to /srv/backups`, TWO_CLUSTERS, []],
  ['the maintenance of a second etcd', `maintain ${SECOND_ETCD}`, {}, []],
  ['the recovery of a second etcd', `recover ${SECOND_ETCD} --from /mnt/usb`, {}, ONLY_IDENTITY],
  [
    'the backups of a second etcd',
    'restore --from /mnt/usb',
    { stored: 'events', env: { ETCDCTL_ENDPOINTS: '127.0.0.1:2379' } },
    ONLY_IDENTITY,
  ],
  ['the backups of a second etcd in the same store', 'restore --from /srv/backups --cluster events', {}, ONLY_IDENTITY],
  ['the backups of the unsigned one of two clusters', 'restore --from /srv/backups', { ...TWO_CLUSTERS, stored: 'events' }, ONLY_IDENTITY],

  ['a mirror', 'restore --from /mirror', { stored: 'main' }, TO_READ],
  ['a mirror and a name', 'export --from /mirror --cluster main', TWO_CLUSTERS, TO_READ],
  ['a mirror, with --to', 'get --to /mirror', { ...TWO_CLUSTERS, stored: 'main' }, TO_READ],
  ['the backups of a cron line', 'restore --from /mnt/usb', { ...PROD, stored: 'default' }, TO_READ],
  ['unnamed backups beside two clusters', 'restore --from /mnt/usb', TWO_CLUSTERS, [...ONLY_IDENTITY, 'signing.trusted']],
  [
    'the backups of another name, for the etcd of the file',
    'get --put --endpoints 127.0.0.1:2379 --from /b --cluster b',
    {},
    without('recipients', 'trusted'),
  ],
  ['a recovery from another name', 'recover --endpoints 127.0.0.1:2379 --from /b --cluster b', {}, without('trusted')],
  ['the recovery of an unsigned etcd of the file', `recover ${SECOND_ETCD} --from /mnt/usb`, TWO_CLUSTERS, ONLY_IDENTITY],
  ['unnamed backups in their store', 'restore --from /srv/backups', TWO_CLUSTERS, [...ONLY_IDENTITY, 'signing.trusted']],
  ['a name that someone has put into the store', 'restore --from /srv/backups', { stored: 'forged' }, TO_READ],
  ['a restore into another etcd of the file', `restore ${SECOND_ETCD} --from /mirror --cluster main`, STAGING, TO_READ],
  ['unnamed backups for another etcd of the file', `restore ${SECOND_ETCD} --from /srv/backups`, STAGING, TO_READ],
  ['a recovery into an empty store beside two clusters', 'recover --to /mnt/usb', STAGING, ALL],
  ['a recovery from a mirror', 'recover --from /mirror', { stored: 'main' }, ALL],
  ['a recovery of unnamed backups', 'recover --from /mnt/usb', {}, ALL],

  ['an import to a store of the file', 'import --to /srv/backups', {}, without('trusted')],
  ['an import to another store', 'import --to /mnt/usb --cluster main', {}, []],
  ['a copy from a store of the file', 'copy --from /srv/backups --to /mnt/usb', {}, without('trusted')],
  ['a copy between other stores', 'copy --from /mnt/usb --to /mnt/other', {}, ONLY_IDENTITY],

  ['a user who is not root', 'run --to /mnt/usb', NOT_ROOT, without('identity', 'signing.key')],
  ['a user who is not root and reads', 'restore --from /mnt/usb', NOT_ROOT, without('encryption', 'signing.key')],
  ['a user who may not read the file', 'backup --to /srv/backups', { denied: [DEFAULT_FILE] }, []],

  ['--recipients', `backup --to /mnt/usb --recipients ${OTHER_RECIPIENT}`, {}, without('recipients')],
  ['--identity-file', 'backup --to /mnt/usb --identity-file /other', {}, without('identity')],
  ['--signing-key-file', 'run --to /mnt/usb --signing-key-file /key', {}, without('signing.key')],
  ['--signing-trusted', `restore --from /mirror --signing-trusted ${OTHER_TRUSTED}`, {}, without('recipients', 'trusted')],
  ['--compaction', 'run --to /mnt/usb --compaction auto --keep-history 5m', {}, without('compaction', 'maintenance.keep')],
  ['--compaction off, which an emergency limit would lift', 'run --to /mnt/usb --compaction off', {}, without('emergency')],
  ['--accept-less-protection', 'backup --to /mnt/usb --accept-less-protection', {}, without('recipients')],
  ['variables with looser limits', 'run --to /mnt/usb', { env: { ETCD_WARDEN_COMPACTION: 'on', ETCD_WARDEN_KEEP_HISTORY: '5m' } }, ALL],
  ['a variable with the key of the call', 'run --to /mnt/usb', { env: { ETCD_WARDEN_RECIPIENTS: OTHER_RECIPIENT } }, without('recipients')],
  ['an empty variable', 'run --to /mnt/usb', { env: { ETCD_WARDEN_RECIPIENTS: '', ETCD_WARDEN_SIGNING_TRUSTED: '' } }, ALL],

  ['a misspelled key', 'backup --to /mnt/usb', edited('keepDaily', 'keepDayly'), ALL],
  ['an invalid value', 'restore --from /mirror', edited('keepDaily: 7', 'keepDaily: many'), TO_READ],
  ['an invalid store', 'backup --to /mnt/usb', edited('type: s3', 'type: s4'), ALL],
  ['misspelled endpoints', 'backup --to /mnt/usb', edited('endpoints', 'endpionts'), ALL],
  ['a misspelled limit of compaction', 'run --to /mnt/usb', edited('compaction', 'compacton'), ALL],
  ['a file that is no YAML', 'run --to /mnt/usb', edited('stores:', 'stores: ['), ['maintenance.compaction']],
])('%s: `%s`', async (_, line, host, expected) => {
  const settings = await settingsFor(line, host);
  expect(ALL.filter((path) => HAS[path]!(settings))).toEqual(expected);
});

test('a call with flags gets neither the password nor the rules of the file', async () => {
  const settings = await settingsFor(`backup ${BALANCER} --to /srv/backups`);
  expect(settings).toMatchObject({ name: 'default', user: undefined, password: undefined, retention: { keepDaily: 0 } });
});

test('inherited limits never compact more than the defaults', async () => {
  const host = edited(/maintenance: .*/, "maintenance: {compaction: 'on', keep: 100, emergencyKeep: 1m}");
  expect((await settingsFor('run --to /mnt/usb', host)).maintenance).toMatchObject({
    compaction: 'auto',
    keep: { ms: HOUR_MS },
    minKeep: { revisions: 100 },
    emergencyKeep: { ms: 600_000 },
    setBy: { keep: undefined, emergencyKeep: 'configuration' },
  });
});

test.each([
  ['run --to /mnt/usb', 'off'],
  ['run --to /mnt/usb --compaction auto', 'auto'],
  [`run ${SECOND_ETCD} --to /mnt/usb`, 'auto'],
  ['restore --from /mnt/usb', 'auto'],
])('beside a service without maintenance, `%s` may defragment, and has the compaction %s', async (line, compaction) => {
  const host = edited(/maintenance: .*/, 'maintenance: {enabled: false}');
  expect((await settingsFor(line, host)).maintenance).toMatchObject({ enabled: true, compaction });
});

test('inherited recipients allow --backup-files', async () => {
  expect((await settingsFor('backup --to /mnt/usb --backup-files /etc/ssl')).backup.files).toEqual(['/etc/ssl']);
  await expect(load(`backup ${SECOND_ETCD} --to /mnt/usb --backup-files /etc/ssl`)).rejects.toThrow('encryption.recipients as well');
});

test.each<[string, Host, string | undefined]>([
  ['backup --to /mnt/usb', edited(/recipients: \S+/, ''), 'named'],
  ['backup --to /mnt/usb', { ...edited(/recipients: \S+/, ''), ...NOT_ROOT }, 'named'],
  ['verify --from /srv/backups', {}, 'found'],
  ['verify --from /mnt/usb', {}, 'borrowed'],
  [`backup --to /srv/backups --recipients ${OTHER_RECIPIENT}`, {}, 'borrowed'],
])('an identity encrypts only without recipients, and must fit only in its own store: `%s`', async (line, host, origin) => {
  expect((await settingsFor(line, host)).encryption.identityOrigin).toBe(origin);
});

test.each<[string, Host, string]>([
  ['run --to /mnt/usb', NOT_ROOT, 'if-signed'],
  ['backup --to /mnt/usb --signing-key-file /key', {}, 'if-signed'],
  [`prune ${SECOND_ETCD} --from /mnt/usb`, {}, 'if-signed'],
  ['backup --to /srv/backups', NOT_ROOT, 'inherited'],
  ['prune --from /mirror --cluster prod', PROD, 'inherited'],
  ['restore --from /mnt/usb', NOT_ROOT, 'inherited'],
  ['export --from /mnt/usb', TWO_CLUSTERS, 'inherited'],
  ['restore --from /mnt/usb', beside("default: {endpoints: ['127.0.0.1:12379']}"), 'if-signed'],
  ['recover --from /mnt/usb', {}, 'inherited'],
])('trusted keys always apply to restores, and to the stores and names of the file: `%s`', async (line, host, origin) => {
  expect((await settingsFor(line, host)).signing.hostFile).toBe(origin);
});

test.each<[string, boolean]>([
  ['restore --from /mnt/usb', true],
  ['run --to /mnt/usb', true],
  ['restore --from /srv/backups', false],
  [`restore --from /mnt/usb --signing-trusted ${TRUSTED}`, false],
])('only inherited keys know that a store is not of the file: `%s`', async (line, expected) => {
  expect((await settingsFor(line)).signing.isForOtherStores).toBe(expected);
});

test('a reader of unnamed backups trusts the keys of all clusters', async () => {
  const host = beside(`events: {endpoints: ['127.0.0.1:12379'], signing: {keyFile: /key, trusted: ['${OTHER_TRUSTED}']}}`);
  expect((await settingsFor('recover --from /mnt/usb', host)).signing.trusted).toEqual([OTHER_TRUSTED, TRUSTED]);
});

test.each<[string, Host, string, string]>([
  ['restore --from /mnt/usb', {}, 'main', 'off'],
  ['restore --from /mnt/usb', {}, 'another etcd', 'auto'],
  ['restore --from /srv/backups --cluster default', {}, 'another etcd', 'auto'],
  ['recover --from /mnt/usb', {}, 'another etcd', 'auto'],
  ['restore --from /mnt/usb', TWO_CLUSTERS, 'main', 'off'],
  ['restore --from /mnt/usb', TWO_CLUSTERS, 'events', 'auto'],
])('unnamed backups get the limits of compaction by their cluster ID: `%s` (%#)', async (line, host, owner, compaction) => {
  const { settingsForBackups } = await load(line, host);
  const settings = await settingsForBackups!('default', [{ clusterId: `ID of ${owner}` }], new AbortController().signal);
  expect(settings).toMatchObject({ maintenance: { compaction }, signing: { trusted: [TRUSTED] } });
});

test.each<[string, string | undefined]>([
  ['', undefined],
  ["    # encryption: {recipients: [age1…]} is what you'd add", undefined],
  ['    user: "root" # no encryption yet', undefined],
  ['clusterDefault: {retention: {keepLast: 1}}', undefined],
  ['    encrpytion:', 'unread'],
  [`    user: 'a #b', keys: [${RECIPIENT}]`, 'unread'],
  ['\0', 'unread'],
])('a broken file may hide a key only if its text has a sign of one: %j', async (line, hostFile) => {
  const start = line.startsWith('cluster') ? '' : 'stores: [\n';
  const file = `${start}clusters:\n  main:\n    endpoints: ['127.0.0.1:2379']\n${line}\n`;
  expect((await settingsFor('backup --to /mnt/usb', { file })).encryption.hostFile).toBe(hostFile);
});

test('a reader tries the identities of all clusters', async () => {
  const file = `${FILE}  events: {endpoints: [192.0.2.1:1], encryption: {identityFile: /other}}`;
  expect((await settingsFor('verify --from /mnt/usb', { file })).encryption.identity!.read()).toBe(`${IDENTITY}\n${OTHER_IDENTITY}`);
});

test.each<[string | RegExp, string, string | undefined, string | undefined]>([
  ['keepDaily', 'keepDayly', 'inherited', 'inherited'],
  ['recipients', 'recipents', 'inherited', 'inherited'],
  ['encryption', 'encrytion', 'unread', 'inherited'],
  [/recipients: .*/, 'recipients: [age1typo]}', 'unread', 'inherited'],
  ['trusted', 'trustd', 'inherited', 'unread'],
  ['clusters', 'clustres', 'unread', 'unread'],
  ['stores:', 'stores: [', 'unread', 'unread'],
  [/ +encryption[^]*/, '    unknown: 1', undefined, undefined],
])('after %s became %j, the encryption is %s, and the trusted keys are %s', async (from, to, encryption, signing) => {
  const settings = await settingsFor('recover --from /mirror', edited(from, to));
  expect([settings.encryption.hostFile, settings.signing.hostFile]).toEqual([encryption, signing]);
});

test.each<[string, Host, string[]]>([
  ['backup --to /srv/backups', {}, []],
  ['backup --to ./offsite', {}, []],
  ['backup --to Offsite', {}, ['did you mean the store offsite']],
  ['backup --to /mnt/usb', NOT_ROOT, ['(credential main.signing-key) cannot be read']],
  ['list --from /mnt/usb', NOT_ROOT, []],
  ['backup --to offsite', { denied: [DEFAULT_FILE] }, ['no permission to read']],
  ['backup --to d', edited('stores:', 'stores: ['), ['has a mistake that may hide protection']],
  ['backup --to backup', { file: '{ backup: ' }, []],
  ['backup --to offsite --quiet', { denied: [DEFAULT_FILE] }, []],
])('`%s` warns only of what it cannot use', async (line, host, warnings) => {
  expect((await load(line, host)).warnings).toEqual(warnings.map((text) => expect.stringContaining(text)));
});

test('`config print` shows the source of each value', async () => {
  const { origins } = printedConfig(await load('config --to /mnt/usb --keep-history 5m'));
  expect(origins).toMatchObject({
    'clusters.default.encryption.recipients': `${DEFAULT_FILE}:9:30`,
    'clusters.default.signing.trusted': expect.stringContaining(`${DEFAULT_FILE}:10:`),
    'clusters.default.maintenance.keep': '--keep-history',
  });
});

test.each([
  ['list --from /srv/backups', {}, true],
  ['list --from /mnt/usb', {}, false],
  ['list --from /srv/backups --no-config', { noConfig: true }, false],
])('a command that `%s` suggests repeats --no-config, and names no key of a cluster that may be another', async (line, options, hasKey) => {
  const { config } = await load(line);
  const flags = suggestionsOf({ options, config, cluster: undefined, directory: '/' }).flagsFor(['hold', 'latest']);
  expect([flags.includes('--signing-key-file'), flags.includes('--no-config')]).toEqual([hasKey, 'noConfig' in options]);
});

describe('the name of a store', () => {
  test.each<[string, Host]>([
    ['backup --to offsite', { env: { ETCDCTL_ENDPOINTS: 'http://127.0.0.1:2379' } }],
    ['restore --from offsite', { env: { ETCDCTL_ENDPOINTS: '127.0.0.1:12379' } }],
    ['copy --from /mnt/usb --to offsite', { env: { ETCDCTL_ENDPOINTS: '127.0.0.1:12379' } }],
  ])('selects the file: `%s`', async (line, host) => {
    const { config, selected } = await load(line, host);
    expect([config.file, selected.to]).toEqual([DEFAULT_FILE, ['offsite']]);
  });

  test.each<[string, Host, string]>([
    ['backup --to offsite --keep-last 3', {}, 'no --keep-last'],
    [`backup --to offsite ${BALANCER}`, {}, 'no --endpoints'],
    [`backup ${BALANCER}`, { env: { ETCD_WARDEN_TO: 'offsite' } }, 'no --endpoints'],
    ['backup --to offsite', { env: { ETCDCTL_ENDPOINTS: '127.0.0.1:12379' } }, 'ETCDCTL_ENDPOINTS names none'],
    ['backup --to offsite', edited('keepDaily', 'keepDayly'), 'keepDayly'],
    ['backup --to offsite', edited('type: s3', 'type: s4'), 's4'],
    ['backup --to offsite', edited('stores:', 'stores: ['), 'the configuration has'],
  ])('is refused in a conflict, and never means a directory: `%s`', async (line, host, message) => {
    const hint = expect.stringContaining('write ./offsite');
    await expect(load(line, host)).rejects.toMatchObject({ message: expect.stringContaining(message), hint });
  });
});

describe('an environment variable beside a file', () => {
  const plain = (options: string, store = ''): string =>
    `stores: {disk: {type: local, path: /srv/backups, ${store}}}\nclusters: {main: {endpoints: ['127.0.0.1:2379'], ${options}}}`;
  const RULE = 'retention: {keepDaily: 7}';

  test.each<[string, string, string, object]>([
    ['RECIPIENTS', RECIPIENT, RULE, { encryption: { recipients: [RECIPIENT] } }],
    ['IDENTITY_FILE', '/other', RULE, { encryption: { identity: { file: '/other' }, identityOrigin: 'borrowed' } }],
    ['SIGNING_TRUSTED', TRUSTED, RULE, { signing: { trusted: [TRUSTED] } }],
    ['COMPACTION', 'OFF', "maintenance: {compaction: 'on'}", { maintenance: { compaction: 'off' } }],
    ['MAINTENANCE', 'false', RULE, { maintenance: { enabled: false } }],
    ['KEEP_HISTORY', '3h', RULE, { maintenance: { keep: { ms: 3 * HOUR_MS }, setBy: { keep: undefined } } }],
    ['KEEP_LAST', '100', RULE, { retention: { keepLast: 100, keepDaily: 7 } }],
    ['KEEP_DAILY', '30', RULE, { retention: { keepDaily: 30 } }],
    ['KEEP_WITHIN', '6m', 'retention: {keepWithin: 2d}', { retention: { ambiguity: expect.stringContaining('KEEP_WITHIN') } }],
  ])('adds protection: %s', async (name, value, options, expected) => {
    const { config, warnings } = await load('list', { file: plain(options), env: { [`ETCD_WARDEN_${name}`]: value } });
    expect(config.clusters['main']).toMatchObject(expected);
    expect(warnings.join()).not.toContain('ignored');
  });

  test.each<[string, string, string, object]>([
    ['RECIPIENTS', OTHER_RECIPIENT, `encryption: {recipients: [${RECIPIENT}]}`, { encryption: { recipients: [RECIPIENT] } }],
    ['SIGNING_TRUSTED', OTHER_TRUSTED, `signing: {trusted: ['${TRUSTED}']}`, { signing: { trusted: [TRUSTED] } }],
    ['SIGNING_KEY_FILE', '/missing', RULE, { signing: { key: { origin: 'credential main.signing-key' } } }],
    ['COMPACTION', 'on', RULE, { maintenance: { compaction: 'auto' } }],
    ['EMERGENCY_KEEP', '1h', "maintenance: {compaction: 'off'}", { maintenance: { setBy: { emergencyKeep: undefined } } }],
    ['KEEP_HISTORY', '5m', 'maintenance: {keep: 2h}', { maintenance: { keep: { ms: 2 * HOUR_MS } } }],
    ['KEEP_DAILY', '3', RULE, { retention: { keepDaily: 7 } }],
    ['KEEP_LAST', '3', '', { retention: { keepLast: 0 } }],
    ['MAX_REMOVALS', '500', RULE, { retention: { maxRemovals: 50 } }],
  ])('takes none away, and is then ignored with a warning: %s', async (name, value, options, expected) => {
    const { config, warnings } = await load('backup', { file: plain(options), env: { [`ETCD_WARDEN_${name}`]: value } });
    expect(config.clusters['main']).toMatchObject(expected);
    expect(warnings).toContain(`ETCD_WARDEN_${name} is ignored because there is a configuration file`);
  });

  test('adds a keep rule to a store with its own rules', async () => {
    const { retention } = await settingsFor('prune', { file: plain('', 'retention: {keepLast: 1}'), env: { ETCD_WARDEN_KEEP_DAILY: '9' } });
    expect(retention).toMatchObject({ keepDaily: 0, stores: { disk: { keepLast: 1, keepDaily: 9 } } });
  });

  test('adds trusted keys to watched clusters', async () => {
    const host = { file: `${plain(RULE)}\nwatch: true`, env: { ETCD_WARDEN_SIGNING_TRUSTED: TRUSTED }, stored: 'team' };
    expect((await settingsFor('list', host)).signing.trusted).toEqual([TRUSTED]);
  });

  test.each(['COMPACTION', 'KEEP_LAST', 'SIGNING_TRUSTED'])('stops the command if it is invalid: %s', async (name) => {
    await expect(load('prune', { file: plain(RULE), env: { [`ETCD_WARDEN_${name}`]: 'of' } })).rejects.toThrow(`ETCD_WARDEN_${name}`);
  });
});
