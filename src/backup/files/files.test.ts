import { mkdtempSync, realpathSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { findListedLosses } from './files.ts';
import type { FileProblem } from './read.ts';

async function isLoss(configured: readonly string[], path: string, kind: FileProblem['kind']): Promise<boolean> {
  const losses = await findListedLosses(configured, [{ path, kind, reason: 'text' }], new AbortController().signal);
  return losses.length > 0;
}

test.each([
  ['a listed path that is unreadable', '/listed/pki', 'unread', true],
  ['an unreadable file below it', '/listed/pki/ca.key', 'unread', true],
  ['a file that is stored with old content', '/listed/pki/ca.key', 'stale', true],
  ['a file that changed', '/listed/pki/ca.key', 'changed', false],
  ['a temporary file that was removed', '/listed/pki/.tmp', 'removed', false],
  ['a socket below it', '/listed/pki/socket', 'skipped', false],
  ['a file of the preset', '/etc/kubernetes/extra', 'unread', false],
  ['a path that only starts like a listed one', '/listed/pki-old', 'unread', false],
] as const)('only what the user listed and the backup lacks is a loss: %s', async (_, path, kind, expected) => {
  expect(await isLoss(['kubeadm', '/listed/pki'], path, kind)).toBe(expected);
});

test('a listed symbolic link stands for its target', async () => {
  const directory = realpathSync(mkdtempSync(join(tmpdir(), 'listed-')));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  symlinkSync(directory, join(directory, 'link'));
  expect(await isLoss([join(directory, 'link')], join(directory, 'ca.key'), 'unread')).toBe(true);
});
