import { expect, test } from 'vitest';
import { fileDigestOf } from './choose-file.ts';
import { readYaml } from './yaml-file.ts';

function digestOf(cluster: string): string {
  return fileDigestOf(readYaml(`clusters: {main: {${cluster}}}`, '/c.yaml', []));
}

test('the digest changes with a value, but not with the layout of the file', () => {
  const digest = digestOf('user: a, retention: {keepLast: 3}');
  expect(digestOf('retention: {keepLast: "3"}, # why\n  user: a')).toBe(digest);
  expect(digestOf('user: a, retention: {keepLast: 4}')).not.toBe(digest);
});

test('the digest reveals nothing about a password, but changes with its source', () => {
  expect(digestOf('password: hunter2')).toBe(digestOf('password: other'));
  expect(digestOf('password: "env:A"')).not.toBe(digestOf('password: "env:B"'));
});
