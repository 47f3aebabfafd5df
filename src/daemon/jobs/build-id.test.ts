import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect, test } from 'vitest';
import { toolName, version } from '../../version.ts';
import { BUILD_ID, readSourceHash } from './build-id.ts';

function hashWith(changes: Readonly<Record<string, string>>): string {
  const root = mkdtempSync(join(tmpdir(), 'etcd-warden-build-'));
  try {
    for (const [path, text] of Object.entries({ 'package.json': '{}', 'src/cli/main.ts': 'one', ...changes })) {
      mkdirSync(dirname(join(root, path)), { recursive: true });
      writeFileSync(join(root, path), text);
    }
    return readSourceHash(join(root, 'src'));
  } finally {
    rmSync(root, { recursive: true });
  }
}

test.each(['src/cli/main.ts', 'src/new.ts', 'src/kubernetes/fields.json', 'package.json'])(
  'a change in %s is a different build',
  (path) => {
    expect(hashWith({ [path]: 'two' })).not.toBe(hashWith({}));
  },
);

test('tests, documentation and the files of editors do not change the build', () => {
  expect(hashWith({ 'src/cli/main.test.ts': '', 'src/cli/.#main.ts': '', 'src/cli/main.ts~': '', 'README.md': '' })).toBe(hashWith({}));
});

test('only the build ID has the hash, and the version is a plain number', () => {
  expect(BUILD_ID.split('+')).toEqual([version, expect.stringMatching(/^[\da-f]{12}$/)]);
  expect(toolName).toMatch(/^etcd-warden \d+\.\d+\.\d+$/);
});
