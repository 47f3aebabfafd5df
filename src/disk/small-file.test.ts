import { mkdirSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { beforeEach, expect, test } from 'vitest';
import { removeDirectory, temporaryDirectory } from '../../test/support/watchdog.ts';
import { replaceSmallFile } from './small-file.ts';

let directory: string;
beforeEach(() => {
  const own = (directory = temporaryDirectory('small'));
  return () => removeDirectory(own);
});

test.each([true, false])('creates the directory and the file, then replaces the file (synced: %s)', async (synced) => {
  const path = join(directory, 'state', 'deep', 'main.json');
  await replaceSmallFile(path, 'first', { synced });
  expect([statSync(path).mode & 0o777, statSync(join(directory, 'state')).mode & 0o777]).toEqual([0o600, 0o700]);
  await replaceSmallFile(path, 'second', { synced });
  expect(readFileSync(path, 'utf8')).toBe('second');
  expect(readdirSync(join(directory, 'state', 'deep'))).toEqual(['main.json']);
});

test('a reader always finds a complete file', async () => {
  const path = join(directory, 'main.json');
  const texts = ['a', 'b'].map((letter) => letter.repeat(200_000));
  await replaceSmallFile(path, texts[0]!, { synced: false });
  for (let round = 0; round < 20; round++) {
    const written = replaceSmallFile(path, texts[round % 2]!, { synced: false }).then(() => true);
    // Each step of the write needs a turn of the event loop, so the file is read between any two steps.
    while (!(await Promise.race([written, nextTurn(false)]))) expect(texts.includes(readFileSync(path, 'utf8'))).toBe(true);
  }
});

test('two concurrent replacements leave one complete file', async () => {
  const path = join(directory, 'main.json');
  const texts = ['a', 'b'].map((letter, index) => letter.repeat(500_000 * (1 + index)));
  for (let round = 0; round < 20; round++) {
    await Promise.all(texts.map((text) => replaceSmallFile(path, text, { synced: false })));
    expect(texts.includes(readFileSync(path, 'utf8'))).toBe(true);
  }
  expect(readdirSync(directory)).toEqual(['main.json']);
});

test('a failure leaves the old content, and no other file', async () => {
  const path = join(directory, 'main.json');
  mkdirSync(path);
  await expect(replaceSmallFile(path, 'text', { synced: true })).rejects.toMatchObject({ code: 'EISDIR' });
  expect(readdirSync(directory)).toEqual(['main.json']);
});
