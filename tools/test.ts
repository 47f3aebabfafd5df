/**
 * Runs the checks of a suite in sequence, continues after failures, and prints a summary. Arguments select checks and
 * their order (`npm test -- lint types`). `--shard=1/4` runs a quarter of the test files of each check.
 * `--fail-on-flaky` also fails the run for a test that passes only on retry. `npm run test:all` skips the files that have
 * passed on this tree, unless `--fresh` is given.
 */
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { constants, setPriority } from 'node:os';
import { delimiter, dirname, join, relative } from 'node:path';
import { parseArgs } from 'node:util';
import { isEveryVariantTested, nodeBinary } from './programs.ts';
import { type Check, checksOf, LEFT_OUT, type Suite } from './tests/checks.ts';
import { hidingPrefix } from './tests/host-paths.ts';
import { appendResult, type FileResult, readResults, readTreeId } from './tests/results.ts';
import { supportChanged } from './tests/support-changed.ts';

const ROOT = join(import.meta.dirname, '..');
const SETUP = join(ROOT, 'tools/setup.cjs');
/** Each test file runs in a process that loads the same packages. */
const NODE_COMPILE_CACHE = join(ROOT, '.tmp/compiled');
/** If more files than this fail, a temporary overload of the host is not the cause, so none is retried. */
const MAX_RETRIED_FILES = 6;
/** Only these tests depend on the timing of real servers. Elsewhere a retry would hide a race. The year soak has its own clock. */
const RETRYABLE_FILES = /^test\/(?:integration|nodes)\/(?!daemon\/year-soak)/;

/** What is known about a check on this tree. */
interface Standing {
  readonly name: string;
  /** Undefined if the check has never started. */
  readonly fileCount: number | undefined;
  /** The last result of each file that has one. */
  readonly results: readonly FileResult[];
  /** The failures of files that have passed since. */
  readonly flaky: readonly string[];
}

const { values, positionals: wanted } = parseArgs({
  allowPositionals: true,
  options: {
    slow: { type: 'boolean', default: false },
    shard: { type: 'string', default: '1/1' },
    'fail-on-flaky': { type: 'boolean', default: false },
    fresh: { type: 'boolean', default: false },
  },
});
const suite = selectSuite();
const checks = checksOf(suite, { hasSupportChanged: supportChanged(ROOT) });
const unknown = wanted.filter((name) => !checks.some((check) => check.name === name));
if (unknown.length > 0) refuse(`unknown check: ${unknown.join(', ')}; valid checks are ${checks.map((check) => check.name).join(', ')}`);
const [, shard = 0, shards = 0] = /^(\d+)\/(\d+)$/.exec(values.shard)?.map(Number) ?? [];
if (shard < 1 || shard > shards) refuse(`invalid --shard ${values.shard}; the first of four is 1/4`);

const selected = wanted.length === 0 ? checks : wanted.flatMap((name) => checks.filter((check) => check.name === name));
const tree = suite === 'all' ? readTreeId(ROOT) : undefined;
const RESULTS = join(ROOT, '.tmp/results', tree ?? `run-${process.pid}`);
if (values.fresh || tree === undefined) for (const check of selected) rmSync(resultsOf(check), { force: true });
mkdirSync(RESULTS, { recursive: true });

const children = new Set<ChildProcess>();
let stoppedBy: NodeJS.Signals | undefined;
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.once(signal, () => stop(signal));

void setUpBinaries(selected.flatMap(({ needs }) => needs ?? []));
for (const check of selected) if (stoppedBy === undefined) await runCheck(check);
printSummary();
if (tree === undefined) rmSync(RESULTS, { recursive: true });

function refuse(message: string): never {
  console.error(message);
  process.exit(2);
}

function selectSuite(): Suite {
  if (isEveryVariantTested()) return 'all';
  return values.slow ? 'slow' : 'quick';
}

function stop(signal: NodeJS.Signals): void {
  stoppedBy ??= signal;
  for (const child of children) child.kill(signal);
}

