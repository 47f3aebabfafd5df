/** Blocks in an interactive bash, with and without bracketed paste. */
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { type Command, lineOf } from '../../../src/step.ts';
import { indentedCommands } from '../../../src/cli/output/steps.ts';
import { render } from '../../../src/cli/output/text.ts';
import { swapCommand } from '../../../src/platform/shell-commands.ts';
import { ssh } from '../../../src/restore/plan/step.ts';
import { command, quote } from '../../../src/util/quote.ts';
import { and, described, enclosed, loop, pipe, sequence } from '../../../src/util/script.ts';
import { paste } from '../../support/paste.ts';
import { startProcess, until } from '../../support/processes.ts';
import { temporaryDirectory } from '../../support/watchdog.ts';

const onScreen = (printed: Command): string => render(indentedCommands([printed], 5), 80);

const FORMS = [
  { form: 'a line', pasted: (printed: Command) => paste(lineOf(printed)) },
  { form: 'a typed block', pasted: (printed: Command) => paste(onScreen(printed)) },
  { form: 'a block in bracketed paste', pasted: (printed: Command) => paste(onScreen(printed), { isBracketed: true }) },
];

function prepareRollback(name: string): { root: string; swap: Command; readData: () => string } {
  const root = join(temporaryDirectory('pasted'), name);
  for (const version of ['new', 'old']) {
    mkdirSync(join(root, version, 'member/snap'), { recursive: true });
    writeFileSync(join(root, version, 'member/snap/db'), version);
  }
  const swap = swapCommand({ data: join(root, 'new'), isMemberDirectory: false, old: join(root, 'old'), wal: undefined });
  return { root, swap, readData: () => readFileSync(join(root, 'new/member/snap/db'), 'utf8') };
}

test.each([false, true])('after a command like sudo, all of a block runs under that command (bracketed paste: %s)', async (isBracketed) => {
  const say = `printenv AS | grep -v ${'x'.repeat(100)}`;
  const blocks = [sequence([say, say]), and(say, say), loop('for i in 1 2', [say]), enclosed('(', and(say, say), ')')];
  for (const block of blocks) {
    const typed = `env AS=root ${onScreen(described('Say it.', block))}`;
    expect(await paste(typed, { isBracketed })).toEqual({ code: 0, output: 'root\nroot\n' });
  }
});

test('after a command like sudo, a block with kubectl runs whole in this shell', async () => {
  const block = loop('for n in 1 2', [`: ${'x'.repeat(100)}`, 'kubectl $n']);
  const typed = `kubectl() { echo "call $1"; }; PATH=/nonexistent; /usr/bin/env PATH=/usr/bin:/bin ${onScreen(block)}`;
  expect(await paste(typed)).toEqual({ code: 0, output: 'call 1\ncall 2\n' });
});

describe.each(FORMS)('as $form', ({ pasted }) => {
  test.each(['etcd', `it's "a" $HOME; !! !x`, 'a\ttab and\n  two lines'])(
    'the rollback in %j works once, and leaves the shell open',
    async (name) => {
      const { root, swap, readData } = prepareRollback(name);
      expect(await pasted(swap)).toEqual({ code: 0, output: 'rolled back\n' });
      expect(await pasted(swap)).toEqual({ code: 0, output: expect.stringContaining('is already back') });
      expect(readData()).toBe('old');
      expect(readdirSync(root)).toEqual(['new', expect.stringMatching(/^new\.rolled-back-/)]);
    },
  );

  test('a failed guard stops the rest of the rollback, and leaves the shell open', async () => {
    const { root, swap, readData } = prepareRollback('etcd');
    const etcd = startProcess('flock', ['--no-fork', join(root, 'new/member/snap/db'), 'sh', '-c', 'echo locked; exec sleep 60']);
    await until(() => etcd.output().includes('locked'), 'the lock');
    expect(await pasted(swap)).toEqual({ code: 1, output: 'nothing changed: etcd is running\n' });
    await etcd.stop();
    expect(readData()).toBe('new');
  });

  test('a failed command stops the rest of a chain', async () => {
    const chain = and('echo first', command('test', '-e', `/missing/${'x'.repeat(100)}`), 'echo second');
    expect(await pasted(chain)).toEqual({ code: 1, output: 'first\n' });
  });

  test('a command that reads the terminal does not consume the statements after it', async () => {
    const statements = sequence(['typed=$(timeout --foreground 0.2 head -n 1)', `: ${'x'.repeat(100)}`, 'echo "read: $typed"']);
    expect(await pasted(statements)).toEqual({ code: 0, output: 'read: \n' });
  });

  test('ssh gets a whole script, and its own input', async () => {
    const directory = join(temporaryDirectory('pasted'), `it's a long name!${'x'.repeat(50)}`);
    const receive = and('umask 077', command('mkdir', directory), `cat > ${quote(join(directory, 'file'))}`);
    const copy = sequence(['ssh() { sh -c "$2"; }', pipe('echo data', ssh('peer', receive))]);
    expect(await pasted(copy)).toEqual({ code: 0, output: '' });
    expect(readFileSync(join(directory, 'file'), 'utf8')).toBe('data\n');
  });
});
