import { expect, test } from 'vitest';
import type { Environment, Flags } from '../config/load/given-values.ts';
import { loadConfig } from '../config/load/load.ts';
import { configFlagsOf } from './config-flags.ts';
import { suggestionsOf } from './current-flags.ts';

const RECIPIENT = 'age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p';
const OPTIONS = { from: ['/backups'], recipients: [RECIPIENT], signingKeyFile: 'key', backupFiles: ['kubeadm', './haproxy'] };
const SIGNING = '--signing-key-file /srv/key';
const ALL = `--recipients ${RECIPIENT} ${SIGNING} --backup-files kubeadm --backup-files /srv/haproxy`;

function configOf(flags: Flags, env: Environment = {}, text = '') {
  const files = { read: () => text, stat: (path: string) => (path === '/srv/key' ? ({ kind: 'file', mode: 0o600 } as const) : undefined) };
  return loadConfig({ flags, env, cwd: '/srv', files, uses: [] }).config;
}

/** Returns the flags after the store, without the default endpoint that the daemon adds. */
function protectionIn(flags: readonly string[]): string {
  return flags.join(' ').replace(/^--(?:to|from) \/backups ?(?:--endpoints \S+ ?)?/, '');
}

function inCommand(line: string, options: Flags, config = configOf(options)): string {
  return protectionIn(suggestionsOf({ options, config, cluster: undefined, directory: '/srv' }).flagsFor(line.split(' ')));
}

test.each([
  ['backup', ALL],
  ['recover', ALL],
  ['doctor', ALL],
  ['restore --latest --plan', ALL],
  ['import a.db', `--recipients ${RECIPIENT} ${SIGNING}`],
  ['restore --latest', SIGNING],
  ['accept-cluster', SIGNING],
  ['release b1', SIGNING],
  ['sign', SIGNING],
  ['list', ''],
])('without a file, a suggested `%s` keeps the protection that it needs, in a command and in the daemon', (line, expected) => {
  const config = configOf(OPTIONS);
  expect(inCommand(line, OPTIONS)).toBe(expected);
  expect(protectionIn(configFlagsOf(config, config.clusters['default']!)(line.split(' ')))).toBe(expected);
});

test('a command that loads no settings, such as `doctor --log`, passes its flags on', () => {
  for (const flag of ALL.split(/ (?=--)/)) expect(inCommand('recover', OPTIONS, configOf({}))).toContain(flag);
});

test('a signing key from a pipe gets a placeholder, and one from the environment no flag', () => {
  const store = { from: ['/backups'] };
  expect(inCommand('backup', { ...store, signingKeyFile: '/dev/fd/63' })).toBe('--signing-key-file FILE');
  expect(inCommand('backup', store, configOf(store, { ETCD_WARDEN_SIGNING_KEY: 'secret' }))).toBe('');
});

test('host files that have their own stores do not go to the others', () => {
  const backup = '{files: [kubeadm], filesStores: [vault]}';
  const text = `
stores: {disk: {type: local, path: /backups}, vault: {type: local, path: /vault}}
clusters: {main: {endpoints: [a:1], backup: ${backup}, encryption: {recipients: [${RECIPIENT}]}}}`;
  const config = configOf({ config: '/w.yaml' }, {}, text);
  const flags = configFlagsOf(config, config.clusters['main']!)(['recover', '--endpoints', 'b:1']);
  expect(flags).toContain('--recipients');
  expect(flags).not.toContain('--backup-files');
});

test('a recovery gets no flag for an identity that it finds itself, because the flag would make it encrypt', () => {
  const config = configOf({ from: ['/backups'], identityFile: '/srv/key' });
  expect(inCommand('recover ID --from DIRECTORY', { from: ['/backups'] }, config)).toBe('');
});