async function runCheck(check: Check): Promise<void> {
  const all = check.vitest === true ? listFiles(check) : [check.name];
  writeFileSync(fileCountOf(check), String(all.length));
  const files = check.vitest === true ? all.filter((_, index) => index % shards === shard - 1) : all;
  const passed = new Set(standingOf(check).results.flatMap(({ file, failures }) => (failures.length === 0 ? file : [])));
  const open = files.filter((file) => !passed.has(file));
  const remembered = open.length < files.length ? `: ${files.length - open.length} of ${files.length} have passed on this tree` : '';
  console.log(`\n== ${check.name}${remembered}`);
  if (open.length === 0) return;
  await runFiles(check, open);

  const failed = standingOf(check).results.filter(({ file, failures }) => open.includes(file) && failures.length > 0);
  if (stoppedBy !== undefined || !mayRetry(check, failed)) return;
  const again = failed.map(({ file }) => file);
  console.log(`\n== ${check.name}, retrying in isolation: ${again.join(', ')}`);
  await runFiles({ ...check, workers: 1 }, again);
}

function mayRetry({ retry, retrySetup }: Check, failed: readonly FileResult[]): boolean {
  if (retry !== true || failed.length === 0 || failed.length > MAX_RETRIED_FILES) return false;
  return failed.every(({ file, hasFailedOutsideTests }) => RETRYABLE_FILES.test(file) && (!hasFailedOutsideTests || retrySetup));
}

/** @throws if the check has no test file, which must not count as a success */
function listFiles({ name, script, args: [, ...flags], files = [] }: Check): string[] {
  const args = [join(ROOT, 'node_modules', script), 'list', ...files, '--filesOnly', ...flags, '--json'];
  const listed = JSON.parse(execFileSync(process.execPath, args, { cwd: ROOT, encoding: 'utf8' }) || '[]') as { file: string }[];
  if (listed.length === 0) throw new Error(`the check ${name} has no test file`);
  return listed.map(({ file }) => relative(ROOT, file)).toSorted();
}

async function runFiles(check: Check, files: readonly string[]): Promise<void> {
  const path = resultsOf(check);
  const [startedMs, earlier] = [Date.now(), readResults(path).length];
  const code = await start(check, files);
  if (stoppedBy !== undefined) return;
  const results = readResults(path).slice(earlier);
  const unfinished = check.vitest === true ? files.filter((file) => !results.some((result) => result.file === file)) : [];
  const hasFailed = code !== 0 || unfinished.length > 0;
  const isExplained = unfinished.length === 0 && results.some(({ failures }) => failures.length > 0);
  if (check.vitest === true && (!hasFailed || isExplained)) return;

  // A run can also fail outside any file, as in a global hook. One file takes the blame, so that the next run repeats it.
  const file = unfinished[0] ?? files.at(-1)!;
  const rest = unfinished.length === 0 ? '' : `, and ${unfinished.length} of its files have no result`;
  const failures = hasFailed ? [`${check.name} has exited with ${code}${rest}`] : [];
  const seconds = results.length === 0 ? (Date.now() - startedMs) / 1000 : 0;
  appendResult(path, { file, seconds, passed: Number(!hasFailed), failures, hasFailedOutsideTests: hasFailed, skipped: [] });
}

/** @returns the exit code */
async function start(check: Check, files: readonly string[]): Promise<number> {
  const setupCode = check.node === undefined ? 0 : await run([SETUP, check.node]);
  if (setupCode !== 0) return setupCode;
  // Vitest rejects an option that is given twice.
  const workers = check.workers === undefined ? [] : [`--maxWorkers=${check.workers}`];
  const node = check.node === undefined ? process.execPath : nodeBinary(check.node);
  const env = { ...check.env, ETCD_WARDEN_REPORT: resultsOf(check), ETCD_WARDEN_SUITE: suite };
  const args = [join(ROOT, 'node_modules', check.script), ...check.args, ...workers];
  return check.vitest === true ? run([...args, ...files], { node, env, prefix: hidingPrefix() }) : run(args, { node, env });
}

/** Builds the binaries at low priority. If this fails, tests that wait for a binary set it up themselves and report the cause. */
async function setUpBinaries(sets: readonly string[]): Promise<void> {
  for (const name of sets) if (stoppedBy === undefined) await run([SETUP, name], { priority: constants.priority.PRIORITY_BELOW_NORMAL });
}

interface RunOptions {
  node?: string;
  env?: Record<string, string>;
  priority?: number;
  prefix?: readonly string[];
}

function run(args: string[], { node = process.execPath, env, priority, prefix = [] }: RunOptions = {}): Promise<number> {
  // Scripts that start `node` by its name must get the same one.
  const PATH = node === process.execPath ? process.env['PATH'] : [dirname(node), process.env['PATH']].join(delimiter);
  const [program = node, ...rest] = [...prefix, node, ...args];
  return new Promise((resolve, reject) => {
    const child = spawn(program, rest, {
      cwd: ROOT,
      env: { NODE_COMPILE_CACHE, ...process.env, PATH, ...env },
      stdio: ['ignore', 'inherit', 'inherit'],
    });
    children.add(child);
    if (priority !== undefined && child.pid !== undefined) setPriority(child.pid, priority);
    child.on('error', reject);
    child.on('exit', (code) => {
      children.delete(child);
      resolve(code ?? 1);
    });
  });
}

