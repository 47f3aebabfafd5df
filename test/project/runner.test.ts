/** Runs a copy of the test runner, with the real Vitest, on a few test files of its own. */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, existsSync, mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { until } from '../support/processes.ts';
import { temporaryDirectory } from '../support/watchdog.ts';

const ROOT = join(import.meta.dirname, '../..');
const CONFIG = `
import { BaseSequencer } from 'vitest/node';
import { ResultReporter } from './tools/tests/results.ts';
class ByName extends BaseSequencer { sort = async (files) => files.toSorted((a, b) => a.moduleId.localeCompare(b.moduleId)); }
const report = process.env.ETCD_WARDEN_REPORT;
const nodes = { name: 'nodes', include: ['test/nodes/*.test.ts'], setupFiles: 'test/support/setup/host-paths.ts', fileParallelism: false, testTimeout: 0 };
export default { test: { sequence: { sequencer: ByName }, reporters: report ? [new ResultReporter(report)] : [], projects: [{ test: nodes }] } };
`;
const FIRST_TIME = `const isFirst = !existsSync('.tmp/once'); writeFileSync('.tmp/once', '');`;

/** @param bodies the body of the only test in each file */
function checkoutWith(bodies: Readonly<Record<string, string>>) {
  const cwd = temporaryDirectory('runner');
  function write(path: string, text: string): void {
    mkdirSync(dirname(join(cwd, path)), { recursive: true });
    writeFileSync(join(cwd, path), text);
  }
  const tools = ['test.ts', 'programs.ts', 'tests', 'setup', 'node'].map((name) => `tools/${name}`);
  for (const path of [...tools, 'test/support/setup/host-paths.ts']) cpSync(join(ROOT, path), join(cwd, path), { recursive: true });
  mkdirSync(join(cwd, 'node_modules'));
  symlinkSync(join(ROOT, 'node_modules/vitest'), join(cwd, 'node_modules/vitest'));
  write('tools/setup.cjs', '');
  write('package.json', '{ "type": "module" }');
  write('.gitignore', '.tmp\nnode_modules\n');
  write('.tmp/ran', '');
  write('vitest.config.ts', CONFIG);
  const imports = `import { appendFileSync, existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'; import { test } from 'vitest';`;
  for (const [name, body] of Object.entries(bodies))
    write(`test/nodes/${name}.test.ts`, `${imports} test('it works', async () => { appendFileSync('.tmp/ran', '${name}'); ${body} });`);
  execFileSync('git', ['init', '--quiet'], { cwd });

  function start(...args: readonly string[]) {
    const env = { HOME: join(cwd, '.tmp'), PATH: process.env['PATH'], ETCD_WARDEN_TEST_ALL: '1' };
    const child = spawn(process.execPath, ['tools/test.ts', 'nodes', ...args], { cwd, env, detached: true });
    const kill = (signal: NodeJS.Signals): unknown => child.exitCode ?? child.signalCode ?? process.kill(-child.pid!, signal);
    onTestFinished(() => void kill('SIGKILL'));
    let output = '';
    for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk: Buffer) => (output += chunk.toString()));
    return { kill, done: once(child, 'close').then(([code]) => ({ code: code as number | null, output })) };
  }
  /** Returns the files that have run since the last call. */
  function takeRan(): string {
    const ran = readFileSync(join(cwd, '.tmp/ran'), 'utf8');
    write('.tmp/ran', '');
    return ran;
  }
  return { cwd, write, start, takeRan, run: (...args: readonly string[]) => start(...args).done };
}

test.each(['SIGKILL', 'SIGINT'] as const)('after %s in the middle of a part, test:all goes on with the open files', async (signal) => {
  const { cwd, start, run, takeRan } = checkoutWith({ a: '', b: `${FIRST_TIME} if (isFirst) await new Promise(() => {});`, c: '' });
  const running = start();
  await until(() => existsSync(join(cwd, '.tmp/once')), 'the second file does not start');
  running.kill(signal);
  const stopped = await running.done;
  if (signal === 'SIGINT') expect(stopped).toMatchObject({ code: 130, output: expect.stringMatching(/^nodes +1\/3 .* incomplete$/m) });
  expect(takeRan()).toBe('ab');

  const { code, output } = await run();
  expect({ code, ran: takeRan() }, output).toEqual({ code: 0, ran: 'bc' });
  expect(output).toMatch(/^lint +0\/\? .* not run$[^]*^nodes +3\/3 +3 +\d+ +ok$/m);
  expect(output).toMatch(/\n3 passed, 0 failed\n$/);
});

test('results hold for one tree, whether or not it is staged, and shards add up', async () => {
  const { cwd, write, run, takeRan } = checkoutWith({ a: '', b: '' });
  const ranBy = async (...args: readonly string[]) => [(await run(...args)).code, takeRan()];
  expect(await ranBy('--shard=2/2')).toEqual([0, 'b']);
  execFileSync('git', ['add', '--all'], { cwd });
  expect(await ranBy()).toEqual([0, 'a']);
  write('new-file', '');
  expect(await ranBy('--shard=2/2')).toEqual([0, 'b']);
  rmSync(join(cwd, 'new-file'));
  expect(await ranBy()).toEqual([0, '']);
  expect(await ranBy('--fresh')).toEqual([0, 'ab']);
});

test('a test that passes only on retry is listed with its error, and fails a run with --fail-on-flaky', async () => {
  const { run, takeRan } = checkoutWith({ a: `${FIRST_TIME} if (isFirst) throw new Error('no leader');`, b: '' });
  const flaky = expect.stringMatching(/FLAKY: .*test\/nodes\/a\.test\.ts: it works\n +Error: no leader\n/);
  expect(await run()).toEqual({ code: 0, output: flaky });
  expect(takeRan()).toBe('aba');
  expect(await run('--fail-on-flaky')).toEqual({ code: 1, output: flaky });
});

test('a file fails, and is not remembered, if it leaves an error unhandled or changes a path of the host', async () => {
  const state = `process.env.HOME + '/.local/state/etcd-warden'`;
  const { write, run, takeRan } = checkoutWith({
    a: `Promise.reject(new Error('stray')); await new Promise((resolve) => setTimeout(resolve, 10));`,
    b: `mkdirSync(${state}); rmSync(${state}, { recursive: true });`,
    c: '',
  });
  write('.tmp/.local/state/other', '');
  const { code, output } = await run();
  expect(code).toBe(1);
  expect(output).toMatch(/FAILED: test\/nodes\/a\.test\.ts: an unhandled error\n +Error: stray/);
  expect(output).toMatch(/FAILED: test\/nodes\/b\.test\.ts\n.*changed paths of the host: \S+\/\.local\/state\/etcd-warden\./);
  takeRan();
  expect((await run()).code).toBe(1);
  expect(takeRan()).toBe('abab');
});
