import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { recordedOutput } from '../../../test/support/recorded-output.ts';
import type { Invocation, NamedCommand } from '../command.ts';
import { definition as backup } from '../commands/backups/backup.ts';
import { printNote } from '../output/terminal.ts';
import { requestOf } from './request.ts';
import { runCommand } from './run-command.ts';

/** Runs `work` in the place of a backup, and returns the standard error that it has seen by the end of its first call. */
async function errLinesDuring(work: (invocation: Invocation) => void, options: object = { noConfig: true }): Promise<string[]> {
  const output = recordedOutput();
  let seen: string[] | undefined;
  const run = (invocation: Invocation) => {
    work(invocation);
    seen ??= [...output.errLines];
    return Promise.resolve({ text: 'done' });
  };
  const definition = { ...backup, name: 'backup', run } as NamedCommand;
  expect(await runCommand(requestOf(definition, [], { ...options }, { env: {}, output }), () => Promise.resolve())).toBe(0);
  return seen ?? [];
}

test('a note waits for the result, but a warning that explains a wait does not', async () => {
  const seen = await errLinesDuring(({ output, context }) => {
    printNote(output, 'a newer backup exists');
    context.logger.warn({ notable: true }, 'the upload has stalled');
  });
  expect(seen).toEqual(['warning: the upload has stalled']);
});

test('a process that exits before its result prints the notes that have waited', async () => {
  const earlier = process.listeners('exit');
  const seen = await errLinesDuring(({ output }) => {
    printNote(output, 'do not start etcd');
    for (const listener of process.listeners('exit')) if (!earlier.includes(listener)) listener(1);
  });
  expect(seen).toEqual(['note: do not start etcd']);
  expect(process.listeners('exit')).toEqual(earlier);
});

test('that includes the notes of one of several clusters', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'reporter-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const config = join(directory, 'config.json');
  const clusters = { a: { endpoints: ['http://127.0.0.1:1'] }, b: { endpoints: ['http://127.0.0.1:2'] } };
  const stores = { disk: { type: 'local', path: join(directory, 'store') } };
  writeFileSync(config, JSON.stringify({ detectEtcd: false, stateDir: directory, clusters, stores }));
  const earlier = process.listeners('exit');
  const seen = await errLinesDuring(
    ({ output }) => {
      printNote(output, 'a newer backup exists');
      for (const listener of process.listeners('exit')) if (!earlier.includes(listener)) listener(1);
    },
    { config },
  );
  expect(seen).toContain('cluster a: note: a newer backup exists');
});
