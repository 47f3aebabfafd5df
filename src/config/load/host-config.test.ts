import { generateIdentity, identityToRecipient } from 'age-encryption';
import { expect, test } from 'vitest';
import { DEFAULT_FILE } from './default-file.ts';
import type { Flags } from './given-values.ts';
import { type StoreUse, withHostIdentity, withSecondNameWarning } from './host-config.ts';
import { loadConfig, type LoadInput } from './load.ts';

const [IDENTITY, OTHER] = [await generateIdentity(), await generateIdentity()];
const CONFIG = `
clusters: {main: {endpoints: [a:1], encryption: {identity: 'credential:age-identity'}}}
stores: {disk: {type: local, path: /srv/backups}, bucket: {type: s3, bucket: backups, prefix: etcd}}`;
const HOST = { [DEFAULT_FILE]: CONFIG, '/etc/credstore/etcd-warden.age-identity': IDENTITY, '/other': OTHER };

function inputOf(flags: Flags, host: Readonly<Record<string, string>> = HOST): LoadInput {
  return {
    flags,
    env: {},
    cwd: '/srv',
    files: { read: (path) => host[path]!, stat: (path) => (path in host ? { kind: 'file', mode: 0o600 } : undefined) },
  };
}

function identityOf(input: LoadInput, use?: StoreUse): string | undefined {
  const { clusters } = withHostIdentity(loadConfig(input), input, use).config;
  return Object.values(clusters)[0]!.encryption.identity?.read();
}

test.each(['/srv/backups', './backups/', 's3://backups/etcd/'])('--from %s gets the identity of the service that stores there', (from) => {
  expect(identityOf(inputOf({ from }))).toBe(IDENTITY);
});

test('--to gets the identity only where it means --from', () => {
  expect(identityOf(inputOf({ to: '/mnt' }), { isToASource: true })).toBe(IDENTITY);
  expect(identityOf(inputOf({ to: '/mnt' }))).toBeUndefined();
});

test('--identity-file wins, and other stores and clusters may use the identity too', () => {
  expect(identityOf(inputOf({ from: '/srv/backups', identityFile: '/other' }))).toBe(OTHER);
  expect(identityOf(inputOf({ from: '/mnt' }))).toBe(IDENTITY);
  expect(identityOf(inputOf({ from: '/srv/backups', cluster: 'staging' }))).toBe(IDENTITY);
});

test('--from another store may use the identities of all clusters of the host', () => {
  const text = CONFIG.replace('{main:', '{events: {endpoints: [b:1], encryption: {identityFile: /other}}, main:');
  expect(identityOf(inputOf({ from: '/mnt' }, { ...HOST, [DEFAULT_FILE]: text }))).toBe(`${OTHER}\n${IDENTITY}`);
});

test('--recipients hides the identity, unless they are only for the backup after a restore', async () => {
  const input = inputOf({ from: '/srv/backups', recipients: await identityToRecipient(OTHER) });
  expect(identityOf(input)).toBeUndefined();
  expect(identityOf(input, { areRecipientsForNewBackup: true })).toBe(IDENTITY);
});

test('--from works with an invalid file, and for a user who cannot read the identity', () => {
  for (const text of ['nonsense', CONFIG]) expect(identityOf(inputOf({ from: '/srv/backups' }, { [DEFAULT_FILE]: text }))).toBeUndefined();
});

test("--to warns before it gives the service's store a second cluster that nobody has named", () => {
  const warningsOf = (flags: Flags): string => withSecondNameWarning(loadConfig(inputOf(flags)), inputOf(flags)).warnings.join();
  expect(warningsOf({ to: '/srv/backups' })).toContain('uses this store for the cluster main');
  for (const flags of [{ to: '/mnt' }, { to: '/srv/backups', cluster: 'staging' }]) expect(warningsOf(flags)).not.toContain('--to ignores');
});
