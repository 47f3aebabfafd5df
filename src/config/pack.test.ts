import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { OPENSSH_KEY, PEM_KEY } from '../../test/support/backups/signing-keys.ts';
import { loadConfig } from './load/load.ts';
import { packConfig, unpackConfig } from './pack.ts';
import type { ClusterConfig } from './types.ts';

const directory = mkdtempSync(join(tmpdir(), 'pack-'));
afterAll(() => rmSync(directory, { recursive: true }));
const file = join(directory, 'secret');

/** Returns the settings of a cluster as a job receives them. */
function inJob(options: object): ClusterConfig {
  const path = join(directory, 'config.yaml');
  const clusters = { prod: { endpoints: ['127.0.0.1:1'], ...options } };
  writeFileSync(path, JSON.stringify({ clusters, stores: { disk: { type: 'local', path: join(directory, 'store') } } }));
  const { config } = loadConfig({ flags: { config: path }, env: { CREDENTIALS_DIRECTORY: directory, PASSWORD: 'fixed' }, uses: [] });
  return unpackConfig(packConfig(config)).clusters['prod']!;
}

test.each([
  ['a file option', { passwordFile: file }],
  ['a file reference', { password: `file:${file}` }],
  ['a credential', { password: 'credential:secret' }],
])('a running job reads the rotated secret from %s, by the same rules as the daemon', (_source, option) => {
  writeFileSync(file, 'first');
  const { password } = inJob({ user: 'warden', ...option });
  expect(password?.read()).toBe('first');
  writeFileSync(file, '\uFEFFsecond \r\n', 'utf16le');
  expect(password?.read()).toBe('second ');
});

test('a job keeps the last valid secret while its file is half written, empty or missing', () => {
  writeFileSync(file, OPENSSH_KEY);
  const { key } = inJob({ signing: { keyFile: file } }).signing;
  for (const content of [PEM_KEY, OPENSSH_KEY.slice(0, 80), '']) {
    writeFileSync(file, content);
    expect(key?.read()).toBe(PEM_KEY.trim());
  }
  rmSync(file);
  expect(key?.read()).toBe(PEM_KEY.trim());
});

test('a job that started without its secret gets it when the file appears', () => {
  rmSync(file, { force: true });
  const { password } = inJob({ user: 'warden', passwordFile: file });
  expect(() => password?.read()).toThrow('there is no such file');
  writeFileSync(file, 'late');
  expect(password?.read()).toBe('late');
});

test("a job gets a secret from the daemon's environment", () => {
  expect(inJob({ user: 'warden', password: 'env:PASSWORD' }).password?.read()).toBe('fixed');
});
