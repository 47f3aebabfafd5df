import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { optionsOf, RECOMMENDED, RECOMMENDED_FLAGS } from '../../src/retention/recommended.ts';

const ROOT = join(import.meta.dirname, '../..');
const read = (path: string): string => readFileSync(join(ROOT, path), 'utf8');

test('every command in the manual that sets keep rules has the recommended ones', () => {
  const lines = globSync(['README*.md', 'docs/**/*.md'], { cwd: ROOT }).flatMap((path) => read(path).split('\n'));
  const commands = lines.filter((line) => /^[ $]+etcd-warden .* --keep-(?:last|within|\w+ly) /.test(line));
  expect(commands).not.toEqual([]);
  expect(commands.filter((line) => !line.includes(RECOMMENDED_FLAGS))).toEqual([]);
});

test.each([
  'config/etcd-warden.yaml',
  'deploy/sidecar/config.yaml',
  'deploy/sidecar/bitnami-values.yaml',
  'docs/install.md',
  ...globSync('deploy/kubernetes/*.yaml', { cwd: ROOT }),
])('%s has the recommended retention', (path) => {
  const rules = read(path)
    .replaceAll(/#.*/g, '')
    .match(/keep[A-Z]\w+: \w+/g);
  expect(new Set(rules)).toEqual(new Set(Object.entries(optionsOf(RECOMMENDED)).map(([name, value]) => `${name}: ${value}`)));
});

test('the Compose example has the recommended retention', () => {
  const rules = read('deploy/compose/compose.override.yaml').matchAll(/ETCD_WARDEN_KEEP_(\w+): (\w+)/g);
  expect(Array.from(rules, ([, rule = '', value]) => `--keep-${rule.toLowerCase()} ${value}`).join(' ')).toBe(RECOMMENDED_FLAGS);
});
