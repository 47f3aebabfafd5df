import { readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { lineOf } from '../step.ts';
import { recordedOutput } from '../../test/support/recorded-output.ts';
import { plannedInput, plannedSource, FULL_CONTENT } from '../../test/support/restore/restore-plans.ts';
import { OPTIONS } from '../config/options/table.ts';
import { ERRORS } from '../errors.ts';
import { planRestore } from '../restore/plan/plan.ts';
import type { PlanInput } from '../restore/plan/types.ts';
import { PLATFORMS } from '../platform/platform-table.ts';
import { buildProgram } from './run.ts';
import { COMMANDS } from './commands.ts';

const pages = ['guides/restore', 'reference/restore', 'reference/platforms']
  .map((name) => readFileSync(new URL(`../../docs/${name}.md`, import.meta.url), 'utf8'))
  .join('\n');

/** Splits a line into quoted and unquoted arguments, the only shell syntax that plans use. */
function splitArgs(line: string): string[] {
  return [...line.matchAll(/(?:[^\s']+|'[^']*'|\\')+/gu)].map(([arg]) => arg.replaceAll(/'([^']*)'/gu, '$1'));
}

/** Returns the name of the command that a command line dispatches to. */
async function dispatchedCommand(line: string): Promise<string | undefined> {
  const dispatched: string[] = [];
  const args = splitArgs(line).slice(1);
  const program = await buildProgram(recordedOutput(), async ({ name }) => void dispatched.push(name), args);
  await program.parseAsync(args, { from: 'user' });
  return dispatched.length === 1 ? dispatched[0] : undefined;
}

describe('the commands of a plan', () => {
  const content = {
    ...FULL_CONTENT,
    revision: 11n,
    only: [Buffer.from('/a'), Buffer.from('/b')],
    without: [Buffer.from('/a/c')],
    defragmented: true,
  };
  const inputs: PlanInput[] = PLATFORMS.flatMap((platform) => [
    plannedInput({ platform }),
    plannedInput({
      platform,
      content: { ...content, bump: { by: 5n } },
      attempt: 2,
      requestedBuilder: 'native',
      owner: 'etcd',
      acceptSuspect: true,
    }),
    plannedInput({
      platform,
      content: { ...FULL_CONTENT, bump: 'none' },
      givenToken: 'mine',
      source: plannedSource({ kind: 'file', name: './a.db', stores: [] }),
    }),
  ]);

  test('are valid command lines', async () => {
    const lines = inputs
      .map(planRestore)
      .flatMap(({ steps, members }) => [
        ...steps.flatMap(({ commands, notes }) => [...commands.map(lineOf), ...notes.flatMap((note) => lineOf(note).split('\n').slice(1))]),
        ...members.flatMap(({ restore, etcdutl }) => [restore, ...(etcdutl.possible ? etcdutl.commands.map(lineOf) : [])]),
      ]);
    const own = new Set(
      lines.flatMap((line) => /(etcd-warden .*?)(?:\)$| [|>] |$)/u.exec(line.startsWith('etcd --') ? '' : line)?.[1] ?? []),
    );
    const run = [...own].filter((line) => /^etcd-warden (?:restore|export) /u.test(line));
    expect(run.length).toBeGreaterThan(10);
    for (const line of run) expect([line, await dispatchedCommand(line)]).toEqual([line, line.split(' ')[1]]);
  });
});

describe('the pages about restores and platforms', () => {
  test('mention only flags that exist', async () => {
    const definitions = await Promise.all(COMMANDS.map(async ({ load }) => (await load()).definition));
    const own = new Set(definitions.flatMap(({ options = [] }) => options.flatMap((flag) => flag[0]?.match(/--[a-z-]+/gu) ?? [])));
    const options = Object.values(OPTIONS).flatMap((all) =>
      all.flatMap(({ flag }) => (flag === undefined ? [] : [`--${flag}`, `--no-${flag}`])),
    );
    // These flags belong to etcd, etcdutl, RKE2, kubectl, systemctl and chown.
    const foreign = [
      '--force-new-cluster',
      '--listen-peer-urls',
      '--listen-client-urls',
      '--advertise-client-urls',
      '--data-dir',
      '--initial-cluster-state',
      '--cluster-reset',
      '--cluster-reset-restore-path',
      '--server',
      '--etcd-servers',
      '--token',
      '--no-block',
      '--reference',
      '--force',
    ];
    const known = new Set([...own, ...options, ...foreign, '--from', '--cluster', '--config', '--identity-file', '--json']);
    const named = new Set(pages.match(/(?<![\w-])--[a-z][a-z-]+/gu));
    expect(named.size).toBeGreaterThan(20);
    expect([...named].filter((flag) => !known.has(flag))).toEqual([]);
  });

  test('mention only options and exit codes that exist', () => {
    const paths = new Set(Object.values(OPTIONS).flatMap((all) => all.map(({ path }) => path)));
    const named = pages.match(/`(?:drill|restore)\.[a-zA-Z]+`/gu)?.map((path) => path.slice(1, -1)) ?? [];
    expect(named.length).toBeGreaterThan(0);
    expect(named.filter((path) => !paths.has(path))).toEqual([]);
    const codes = [...pages.matchAll(/[Ee]xit code (\d+)|^\| (\d+) \|/gmu)].map(([, inText, inTable]) => Number(inText ?? inTable));
    expect(codes.length).toBeGreaterThan(5);
    expect(codes.filter((code) => code !== 0 && !Object.values(ERRORS).some(({ exit }) => exit === code))).toEqual([]);
  });
});
