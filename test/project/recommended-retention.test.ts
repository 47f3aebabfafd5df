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

const RULES = Object.entries(optionsOf(RECOMMENDED)).map(([name, value]) => `${name}: ${value}`);

function readRules(path: string): Set<string> {
  const withoutComments = read(path).replaceAll(/#.*/g, '');
  return new Set(withoutComments.match(/keep[A-Z]\w+: \w+/g));
}

test.each(['config/etcd-warden.yaml', 'deploy/sidecar/config.yaml', 'deploy/sidecar/bitnami-values.yaml', 'docs/guides/install.md'])(
  '%s has the recommended retention',
  (path) => expect(readRules(path)).toEqual(new Set(RULES)),
);

test.each(globSync('deploy/kubernetes/*.yaml', { cwd: ROOT }))("%s has the recommended retention, and the chart's two counts", (path) =>
  expect(readRules(path)).toEqual(new Set([...RULES, 'keepLast: 6', 'keepHourly: 24'])),
);

test('the Compose example has the recommended retention', () => {
  const rules = read('deploy/compose/compose.override.yaml').matchAll(/ETCD_WARDEN_KEEP_(\w+): (\w+)/g);
  expect(Array.from(rules, ([, rule = '', value]) => `--keep-${rule.toLowerCase()} ${value}`).join(' ')).toBe(RECOMMENDED_FLAGS);
});
