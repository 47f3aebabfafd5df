import { mkdtempSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { DiskModel } from '../support/stores/power-loss.ts';
import { parseTrace } from '../support/strace.ts';

/**
 * Replays lines of strace on a directory ROOT that holds the empty file `old`.
 * @returns the states that a power loss at the end can leave, each as `name=content` pairs
 */
function statesAfter(...lines: string[]): string[] {
  const root = realpathSync(mkdtempSync(join(tmpdir(), 'disk-model-')));
  onTestFinished(() => rmSync(root, { recursive: true }));
  writeFileSync(join(root, 'old'), '');
  const disk = new DiskModel(root);
  const trace = lines.join('\n').replaceAll(/"(.*?)"/g, (_, text: string) => quoteAsHex(text.replace('ROOT', root)));
  for (const call of parseTrace(trace)) disk.apply(call);
  const states = [...disk.afterPowerLoss()].map(({ files }) => [...files].map(([name, bytes]) => `${name}=${String(bytes)}`).join(' '));
  return [...new Set(states)].sort();
}

function quoteAsHex(text: string): string {
  return `"${Buffer.from(text).toString('hex').replaceAll(/../g, '\\x$&')}"`;
}

describe('the disk model of the power loss tests', () => {
  test('counts a sync on a descriptor that was reused before its close returned', () => {
    const states = statesAfter(
      '1 link("ROOT/old", "ROOT/new") = 0',
      '2 close(20 <unfinished ...>',
      '1 openat(AT_FDCWD, "ROOT", O_RDONLY) = 20',
      '2 <... close resumed>) = 0',
      '1 fsync(20) = 0',
    );
    expect(states).toEqual(['new= old=']);
  });

  test.each(['ROOT/', 'ROOT/.'])('counts a sync of a directory that was opened as %s', (path) => {
    const states = statesAfter('1 link("ROOT/old", "ROOT/new") = 0', `1 openat(AT_FDCWD, "${path}", O_RDONLY) = 20`, '1 fsync(20) = 0');
    expect(states).toEqual(['new= old=']);
  });

  test('releases a descriptor whose close failed', () => {
    const states = statesAfter(
      '1 openat(AT_FDCWD, "ROOT/old", O_RDWR) = 20',
      '1 close(20) = -1 EIO (Input/output error)',
      '1 write(20, "to a socket", 11) = 11',
    );
    expect(states).toEqual(['old=']);
  });

  test('does not undo a later sync of a directory when an earlier one returns', () => {
    const states = statesAfter(
      '1 openat(AT_FDCWD, "ROOT", O_RDONLY) = 20',
      '1 link("ROOT/old", "ROOT/new") = 0',
      '2 fsync(20 <unfinished ...>',
      '1 unlink("ROOT/new") = 0',
      '1 fsync(20) = 0',
      '2 <... fsync resumed>) = 0',
    );
    expect(states).toEqual(['old=']);
  });

  test('may lose a name that was added while its directory was being synced', () => {
    const states = statesAfter(
      '1 openat(AT_FDCWD, "ROOT", O_RDONLY) = 20',
      '2 fsync(20 <unfinished ...>',
      '1 link("ROOT/old", "ROOT/new") = 0',
      '2 <... fsync resumed>) = 0',
    );
    expect(states).toEqual(['new= old=', 'old=']);
  });

  test.each(['-1 EIO (Input/output error)', '?', '? ERESTARTSYS (To be restarted if SA_RESTART is set)'])(
    'does not count a sync that ends with %s',
    (result) => {
      const states = statesAfter(
        '1 openat(AT_FDCWD, "ROOT", O_RDONLY) = 20',
        '1 link("ROOT/old", "ROOT/new") = 0',
        `1 fsync(20) = ${result}`,
      );
      expect(states).toEqual(['new= old=', 'old=']);
    },
  );

  test.each([
    'openat(AT_FDCWD, "ROOT/unseen", O_RDONLY) = 20',
    'openat(AT_FDCWD, "ROOT/unseen/new", O_RDWR|O_CREAT, 0600) = 20',
    'link("ROOT/unseen", "ROOT/new") = 0',
    'rename("ROOT/unseen", "ROOT/new") = 0',
    'rename("/elsewhere/unseen", "ROOT/new") = 0',
  ])('reports a gap in the replay, not lost data, at %s', (line) => {
    expect(() => statesAfter(`1 ${line}`)).toThrow(/^the replay does not know \S+\/unseen,/);
  });
});
