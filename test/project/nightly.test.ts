import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { parse } from 'yaml';
import { checksOf, EXTENDED_FILES, SHORT_NODES_FILES, type Suite } from '../../tools/tests/checks.ts';

const ROOT = join(import.meta.dirname, '../..');

const read = (path: string): string => readFileSync(join(ROOT, path), 'utf8');
interface ShardedWorkflow {
  readonly on: object;
  readonly jobs: { test: { strategy: { matrix: { part: string[] } }; steps: { run?: string }[] } };
}

const nightly = parse(read('.github/workflows/nightly.yml')) as ShardedWorkflow;
const ci = parse(read('.github/workflows/ci.yml')) as ShardedWorkflow;

function expectEachCheckOnce(parts: readonly string[], suite: Suite): void {
  const shardsByCheck = new Map<string, string[]>();
  for (const part of parts) {
    const [names = '', shard = '1/1'] = part.split(' --shard=');
    for (const name of names.split(' ')) shardsByCheck.set(name, [...(shardsByCheck.get(name) ?? []), shard]);
  }
  expect([...shardsByCheck.keys()]).toEqual(checksOf(suite, { hasSupportChanged: true }).map(({ name }) => name));
  for (const shards of shardsByCheck.values()) expect(shards).toEqual(shards.map((_, index) => `${index + 1}/${shards.length}`));
}

test('the parts of the nightly workflow cover each check of test:all once', () => {
  expectEachCheckOnce(nightly.jobs.test.strategy.matrix.part, 'all');
});

test('the parts of the CI workflow cover each check of .ci/run once', () => {
  const [quick, ...slow] = ci.jobs.test.strategy.matrix.part;
  expect(quick).toBe('npm test');
  expectEachCheckOnce(
    slow.map((part) => part.replace('npm run test:slow -- ', '')),
    'slow',
  );
});

test('.ci/run has each test that ARCHITECTURE.md names for a harm, and the test of the last release', () => {
  const harms = read('ARCHITECTURE.md').split('\n## Harms\n')[1]!;
  const named = [...harms.matchAll(/\]\(([\w/-]+\.test\.ts)\)/g)].map(([, path]) => path!);
  expect(named.length).toBeGreaterThanOrEqual(7);
  const isLeftOut = (path: string): boolean =>
    path.startsWith('test/nodes/') ? !SHORT_NODES_FILES.includes(path) : EXTENDED_FILES.includes(path);
  expect([...named, 'test/integration/compatibility/last-release.test.ts'].filter(isLeftOut)).toEqual([]);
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

test('a test that passes only on retry fails its part of the nightly workflow', () => {
  expect(nightly.jobs.test.steps.at(-1)!.run).toMatch(/^npm run test:all -- --fail-on-flaky /);
});
