import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { generateIdentity, identityToRecipient } from 'age-encryption';
import { beforeEach, describe, expect, test } from 'vitest';
import { removeDirectory, temporaryDirectory } from '../../test/support/watchdog.ts';
import type { Environment, Flags } from '../config/load/given-values.ts';
import type { ClusterConfig } from '../config/types.ts';
import { type Draft, readDraft } from './draft.ts';
import { clusterFlagsOf, readExistingFile, shareKeys, shareStores } from './other-clusters.ts';

const IDENTITY = await generateIdentity();
const A = await identityToRecipient(IDENTITY);
const B = await identityToRecipient(await generateIdentity());
const STORES = 'stores: {near: {type: local, path: /srv/near}, far: {type: s3, bucket: far, region: eu-west-1}}';

let directory: string;
beforeEach(() => {
  const own = (directory = temporaryDirectory('other-clusters'));
  writeFileSync(join(own, 'identity'), IDENTITY, { mode: 0o600 });
  return () => removeDirectory(own);
});

interface Call {
  readonly defaults?: string;
  readonly flags?: Flags;
  readonly env?: Environment;
}

/** @param others the options of each cluster in the file */
async function draftBeside(others: readonly string[], { defaults = '', flags = {}, env = {} }: Call = {}): Promise<Draft> {
  const path = join(directory, 'config.yaml');
  const clusters = others.map((options, index) => `  c${index}: {endpoints: 'c${index}:2379', ${options}}\n`);
  const text = `clusterDefaults: {${defaults}}\nclusters:\n${clusters.join('')}${STORES}\n`;
  writeFileSync(path, text, { mode: 0o600 });
  const existing = (await readExistingFile(path, text, 'billing', { ...env }))!;
  const own = clusterFlagsOf({ ...flags, cluster: 'billing', endpoints: 'billing:2379' }, existing.loaded);
  const { draft } = readDraft(path, own, env, existing);
  shareStores(draft, existing, flags['to']);
  shareKeys(draft, existing, flags['encrypt'] === true);
  return draft;
}

async function clusterBeside(others: readonly string[], call?: Call): Promise<ClusterConfig> {
  return (await draftBeside(others, call)).load().config.clusters['billing']!;
}

describe('the stores', () => {
  test('are those that all other clusters use', async () => {
    expect((await clusterBeside(['', ''])).backup.stores).toEqual(['near', 'far']);
    expect((await clusterBeside(['', 'backup: {stores: far}', 'backup: {enabled: false}'])).backup.stores).toEqual(['far']);
  });

  test('need --to if the others share none, by name or by address', async () => {
    const others = ['backup: {stores: near}', 'backup: {stores: far}'];
    await expect(draftBeside(others)).rejects.toMatchObject({ code: 'refused', hint: expect.stringContaining('--to') });
    expect((await clusterBeside(others, { flags: { to: ['far'] } })).backup.stores).toEqual(['far']);
    expect((await clusterBeside(others, { flags: { to: ['/srv/near'] } })).backup.stores).toEqual(['near']);
  });

  test('and the daemon do not change, because the other clusters use them too', async () => {
    await expect(draftBeside([''], { flags: { to: ['/srv/new'] } })).rejects.toThrow('a store that is not in');
    await expect(draftBeside([''], { flags: { s3Region: 'us-east-1' } })).rejects.toThrow('--s3-region would change');
    await expect(draftBeside([''], { flags: { httpListen: 'off' } })).rejects.toThrow('--http-listen would change');
    const call = { flags: { s3Region: 'eu-west-1', logLevel: 'debug' }, env: { ETCD_WARDEN_HTTP_LISTEN: 'off' } };
    expect((await draftBeside([''], call)).renderOwn()).not.toMatch(/region|log|listen/);
  });
});

describe('the keys', () => {
  const encrypted = (...recipients: string[]): string => `encryption: {recipients: [${recipients.join()}], identityFile: identity}`;

  test('are those that all other clusters have', async () => {
    const { encryption } = await clusterBeside([encrypted(A, B), encrypted(A)]);
    expect([encryption.recipients, encryption.identity?.read()]).toEqual([[A], IDENTITY]);
  });

  test.each([
    ['a plain cluster', [encrypted(A), '']],
    ['other recipients', [encrypted(A), encrypted(B)]],
    ['an identity alone', ['encryption: {identityFile: identity}', '']],
    ['an unsigned cluster', ['signing: {keyFile: key}', '']],
  ])('are not guessed beside %s', async (_, others) => {
    await expect(draftBeside(others)).rejects.toMatchObject({ code: 'refused' });
  });

  test('of clusterDefaults hold although the other clusters differ', async () => {
    const cluster = await clusterBeside([encrypted(A), ''], { defaults: `encryption: {recipients: [${B}]}` });
    expect(cluster.encryption.recipients).toEqual([B]);
  });

  test('of a flag come without the identity of the others', async () => {
    const cluster = await clusterBeside([''], { defaults: encrypted(A), flags: { recipients: [B] } });
    expect(cluster.encryption).toMatchObject({ recipients: [B], identity: undefined });
  });

  test('include the signing key and the trusted keys', async () => {
    const draft = await draftBeside(["signing: {key: 'credential:signing-key', trusted: [trusted.pub]}"]);
    expect(draft.renderOwn()).toContain('key: credential:signing-key\n    trusted: [trusted.pub]');
  });

  test('are not printed if the file has them in plain text', async () => {
    const draft = await draftBeside([`encryption: {identity: ${IDENTITY}}`]);
    expect(draft.renderOwn()).not.toContain(IDENTITY);
    expect(draft.secrets.get('billing.age-identity')).toBe(IDENTITY);
  });
});

test('no user, password or heartbeat is inherited, but the other defaults are', async () => {
  const defaults = "user: root, password: hidden, backup: {heartbeatUrl: 'https://ping.test/1', retries: 7}";
  expect(await clusterBeside([''], { defaults })).toMatchObject({
    user: undefined,
    password: undefined,
    backup: { heartbeatUrl: undefined, retries: 7 },
  });
  const own = await draftBeside([''], { defaults, env: { ETCDCTL_USER: 'backup:own' } });
  expect(Object.fromEntries(own.secrets)).toEqual({ 'billing.etcd-password': 'own' });
  expect(own.load().config.clusters['billing']!.password!.read()).toBe('own');
});
