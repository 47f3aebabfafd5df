import { spawnSync } from 'node:child_process';
import { cpSync, globSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { parse } from 'yaml';
import { checksOf } from '../../tools/tests/checks.ts';

const ROOT = join(import.meta.dirname, '../..');

const read = (path: string): string => readFileSync(join(ROOT, path), 'utf8');
const nightly = parse(read('.github/workflows/nightly.yml')) as {
  on: object;
  jobs: { test: { strategy: { matrix: { part: string[] } }; steps: { run?: string }[] } };
};

test('the parts of the nightly workflow cover each check of test:all once', () => {
  const shardsByCheck = new Map<string, string[]>();
  for (const part of nightly.jobs.test.strategy.matrix.part) {
    const [names = '', shard = '1/1'] = part.split(' --shard=');
    for (const name of names.split(' ')) shardsByCheck.set(name, [...(shardsByCheck.get(name) ?? []), shard]);
  }
  expect([...shardsByCheck.keys()]).toEqual(checksOf('all', { hasSupportChanged: true }).map(({ name }) => name));
  for (const shards of shardsByCheck.values()) expect(shards).toEqual(shards.map((_, index) => `${index + 1}/${shards.length}`));
});

test('a release needs the nightly workflow to pass on its tag', () => {
  const { jobs } = parse(read('.github/workflows/release.yml'));
  expect(jobs.nightly).toEqual({ uses: './.github/workflows/nightly.yml' });
  expect(jobs.release.needs).toContain('nightly');
  expect(nightly.on).toHaveProperty('workflow_call');
});

interface Workflow {
  readonly on: object;
  readonly jobs: Record<string, { uses?: string; steps?: { uses?: string; run?: string; with?: Record<string, unknown> }[] }>;
}

const readWorkflow = (path: string): Workflow => parse(read(path));

/** Includes the steps of the workflows that this one calls. */
function readSteps(path: string): NonNullable<Workflow['jobs'][string]['steps']> {
  return Object.values(readWorkflow(path).jobs).flatMap(({ uses, steps = [] }) => (uses === undefined ? steps : readSteps(uses)));
}

function readSoakCommands(path: string): string[] {
  return readSteps(path).flatMap(({ run = '' }) => (run.includes('soak') ? run : []));
}

test('a release runs the simulation only on the fixed range of seeds that the release steps name', () => {
  const flags = readSoakCommands('.github/workflows/release.yml').map((command) => command.split('soak/main.ts ')[1]);
  expect(flags).toEqual([expect.stringMatching(/^--recover --seed \d+ --stories \d+$/)]);
  expect(read('docs/contributing/development.md')).toContain(`npm run soak -- ${flags[0]}`);
});

test('new seeds run every night, in a workflow that no other can wait for', () => {
  const path = '.github/workflows/new-seeds.yml';
  expect(Object.keys(readWorkflow(path).on)).toEqual(['schedule', 'workflow_dispatch']);
  expect(readSoakCommands(path)).toEqual([expect.stringMatching(/--recover .*--seed .*GITHUB_RUN_NUMBER/)]);
});

test('the latest Node is tried every week in place of the pinned newest, in a workflow that no other can wait for', () => {
  const path = '.github/workflows/latest-node.yml';
  expect(Object.keys(readWorkflow(path).on)).toEqual(['schedule', 'workflow_dispatch']);
  const commands = readSteps(path).flatMap(({ run = [] }) => run);
  expect(commands.join('\n')).toMatch(/\/node-newest\/node"\n.*ETCD_WARDEN_TOOLS=/);
  const onNewest = checksOf('all', { hasSupportChanged: true }).filter(({ node }) => node === 'node-newest');
  expect(commands).toContain(`npm run test:all -- ${onNewest.map(({ name }) => name).join(' ')}`);
  expect(commands).toContain('npm run test:integration -- test/integration/node-releases.test.ts');
});

test('all workflows pin the minor version of Go that the newest Go module asks for', () => {
  const modules = globSync('tools/go/*/go.mod', { cwd: ROOT });
  const newestMinor = Math.max(...modules.map((path) => Number(/^go 1\.(\d+)/m.exec(read(path))![1])));
  const steps = globSync('.github/workflows/*.yml', { cwd: ROOT }).flatMap(readSteps);
  const versions = steps.filter(({ uses }) => uses?.startsWith('actions/setup-go@')).map((step) => step.with?.['go-version']);
  expect(new Set(versions)).toEqual(new Set([`1.${newestMinor}`]));
});

/** Stands in for Vitest. It records its arguments, and its one test passes only on retry. */
const FLAKY_VITEST = `
import { appendFileSync, writeFileSync } from 'node:fs';
const report = process.env.ETCD_WARDEN_REPORT;
const passes = report.endsWith('-again.json');
const status = passes ? 'passed' : 'failed';
const result = { fullName: 'it elects', status, failureMessages: passes ? [] : ['Error: no leader\\n    at a.test.ts:7'] };
const file = { name: process.cwd() + '/test/nodes/a.test.ts', status, assertionResults: [result] };
appendFileSync('calls', process.argv.slice(2).join(' ') + '\\n');
writeFileSync(report, JSON.stringify({ numPassedTests: Number(passes), numFailedTests: Number(!passes), testResults: [file] }));
process.exitCode = Number(!passes);
`;

/** Runs a command line in a copy of the test runner, whose setup installs nothing. */
function runWithFlakyTest(commandLine: string): { status: number | null; stdout: string; calls: string[] } {
  const cwd = mkdtempSync(join(tmpdir(), 'etcd-warden-nightly-'));
  onTestFinished(() => rmSync(cwd, { recursive: true }));
  for (const path of ['test.ts', 'programs.ts', 'tests', 'setup', 'node'])
    cpSync(join(ROOT, 'tools', path), join(cwd, 'tools', path), { recursive: true });
  writeFileSync(join(cwd, 'tools/setup.cjs'), '');
  const scripts = { test: 'node tools/test.ts', 'test:all': JSON.parse(read('package.json')).scripts['test:all'] };
  writeFileSync(join(cwd, 'package.json'), JSON.stringify({ type: 'module', scripts }));
  mkdirSync(join(cwd, 'node_modules/vitest'), { recursive: true });
  writeFileSync(join(cwd, 'node_modules/vitest/vitest.mjs'), FLAKY_VITEST);
  const env = { HOME: cwd, PATH: `${dirname(process.execPath)}:${process.env['PATH']}`, npm_config_update_notifier: 'false' };
  const { status, stdout } = spawnSync('sh', ['-c', commandLine], { cwd, env, encoding: 'utf8' });
  return { status, stdout, calls: readFileSync(join(cwd, 'calls'), 'utf8').trim().split('\n') };
}

describe('a test that passes only on retry', () => {
  test('fails its part of the nightly workflow, whose retry is not sharded', () => {
    const step = nightly.jobs.test.steps.at(-1)!.run!;
    const { status, stdout, calls } = runWithFlakyTest(step.replace(/\$\{\{.*\}\}/, 'nodes --shard=2/4'));
    expect(stdout).toMatch(/FLAKY: .*it elects/);
    expect(stdout).toContain('0 passed, 1 failed');
    expect(status).toBe(1);
    expect(calls).toEqual(['run --project nodes --shard=2/4', expect.not.stringContaining('--shard')]);
  });

  test('is only listed in other runs, with its file and its error', () => {
    const { status, stdout } = runWithFlakyTest('npm run test:all -- nodes');
    expect(stdout).toMatch(/FLAKY: .*test\/nodes\/a\.test\.ts: it elects\n +Error: no leader\n +at a\.test\.ts:7\n/);
    expect(stdout).toContain('1 passed, 0 failed');
    expect(status).toBe(0);
  });
});
