import { expect, test } from 'vitest';
import { recordedOutput } from '../../../test/support/recorded-output.ts';
import { flagName } from '../../config/options/option.ts';
import { OPTIONS } from '../../config/options/table.ts';
import { COMMANDS } from '../commands.ts';
import { actsOnFlag } from '../../config/options/flags.ts';
import { commandFlags } from '../help/flags.ts';
import { buildProgram } from '../run.ts';
import { runCli } from '../../../test/support/run-cli.ts';
import { ignoredFlagWarningsOf } from './configure.ts';

async function warningsOf(line: string): Promise<string[]> {
  const argv = line.split(' ');
  const warnings: string[] = [];
  const program = await buildProgram(
    recordedOutput(),
    async (definition, args, options) => void warnings.push(...ignoredFlagWarningsOf({ definition, args, options })),
    argv,
  );
  await program.parseAsync(argv, { from: 'user' });
  return warnings;
}

test.each([
  ['maintain --notify-slack-url-file url', '--notify-slack-url-file has no effect on the command maintain'],
  ['prune --heartbeat-url-file url', '--heartbeat-url-file has no effect on the command prune'],
  ['backup --retries 3 --no-maintenance', '--retries, --no-maintenance have no effect on the command backup'],
  ['export latest out.db --recipients age1', '--recipients has no effect on the command export'],
  ['verify --verify-level full', '--verify-level has no effect on the command verify'],
  ['backup --keep-daily 7', '--keep-daily has no effect on old backups without --prune'],
  ['run --once --http-listen :1', '--http-listen has no effect with --once'],
  ['restore --check a:1 --replace', '--replace has no effect with --check'],
])('`%s` warns', async (line, warning) => {
  expect(await warningsOf(line)).toEqual([warning]);
});

test.each([
  'backup --prune --keep-daily 7 --notify-slack-url-file url --no-proof',
  'defrag --member m1 --quota 8GiB',
  'restore --latest --data-dir new --member m1',
  'run --http-listen :1 --retries 3',
  'restore --check a:1 --record r.json',
  'restore --latest --plan --recipients age1 --backup-files kubeadm',
  'list',
])('`%s` acts on all its flags', async (line) => {
  expect(await warningsOf(line)).toEqual([]);
});

test('a command acts on every flag that its help shows', async () => {
  for (const { name, load } of COMMANDS) {
    const { definition } = await load();
    const own = (definition.options ?? []).flatMap((flag) => (typeof flag === 'string' ? [] : flag[0]));
    const shown = commandFlags({ ...definition, name }).filter(
      ({ heading, option }) => heading !== undefined && !own.includes(option.flags),
    );
    const ignored = shown.map(({ option }) => option.name().replace(/^no-/, '')).filter((flag) => !actsOnFlag(name, flag));
    expect({ name, ignored }).toEqual({ name, ignored: [] });
  }
});

test('a new option needs an entry, unless every command acts on it', () => {
  const flags = [...OPTIONS.daemon, ...OPTIONS.cluster].flatMap((option) => flagName(option) ?? []);
  expect(flags.filter((flag) => actsOnFlag('completion', flag))).toEqual([
    'state-dir',
    'disk-headroom',
    'detect-etcd',
    'log-level',
    'log-format',
    'signing-key-file',
    'signing-trusted',
  ]);
});

test('the warning goes to stderr, and the command still runs', async () => {
  const output = recordedOutput();
  expect(await runCli(['completion', 'bash', '--retries', '3'], { env: {}, output })).toBe(0);
  expect(output.errLines).toEqual(['warning: --retries has no effect on the command completion']);
});
