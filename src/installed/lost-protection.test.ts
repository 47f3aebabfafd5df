import { generateKeyPairSync } from 'node:crypto';
import { generateIdentity, identityToRecipient } from 'age-encryption';
import { expect, test } from 'vitest';
import { trustedSigner, untrustedSigner } from '../../test/support/backups/signing-keys.ts';
import { DEFAULT_FILE } from '../config/load/default-file.ts';
import type { Flags } from '../config/load/given-values.ts';
import { loadConfig, type LoadInput } from '../config/load/load.ts';
import { findUncheckedSignatureWarning, withHostProtection, withHostTrust } from './lost-protection.ts';

const RECIPIENT = 'age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p';
const CONFIG = `
clusters: {main: {endpoints: ['127.0.0.1:2379'], encryption: {recipients: [${RECIPIENT}]}, signing: {keyFile: /key, trusted: [/key.pub]}}}
stores: {disk: {type: local, path: /srv/backups}}`;

const OTHER_RECIPIENT = await identityToRecipient(await generateIdentity());
const KEY = generateKeyPairSync('ed25519').privateKey.export({ type: 'pkcs8', format: 'pem' }).toString();

function inputOf(flags: Flags, text = CONFIG): LoadInput {
  return {
    flags,
    env: {},
    uses: [],
    files: {
      read: (path) => (path === '/key' ? KEY : text),
      stat: (path) => (path === DEFAULT_FILE ? { kind: 'file', mode: 0o600 } : undefined),
    },
  };
}

async function protectionOf(command: string, input: LoadInput) {
  const { config, warnings } = await withHostProtection(command, loadConfig(input), input);
  const { encryption, signing } = Object.values(config.clusters)[0]!;
  return { recipients: encryption.recipients, key: signing.key?.file, warnings };
}

test.each([
  [{}, [RECIPIENT], '/key'],
  [{ endpoints: 'localhost:2379' }, [RECIPIENT], '/key'],
  [{ recipients: OTHER_RECIPIENT }, [OTHER_RECIPIENT], '/key'],
  [{ signingKeyFile: '/own' }, [RECIPIENT], '/own'],
  [{ acceptLessProtection: true }, [], '/key'],
  [{ endpoints: '127.0.0.1:2' }, [], undefined],
])('a backup to another directory with %o has the recipients %o and the signing key %s', async (flags, recipients, key) => {
  expect(await protectionOf('backup', inputOf({ to: '/mnt/usb', ...flags }))).toEqual({ recipients, key, warnings: [] });
});

test('a user who cannot read the signing key of the host still encrypts', async () => {
  const protection = await protectionOf('backup', inputOf({ to: '/mnt/usb' }, CONFIG.replace('/key,', '/unusable,')));
  expect(protection).toEqual({ recipients: [RECIPIENT], key: undefined, warnings: [expect.stringContaining('not signed')] });
});

test.each([
  ['/mnt/usb', '/srv/backups', [RECIPIENT]],
  ['/srv/backups', '/mnt/usb', [RECIPIENT]],
  ['/mnt/usb', '/mnt/other', []],
])('a copy from %s to %s has the recipients %o', async (from, to, recipients) => {
  expect(await protectionOf('copy', { ...inputOf({ from, to }), copy: true })).toMatchObject({ recipients });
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
  ['backup', 'main', { ...SECOND_ETCD, to: '/srv/backups', cluster: 'events' }, false],
  ['recover', 'main', {}, true],
  ['recover', 'main', { user: 'root' }, true],
  ['recover', 'main', { cluster: 'events' }, false],
  ['recover', 'main', { cluster: 'events', endpoints: '127.0.0.1:2379' }, true],
  ['backup', 'main', { cluster: 'events' }, true],
  ['import', 'main', {}, false],
  ['import', 'main', { cluster: 'main' }, false],
  ['import', 'main', { to: '/srv/backups' }, true],
])('%s on a host of the cluster %s with %o inherits its recipients: %s', async (command, name, flags, inherits) => {
  const input = inputOf({ to: '/mnt/usb', ...flags }, CONFIG.replace('main', name));
  expect((await protectionOf(command, input)).recipients).toEqual(inherits ? [RECIPIENT] : []);
});

test('a backup of the default endpoint inherits nothing if the file describes another etcd', async () => {
  const input = inputOf({ to: '/mnt/usb' }, CONFIG.replace(':2379', ':2'));
  expect(await protectionOf('backup', input)).toMatchObject({ recipients: [], key: undefined });
});

test.each([
  ['default', '/mnt/usb', false],
  ['main', '/mnt/usb', false],
  ['main', '/srv/backups', true],
])('an export of %s from %s warns of unchecked signatures: %s', (cluster, from, warns) => {
  const input = inputOf({ from });
  expect(findUncheckedSignatureWarning('export', loadConfig(input), cluster, input) !== undefined).toBe(warns);
});

const [OURS, OTHERS] = [trustedSigner.publicKey, untrustedSigner.publicKey];
const TRUSTING = CONFIG.replace('/key.pub', `'${OURS}'`);

test.each([
  ['main', {}, [OURS]],
  ['main', { from: '/srv/backups/' }, [OURS]],
  ['main', { cluster: 'main' }, [OURS]],
  ['main', { cluster: 'default' }, [OURS]],
  ['main', { signingTrusted: [''] }, [OURS]],
  ['main', { signingTrusted: [OTHERS] }, [OTHERS]],
  ['main', { cluster: 'events' }, []],
  ['main', { from: '/mnt/usb', cluster: 'main' }, []],
  ['prod', { from: '/mnt/usb', cluster: 'prod' }, [OURS]],
])('on a host of the cluster %s, --from its store with %o trusts %j', (name, flags, trusted) => {
  const input = inputOf({ from: '/srv/backups', ...flags }, TRUSTING.replace('main', name));
  const [cluster] = Object.values(withHostTrust(loadConfig(input), input).config.clusters);
  expect(cluster!.signing.trusted).toEqual(trusted);
  expect(cluster!.signing.key !== undefined).toBe(trusted.includes(OURS));
});

test.each([
  [{}, [OURS]],
  [{ cluster: 'events' }, []],
])('--from a store that is shared with an unsigned cluster, with %o, trusts %j', (flags, trusted) => {
  const shared = TRUSTING.replace('clusters: {', "clusters: {events: {endpoints: ['127.0.0.1:2']}, ");
  const input = inputOf({ from: '/srv/backups', ...flags }, shared);
  const [cluster] = Object.values(withHostTrust(loadConfig(input), input).config.clusters);
  expect(cluster!.signing.trusted).toEqual(trusted);
});
