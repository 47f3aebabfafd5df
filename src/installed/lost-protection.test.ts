import { expect, test } from 'vitest';
import { DEFAULT_FILE } from '../config/load/default-file.ts';
import type { Flags } from '../config/load/given-values.ts';
import { loadConfig, type LoadInput } from '../config/load/load.ts';
import { findUncheckedSignatureWarning, findUnprotectedBackupWarning } from './lost-protection.ts';

const RECIPIENT = 'age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p';
const CONFIG = `
clusters: {main: {endpoints: ['127.0.0.1:2379'], encryption: {recipients: [${RECIPIENT}]}, signing: {keyFile: /key, trusted: [/key.pub]}}}
stores: {disk: {type: local, path: /srv/backups}}`;

function inputOf(flags: Flags, text = CONFIG): LoadInput {
  return {
    flags,
    env: {},
    uses: [],
    files: { read: () => text, stat: (path) => (path === DEFAULT_FILE ? { kind: 'file', mode: 0o600 } : undefined) },
  };
}

test.each([
  [{}, 'not encrypted and not signed'],
  [{ endpoints: 'localhost:2379' }, 'not encrypted and not signed'],
  [{ recipients: RECIPIENT }, 'not signed'],
  [{ recipients: RECIPIENT, signingKeyFile: '/key' }, undefined],
  [{ endpoints: '127.0.0.1:2' }, undefined],
  [{ config: DEFAULT_FILE }, undefined],
])('a backup to another directory with %o is reported as: %s', async (flags, state) => {
  const input = inputOf({ to: '/mnt/usb', ...flags });
  const warning = await findUnprotectedBackupWarning('backup', loadConfig(input), input);
  expect(warning?.split(',')[0]).toBe(state && `new backups are ${state}`);
});

test.each([
  ['main', {}, true],
  ['default', {}, true],
  ['staging', {}, false],
  ['main', { signingTrusted: '/key.pub' }, false],
  ['main', { config: DEFAULT_FILE }, false],
])('a restore of %s from a path with %o warns of unchecked signatures: %s', (cluster, flags, warns) => {
  const input = inputOf({ from: '/mnt/usb', ...flags });
  expect(findUncheckedSignatureWarning('restore', loadConfig(input), cluster, input) !== undefined).toBe(warns);
});

const SECOND_ETCD = { endpoints: '127.0.0.1:2' };

test.each([
  ['backup', 'main', { ...SECOND_ETCD, cluster: 'main' }, false],
  ['run', 'main', { ...SECOND_ETCD, cluster: 'main' }, false],
  ['backup', 'prod', { ...SECOND_ETCD, cluster: 'prod' }, true],
  ['backup', 'main', { ...SECOND_ETCD, to: '/srv/backups' }, true],
  ['recover', 'main', { ...SECOND_ETCD, cluster: 'main' }, true],
  ['recover', 'main', {}, true],
  ['recover', 'main', { user: 'root' }, true],
  ['recover', 'main', { cluster: 'events' }, false],
  ['recover', 'main', { cluster: 'events', endpoints: '127.0.0.1:2379' }, true],
  ['backup', 'main', { cluster: 'events' }, true],
  ['import', 'main', {}, false],
  ['import', 'main', { cluster: 'main' }, false],
  ['import', 'main', { to: '/srv/backups' }, true],
])('%s on a host of the cluster %s with %o warns of lost protection: %s', async (command, name, flags, warns) => {
  const input = inputOf({ to: '/mnt/usb', ...flags }, CONFIG.replace('main', name));
  expect((await findUnprotectedBackupWarning(command, loadConfig(input), input)) !== undefined).toBe(warns);
});

test('a backup of the default endpoint does not warn if the file describes another etcd', async () => {
  const input = inputOf({ to: '/mnt/usb' }, CONFIG.replace(':2379', ':2'));
  expect(await findUnprotectedBackupWarning('backup', loadConfig(input), input)).toBeUndefined();
});

test.each([
  ['default', '/mnt/usb', false],
  ['main', '/mnt/usb', false],
  ['main', '/srv/backups', true],
])('an export of %s from %s warns of unchecked signatures: %s', (cluster, from, warns) => {
  const input = inputOf({ from });
  expect(findUncheckedSignatureWarning('export', loadConfig(input), cluster, input) !== undefined).toBe(warns);
});