function resultsOf({ name }: Check): string {
  return join(RESULTS, `${name}.jsonl`);
}

function fileCountOf({ name }: Check): string {
  return join(RESULTS, `${name}.count`);
}

function standingOf(check: Check): Standing {
  const histories = [...Map.groupBy(readResults(resultsOf(check)), ({ file }) => file).values()];
  const passed = histories.filter((history) => history.at(-1)!.failures.length === 0);
  return {
    name: check.name,
    fileCount: existsSync(fileCountOf(check)) ? Number(readFileSync(fileCountOf(check), 'utf8')) : undefined,
    results: histories.map((history) => history.at(-1)!),
    flaky: [...new Set(passed.flat().flatMap(({ failures }) => failures))],
  };
}

function failureCountOf({ results, flaky }: Standing): number {
  return sum(results, ({ failures }) => failures.length) + (values['fail-on-flaky'] ? flaky.length : 0);
}

function sum<T>(items: readonly T[], valueOf: (item: T) => number): number {
  return items.reduce((total, item) => total + valueOf(item), 0);
}

function verdictOf(standing: Standing): string {
  const { fileCount, results, flaky } = standing;
  if (failureCountOf(standing) > 0) return `FAILED (${failureCountOf(standing)})`;
  if (results.length === 0) return 'not run';
  if (results.length !== fileCount) return 'incomplete';
  return flaky.length > 0 ? `ok, FLAKY (${flaky.length})` : 'ok';
}

function printTable(standings: readonly Standing[]): void {
  const rows = standings.map((standing) => {
    const { name, fileCount, results } = standing;
    const passedFiles = results.filter(({ failures }) => failures.length === 0).length;
    const [tests, seconds] = [sum(results, ({ passed }) => passed), sum(results, (result) => result.seconds)];
    return [name, `${passedFiles}/${fileCount ?? '?'}`, String(tests), seconds.toFixed(0), verdictOf(standing)];
  });
  const table = [['part', 'files', 'tests', 'seconds', 'result'], ...rows];
  const widthOf = (column: number): number => Math.max(...table.map((row) => row[column]!.length));
  for (const [name = '', ...cells] of table) {
    const numbers = cells.slice(0, -1).map((cell, index) => cell.padStart(widthOf(index + 1)));
    console.log([name.padEnd(widthOf(0)), ...numbers, cells.at(-1)].join('  '));
  }
}

/** The table has every part of `test:all`. The rest, and the exit code, concern the selected checks. */
function printSummary(): void {
  const standings = selected.map(standingOf);
  const results = standings.flatMap((standing) => standing.results);
  console.log('\n== summary');
  const skipped = results.flatMap((result) => result.skipped);
  if (skipped.length > 0) console.log(['\nSkipped on this host, or in this suite:', ...skipped].join('\n  '));
  if (LEFT_OUT[suite].length > 0) console.log(['\nNot run:', ...LEFT_OUT[suite]].join('\n  '));
  for (const failure of standings.flatMap(({ flaky }) => flaky)) console.log(`\nFLAKY: failed, then passed without a change: ${failure}`);
  for (const failure of results.flatMap(({ failures }) => failures)) console.log(`\nFAILED: ${failure}`);
  console.log(tree === undefined ? '' : `\nOn tree ${tree}:`);
  printTable(suite === 'all' ? checks.map(standingOf) : standings);
  if (tree !== undefined && readTreeId(ROOT) !== tree) console.log('\nThe tree has changed during this run, so the next run starts anew.');
  if (stoppedBy !== undefined) console.log(`\nStopped by ${stoppedBy}.${tree === undefined ? '' : ' The same command goes on.'}`);
  console.log(`\nThis run took ${(process.uptime() / 60).toFixed(1)} min.`);
  const failed = sum(standings, failureCountOf);
  // Scripts parse this line.
  console.log(`${sum(results, ({ passed }) => passed)} passed, ${failed} failed`);
  process.exitCode = stoppedBy === undefined ? Number(failed > 0) : 128 + constants.signals[stoppedBy];
}
