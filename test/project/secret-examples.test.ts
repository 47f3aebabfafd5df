/** The service runs as a dynamic user, so it gets a secret only as a credential. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { OPTIONS } from '../../src/config/options/table.ts';
import type { Option } from '../../src/config/options/option.ts';

const ROOT = join(import.meta.dirname, '../..');
const read = (path: string): string => readFileSync(join(ROOT, path), 'utf8');

test.each([
  ['etcd-warden.service', /^$/],
  ['etcd-warden-once.service', /^api-/],
])('%s loads every secret that it can use from /etc/credstore', (unit, unused) => {
  const options: readonly Option[] = Object.values(OPTIONS).flat();
  const names = options.filter(({ format }) => format === 'secret').map(({ credential, flag }) => credential ?? flag!);
  expect(names).toContain('notify-slack-url');
  const lines = read(`systemd/${unit}`).split('\n');
  expect(names.filter((name) => !unused.test(name) && !lines.includes(`LoadCredential=${name}:etcd-warden.${name}`))).toEqual([]);
});

test('no example puts a secret into /etc/etcd-warden, where every user would have to be able to read it', () => {
  // The help texts are in docs/reference/cli.md and docs/reference/configuration.md.
  const files = ['docs', 'config', 'systemd', 'deploy']
    .flatMap((directory) => readdirSync(join(ROOT, directory), { recursive: true, encoding: 'utf8' }).map((path) => join(directory, path)))
    .filter((path) => /\.(md|yaml|txt|service)$/.test(path));
  const secret = /\/etc\/etcd-warden\/\S*(?:key|password|token|url|identit|secret)\S*/g;
  expect(['README.md', 'README.zh-CN.md', ...files].flatMap((path) => read(path).match(secret) ?? [])).toEqual([]);
});
