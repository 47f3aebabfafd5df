import { generateIdentity } from 'age-encryption';
import { expect, test } from 'vitest';
import { publicKeyLine } from '../../util/ssh-fields.ts';
import { PREFER_CONFIG, PREFER_STORES } from './default-file.ts';
import type { Environment, Flags } from './given-values.ts';
import { loadConfig, type LoadedConfig, type LoadInput } from './load.ts';
import { readPreference } from './preferred-file.ts';

const FILE = '/etc/warden.yaml';
const KEYS = { '/identity': `${await generateIdentity()}\n`, '/other': await generateIdentity() };
const CONFIG = `
clusters: {main: {endpoints: [a:1], retention: {keepLast: 24}, encryption: {identityFile: /identity}}}
stores:
  disk: {type: local, path: /srv/backups}
  bucket: {type: s3, bucket: backups, endpoint: 'https://s3.example.org', profile: backup}`;
const FLAGS = { from: ['s3://backups'], s3Endpoint: 'https://s3.example.org', cluster: 'main', identityFile: '/identity' };

function load(text: string | undefined, flags: Flags = {}, env: Environment = {}): LoadedConfig {
  const host: Readonly<Record<string, string | undefined>> = { ...KEYS, [FILE]: text };
  const input: LoadInput = {
    flags: { ...FLAGS, ...flags },
    env: { [PREFER_CONFIG]: FILE, ...env },
    uses: ['stores'],
    files: { read: (path) => host[path]!, stat: (path) => (host[path] === undefined ? undefined : { kind: 'file', mode: 0o600 }) },
  };
  const { overrides, warnings } = readPreference(input);
  const loaded = loadConfig({ ...input, flags: { ...input.flags, ...overrides } });
  return { ...loaded, warnings: [...warnings, ...loaded.warnings] };
}

test('a host with the same configuration uses it, with all of its stores', () => {
  const config = { file: FILE, stores: { bucket: { profile: 'backup' } }, clusters: { main: { backup: { stores: ['disk', 'bucket'] } } } };
  expect(load(CONFIG)).toMatchObject({ config, warnings: [] });
});

test('a host without the file uses the flags, without a warning', () => {
  expect(load(undefined)).toMatchObject({ config: { file: undefined }, warnings: [] });
});

test('a store that the plan leaves out stays out, and a copied change log stays in', () => {
  const env = { [PREFER_STORES]: 'bucket' };
  expect(load(CONFIG, {}, env).selected.from).toEqual(['bucket']);
  expect(load(CONFIG, { from: ['/staged', ...FLAGS.from] }, env).selected.from).toEqual(['local', 'bucket']);
});

test('a snapshot file gets the identity of the configuration', () => {
  expect(load(CONFIG, { from: undefined, s3Endpoint: undefined, cluster: undefined }).config.file).toBe(FILE);
});

test.each<[string, string, Flags]>([
  ['is invalid', 'nonsense', {}],
  ['has another cluster', CONFIG, { cluster: 'staging' }],
  ['has another prefix', CONFIG, { from: ['s3://backups/other'] }],
  ['has another server', CONFIG, { s3Endpoint: 'https://other.example.org' }],
  ['has another identity', CONFIG, { identityFile: '/other' }],
  ['would not verify the signature', CONFIG, { signingTrusted: [publicKeyLine(Buffer.alloc(32, 1))] }],
])('a host whose file %s warns, and uses the flags', (_, text, flags) => {
  const warnings = [expect.stringContaining(`using the flags instead of ${FILE}`)];
  expect(load(text, flags)).toMatchObject({ config: { file: undefined }, warnings });
});
