import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import {
  ENCRYPTED_OPENSSH_KEY,
  OPENSSH_KEY,
  OPENSSH_PUBLIC,
  PEM_PUBLIC,
  untrustedSigner,
} from '../../../test/support/backups/signing-keys.ts';
import { type LoadInput, loadConfig } from './load.ts';
import type { ClusterConfig } from '../types.ts';

const directory = mkdtempSync(join(tmpdir(), 'signing-'));
afterAll(() => rmSync(directory, { recursive: true, force: true }));
writeFileSync(join(directory, 'key'), OPENSSH_KEY, { mode: 0o600 });
writeFileSync(join(directory, 'locked'), ENCRYPTED_OPENSSH_KEY, { mode: 0o600 });
writeFileSync(join(directory, 'keys.pub'), `${OPENSSH_PUBLIC} backups\n${PEM_PUBLIC}`);

function signing(lines: string, more: LoadInput = {}): ClusterConfig['signing'] {
  const config = join(directory, 'config.yaml');
  writeFileSync(
    config,
    `clusters: {main: {endpoints: ['http://127.0.0.1:2379'], retention: {keepLast: 1}, signing: {${lines}}}}\nstores: {disk: {type: local, path: ${directory}/s}}`,
  );
  return loadConfig({ flags: { config }, env: {}, ...more }).config.clusters['main']!.signing;
}

test('trusted keys are lines or files', () => {
  expect(signing(`trusted: [keys.pub, '${OPENSSH_PUBLIC} backups']`).trusted).toEqual([untrustedSigner.publicKey, OPENSSH_PUBLIC]);
  expect(signing('').trusted).toEqual([]);
});

test('an invalid key is refused with the reason', () => {
  expect(() => signing('trusted: [missing.pub]')).toThrow(
    expect.objectContaining({ code: 'config-invalid', message: expect.stringContaining('there is no such file') }),
  );
  expect(() => signing('trusted: [key]')).toThrow(
    expect.objectContaining({ code: 'config-invalid', message: expect.stringContaining('not a private one') }),
  );
  expect(() => signing(`trusted: ['${OPENSSH_PUBLIC.split(' ')[1]}']`)).toThrow(
    expect.objectContaining({ code: 'config-invalid', message: expect.stringContaining('starts with ssh-ed25519') }),
  );
  expect(() => signing('keyFile: locked')).toThrow(
    expect.objectContaining({ code: 'config-invalid', message: expect.stringContaining('without a passphrase') }),
  );
});

test('a signer must trust its own key, and a host that only restores needs no key', () => {
  expect(() => signing(`keyFile: key, trusted: ['${untrustedSigner.publicKey}']`)).toThrow(
    expect.objectContaining({ code: 'config-invalid', message: expect.stringContaining(OPENSSH_PUBLIC) }),
  );
  expect(signing('keyFile: key, trusted: [keys.pub]').key!.read()).toContain('OPENSSH');
  expect(signing(`keyFile: gone, trusted: [keys.pub]`, { uses: ['stores'] }).trusted).toHaveLength(2);
});

test('an unreadable file never disables signature verification', () => {
  expect(signing('trusted: [missing.pub]', { uses: ['etcd'] }).trusted).toEqual([join(directory, 'missing.pub')]);
});

test('a systemd credential is found by its name', () => {
  writeFileSync(join(directory, 'signing-key'), OPENSSH_KEY, { mode: 0o600 });
  expect(signing('', { env: { CREDENTIALS_DIRECTORY: directory } }).key!.origin).toBe('credential signing-key');
});
