// @programs zsh fish
/** The output of `completion`, in the real shells. */
import { execFileSync } from 'node:child_process';
import { globSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { command } from '../../../src/util/quote.ts';
import { program } from '../../../tools/programs.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';
import { runWarden } from '../../support/run-warden.ts';

const directory = temporaryDirectory('completion');
const options = { cwd: directory, env: { PATH: process.env['PATH'], HOME: directory, TERM: 'xterm' }, timeout: 60_000 };

/** What is typed before the Tab key, and what the last word becomes. */
const CASES = [
  ['doc', 'doctor'],
  ['member resta', 'restart'],
  ['completion z', 'zsh'],
  ['restore --prev', '--preview'],
  ['recover --s3-end', '--s3-endpoint'],
  ['-c x.yaml recov', 'recover'],
  ['--json member prom', 'promote'],
  ['member list --exit', '--exit-code'],
  ['verify snap', 'snapshot.db'],
  ['status --config snap', 'snapshot.db'],
  // `list` is also a command, which has this flag.
  ['member list --include-del', '--include-del'],
] as const;
const EXPECTED = CASES.map(([, word]) => word);

beforeAll(async () => {
  for (const name of ['snapshot.db', 'broken.yaml']) writeFileSync(join(directory, name), '{');
  for (const [shell, name] of Object.entries({ bash: 'completion.bash', zsh: '_etcd-warden', fish: 'completion.fish' })) {
    // A shell must start without errors, even if the configuration is broken.
    const { code, stdout, stderr } = await runWarden(['completion', shell], {
      env: { ETCD_WARDEN_CONFIG: join(directory, 'broken.yaml') },
    });
    if (code !== 0 || stderr !== '') throw new Error(`completion ${shell} exited with ${code}: ${stderr}`);
    writeFileSync(join(directory, name), stdout);
  }
});
afterAll(() => removeDirectory(directory));

/** Types each case into an interactive shell, in which `etcd-warden` records its last argument. */
function typeCases(shell: string, setup: string): string[] {
  const record = 'etcd-warden() { echo "last""=${@: -1}"; }';
  const input = [setup, record, ...CASES.map(([typed]) => `etcd-warden ${typed}\t`), 'exit 0', ''].join('\n');
  const output = execFileSync('script', ['-qec', `stty cols 200; ${shell}`, '/dev/null'], { ...options, input, encoding: 'utf8' });
  return Array.from(output.matchAll(/last=([\w.-]+)/g), ([, word]) => word!);
}

test('bash completes commands, actions, flags and files', () => {
  expect(typeCases('bash --norc -i', 'set -u; source completion.bash')).toEqual(EXPECTED);
});

test.each([
  ['from fpath', `fpath+=(${command(directory)}); compinit -u -D`],
  ['when sourced', 'compinit -u -D; source ./_etcd-warden'],
])('zsh completes commands, actions, flags and files, %s', (_, load) => {
  // An unpacked Debian package is not where zsh expects its modules and functions.
  const usr = dirname(dirname(program('zsh')));
  const functions = command(join(usr, 'share/zsh/functions'));
  const [modules] = globSync(join(usr, 'lib/*/zsh/[0-9]*'));
  const paths = modules === undefined ? '' : `module_path=(${command(modules)}); fpath=(${functions}/**/*(/))`;
  writeFileSync(join(directory, '.zshrc'), `${paths}\nautoload -Uz compinit; ${load}\n`);
  expect(typeCases(command(program('zsh'), '-d', '-i'), '')).toEqual(EXPECTED);
});

test('fish completes commands, actions, flags and files', () => {
  const queries = CASES.map(([typed]) => `echo (complete -C 'etcd-warden ${typed}' | string split -f1 \\t)`);
  const script = ['function etcd-warden; end', 'source completion.fish', ...queries].join('\n');
  const lines = execFileSync(program('fish'), ['-c', script], { ...options, encoding: 'utf8' }).split('\n');
  // Fish offers inexact matches too, after the exact one.
  expect(CASES.map(([typed], index) => lines[index]!.split(' ')[0] || typed.split(' ').at(-1))).toEqual(EXPECTED);
});
