import { spawnSync } from 'node:child_process';
import { chmodSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { beforeEach, describe, expect, test } from 'vitest';
import type { Command } from '../step.ts';
import { attemptFiles } from '../../test/support/restore/attempt-files.ts';
import { removeDirectory, temporaryDirectory } from '../../test/support/watchdog.ts';
import { command } from '../util/quote.ts';
import { withBlocks, withLines } from '../../test/support/command-forms.ts';
import { setAsideClusterCommand, setAsideCommand, swapCommand } from './shell-commands.ts';

let root: string;
beforeEach(() => {
  root = temporaryDirectory('data-commands');
  return () => removeDirectory(root);
});

type Files = Record<string, string>;
const DB = 'member/snap/db';
const at = (name: string): string => join(root, "it's a $host", name);

function write(files: Files): void {
  for (const [name, content] of Object.entries(files)) {
    mkdirSync(dirname(at(name)), { recursive: true });
    writeFileSync(at(name), content);
  }
}

/** The times in the names are left out. */
function read(): Files {
  const entries = readdirSync(at(''), { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile());
  const paths = entries.map(({ parentPath, name }) => join(parentPath, name));
  return Object.fromEntries(paths.map((path) => [relative(at(''), path).replace(/-\d{8}T\d{6}Z/, ''), readFileSync(path, 'utf8')]));
}

function paste(line: string): { readonly status: number | null; readonly stdout: string } {
  return spawnSync('sh', ['-c', line], { encoding: 'utf8' });
}

function pasteWhileRunning(line: string): ReturnType<typeof paste> {
  return paste(command('flock', at(`etcd/${DB}`), 'sh', '-c', line));
}

/** Ends the script after that many moves. */
function cutAfter(moves: number, line: string): string {
  return line.replace("sh -ec '", () => `sh -ec 'mv() { command mv "$@"; n=$((n + 1)); [ $n != ${moves} ]; }; `);
}

describe.each([
  { form: 'a line', textOf: withLines<Command> },
  { form: 'a block', textOf: withBlocks<Command> },
])('as $form', ({ textOf }) => {
  describe.each([
    {
      layout: 'a data directory',
      hasWal: false,
      cuts: [1, 2],
      before: { [`etcd/${DB}`]: 'new', [`old/${DB}`]: 'old' },
      after: { [`etcd/${DB}`]: 'old', [`etcd.rolled-back/${DB}`]: 'new' },
    },
    {
      layout: 'a data directory and a WAL directory',
      hasWal: true,
      cuts: [1, 2, 3, 4, 5],
      before: { [`etcd/${DB}`]: 'new', 'wal/0.wal': 'new', [`old/${DB}`]: 'old', 'wal/old/0.wal': 'old', 'wal/old/1.wal': 'old' },
      after: {
        [`etcd/${DB}`]: 'old',
        'wal/0.wal': 'old',
        'wal/1.wal': 'old',
        [`etcd.rolled-back/${DB}`]: 'new',
        'wal/wal.rolled-back/0.wal': 'new',
      },
    },
  ] as { layout: string; hasWal: boolean; cuts: number[]; before: Files; after: Files }[])(
    'the rollback of $layout',
    ({ hasWal, cuts, before, after }) => {
      let line: string;
      beforeEach(() => {
        const wal = { directory: at('wal'), old: at('wal/old'), aside: at('wal/wal'), blocker: 'unfinished.wal' };
        line = textOf(swapCommand({ data: at('etcd'), isMemberDirectory: false, old: at('old'), wal: hasWal ? wal : undefined }));
        write(before);
      });

      test('keeps the new data, and changes nothing the second time', () => {
        expect(paste(line)).toMatchObject({ status: 0, stdout: 'rolled back\n' });
        expect(paste(line)).toMatchObject({ status: 0, stdout: expect.stringContaining('nothing changed') });
        expect(read()).toEqual(after);
      });

      test('changes nothing on a host without that old data', () => {
        rmSync(at('old'), { recursive: true });
        const files = read();
        expect(paste(line).stdout).toContain('on another host');
        expect(read()).toEqual(files);
      });

      test('changes nothing while etcd runs, or if its end is not pasted', () => {
        expect(pasteWhileRunning(line)).toMatchObject({ status: 1, stdout: 'nothing changed: etcd is running\n' });
        paste(line.slice(0, line.indexOf('mv -T "$old"')));
        expect(read()).toEqual(before);
      });

      test.each(cuts)('is completed by a second run after %i moves', (moves) => {
        expect(paste(cutAfter(moves, line)).status).toBe(1);
        expect('wal/unfinished.wal' in read()).toBe(hasWal);
        expect(paste(line).status).toBe(0);
        expect(read()).toEqual(after);
      });
    },
  );

  describe('the command that moves data aside', () => {
    const OLD = { [`etcd/${DB}`]: 'old', 'wal/0.wal': 'old' };
    const setAside = (): string => textOf(setAsideCommand(at('etcd'), [at('etcd'), at('wal')], '.old'));

    test('finishes after an interruption, and then leaves new data alone', () => {
      write(OLD);
      paste(cutAfter(1, setAside()));
      paste(setAside());
      const restored = { [`etcd/${DB}`]: 'new', 'wal/0.wal': 'new' };
      write(restored);
      expect(paste(setAside()).status).toBe(0);
      expect(read()).toEqual({ ...restored, [`etcd.old/${DB}`]: 'old', 'wal.old/0.wal': 'old' });
    });

    test('leaves the data of a running peer alone', () => {
      write(OLD);
      expect(pasteWhileRunning(setAside()).status).toBe(1);
      expect(read()).toEqual(OLD);
    });

    test('does not take the probe of a waiting `member replace` for a running etcd', () => {
      write(OLD);
      expect(paste(command('flock', '-s', at(`etcd/${DB}`), 'sh', '-c', setAside())).status).toBe(0);
      expect(read()).toEqual({ [`etcd.old/${DB}`]: 'old', 'wal.old/0.wal': 'old' });
    });
  });

  test('a user who may not see the data gets an error, not the report that nothing is left to do', () => {
    write({ [`etcd/${DB}`]: 'new', [`old/${DB}`]: 'old' });
    const lines = [
      swapCommand({ data: at('etcd'), isMemberDirectory: false, old: at('old'), wal: undefined }),
      setAsideCommand(at('etcd'), [at('etcd')], '.old'),
    ];
    const unprivileged = process.getuid?.() === 0 ? { uid: 65_534 } : {};
    chmodSync(at(''), 0);
    const results = lines.map((line) => spawnSync('sh', ['-c', textOf(line)], { encoding: 'utf8', cwd: '/', ...unprivileged }));
    chmodSync(at(''), 0o700);
    for (const result of results) expect(result).toMatchObject({ status: 1, stdout: expect.stringContaining('Permission denied') });
  });

  test('the command for a sidecar moves only the data of the wrong cluster', () => {
    const files = attemptFiles();
    const directories = [files.data('right', '85398346671da371'), files.data('wrong', 'e4b334d7b6b88540')];
    for (const dataDir of [...directories, ...directories])
      expect(paste(textOf(setAsideClusterCommand(dataDir, 0xe4b334d7b6b88540n))).status).toBe(0);
    expect(directories.map((path) => existsSync(path))).toEqual([true, false]);
  });
});
