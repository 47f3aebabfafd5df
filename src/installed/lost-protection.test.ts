import { expect, test } from 'vitest';
import { DEFAULT_FILE } from '../config/load/default-file.ts';
import type { Flags } from '../config/load/given-values.ts';
import { loadConfig, type LoadInput } from '../config/load/load.ts';
import { findUncheckedSignatureWarning, findUnprotectedBackupWarning } from './lost-protection.ts';

const RECIPIENT = 'age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p';
const CONFIG = `
clusters: {main: {endpoints: ['127.0.0.1:1'], encryption: {recipients: [${RECIPIENT}]}, signing: {keyFile: /key, trusted: [/key.pub]}}}
stores: {disk: {type: local, path: /srv/backups}}`;

function inputOf(flags: Flags): LoadInput {
  return {
    flags,
    env: {},
    uses: [],
    files: { read: () => CONFIG, stat: (path) => (path === DEFAULT_FILE ? { kind: 'file', mode: 0o600 } : undefined) },
  };
}

test.each([
  [{}, 'not encrypted and not signed'],
  [{ endpoints: 'localhost:1' }, 'not encrypted and not signed'],
  [{ recipients: RECIPIENT }, 'not signed'],
  [{ recipients: RECIPIENT, signingKeyFile: '/key' }, undefined],
  [{ endpoints: '127.0.0.1:2' }, undefined],
  [{ config: DEFAULT_FILE }, undefined],
])('a backup to another directory with %o is reported as: %s', async (flags, state) => {
  const input = inputOf({ to: '/mnt/usb', ...flags });
  const warning = await findUnprotectedBackupWarning(loadConfig(input), input);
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
  expect(findUncheckedSignatureWarning(loadConfig(input), cluster, input) !== undefined).toBe(warns);
});
