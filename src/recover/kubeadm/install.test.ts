import { existsSync, mkdirSync, mkdtempSync, readFileSync, readlinkSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { installFiles, type PlannedFile, saveFiles, uninstallFiles } from './install.ts';

test('files are installed and taken back without loss, also when each step is repeated', async () => {
  const root = mkdtempSync(join(tmpdir(), 'install-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const [saved, read] = [join(root, 'saved'), (path: string): string => readFileSync(join(root, path), 'utf8')];
  const planned = (text: string): PlannedFile[] => [
    { path: '/etc/old.conf', content: Buffer.from(text), mode: 0o644 },
    { path: '/etc/pki/new.key', content: Buffer.from(text), mode: 0o600 },
    { path: '/etc/link', link: '/elsewhere' },
  ];
  // A save that was interrupted has left a part.
  mkdirSync(join(saved, 'old/etc/pki'), { recursive: true });
  writeFileSync(join(saved, 'old/etc/pki/new.key'), 'partial');
  mkdirSync(join(root, 'etc'));
  writeFileSync(join(root, 'etc/old.conf'), 'before');

  for (const text of ['first', 'second']) {
    await saveFiles(planned(text), saved, root);
    expect(await installFiles(saved, root)).toEqual(['/etc/old.conf', '/etc/pki/new.key', '/etc/link']);
  }
  expect([read('etc/old.conf'), read('etc/pki/new.key'), readlinkSync(join(root, 'etc/link'))]).toEqual(['first', 'first', '/elsewhere']);
  expect(statSync(join(root, 'etc/pki/new.key')).mode & 0o777).toBe(0o600);

  writeFileSync(join(root, 'etc/old.conf'), 'edited');
  await uninstallFiles(saved, root);
  await uninstallFiles(saved, root);
  expect([read('etc/old.conf'), read('saved/undone/etc/old.conf')]).toEqual(['before', 'edited']);
  expect(existsSync(join(root, 'etc/pki/new.key'))).toBe(false);
  expect(() => readlinkSync(join(root, 'etc/link'))).toThrow('ENOENT');
});
