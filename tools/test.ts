/**
 * Runs the checks of a suite in sequence, continues after failures, and prints a summary. Arguments select checks and
 * their order (`npm test -- lint types`). `--shard=1/4` runs a quarter of the test files of each check.
 * `--fail-on-flaky` also fails the run for a test that passes only on retry.
 */
import { spawn } from 'node:child_process';
import { mkdirSync, readFileSync, rmSync } from 'node:fs';
import { constants, setPriority } from 'node:os';
import { delimiter, dirname, join, relative } from 'node:path';
import { parseArgs } from 'node:util';
import { isEveryVariantTested, nodeBinary } from './programs.ts';
import { type Check, checksOf, LEFT_OUT, type Suite } from './tests/checks.ts';
import { supportChanged } from './tests/support-changed.ts';

const ROOT = join(import.meta.dirname, '..');
const SETUP = join(ROOT, 'tools/setup.cjs');
const REPORTS = join(ROOT, '.tmp/reports');
/** Each test file runs in a process that loads the same packages. */
const NODE_COMPILE_CACHE = join(ROOT, '.tmp/compiled');
/** If more files than this fail, a temporary overload of the host is not the cause, so none is retried. */
const MAX_RETRIED_FILES = 6;
/** Only these tests start real servers and are retried. Elsewhere a retry would hide a race. */
const RETRYABLE_DIRECTORIES = /^test\/(integration|nodes)\//;
/** The summary shows this much of an error. */
const [ERROR_LINES, ERROR_COLUMNS] = [4, 300];

interface Outcome {
  name: string;
  seconds: number;
  passed: number;
  failed: number;
  /** The failed tests, each with its file and its error. */
  failures: string[];
  /** The tests that passed only on retry, in the same form. */
  flaky: string[];
  /** The tests that did not run, as `FILE: NAME`. */
  skipped: string[];
}

interface Report {
  numPassedTests: number;
  numFailedTests: number;
  testResults: {
    name: string;
    status: string;
    /** The error outside the tests. */
    message?: string;
    assertionResults: { fullName: string; status: string; failureMessages?: string[] | null }[];
  }[];
}

const { values, positionals: wanted } = parseArgs({
  allowPositionals: true,
  options: {
    slow: { type: 'boolean', default: false },
    shard: { type: 'string' },
    'fail-on-flaky': { type: 'boolean', default: false },
  },
});
const suite = selectSuite();
const checks = checksOf(suite, { hasSupportChanged: supportChanged(ROOT) });
const unknown = wanted.filter((name) => !checks.some((check) => check.name === name));
if (unknown.length > 0) {
  console.error(`unknown check: ${unknown.join(', ')}; valid checks are ${checks.map((check) => check.name).join(', ')}`);
  process.exit(2);
}

rmSync(REPORTS, { recursive: true, force: true });
mkdirSync(REPORTS, { recursive: true });
const selected = wanted.length === 0 ? checks : wanted.flatMap((name) => checks.filter((check) => check.name === name));
void setUpBinaries(selected.flatMap(({ needs }) => needs ?? []));
const outcomes: Outcome[] = [];
for (const check of selected) outcomes.push(await runCheck(check));
printSummary(outcomes);

function selectSuite(): Suite {
  if (isEveryVariantTested()) return 'all';
  return values.slow ? 'slow' : 'quick';
}

async function runCheck(check: Check): Promise<Outcome> {
  console.log(`\n== ${check.name}`);
  const started = Date.now();
  if (check.node !== undefined && (await run([SETUP, check.node])) !== 0)
    return { name: check.name, seconds: 0, passed: 0, failed: 1, failures: [`the setup of ${check.node}`], flaky: [], skipped: [] };
  // A retry names its files, so it must not be sharded again.
  const shard = check.vitest === true && values.shard !== undefined ? [`--shard=${values.shard}`] : [];
  const first = await runOnce(check, check.name, [...shard, ...(check.files ?? [])]);
  const failures = [...failedTests(first.report), ...failedFiles(first.report)];
  const flaky = check.retry === true && (await passesInIsolation(check, first)) ? failures : [];
  const isForgiven = flaky.length > 0 && !values['fail-on-flaky'];
  return {
    name: check.name,
    seconds: (Date.now() - started) / 1000,
    passed: first.passed + (isForgiven ? flaky.length : 0),
    failed: isForgiven ? 0 : first.failed,
    failures: flaky.length > 0 ? [] : failures,
    flaky,
    skipped: skippedTests(first.report),
  };
}

interface RunResult extends Pick<Outcome, 'passed' | 'failed'> {
  report: Report | undefined;
}

async function runOnce(check: Check, name: string, extraArgs: string[] = []): Promise<RunResult> {
  // Vitest rejects an option that is given twice.
  const workers = check.workers === undefined ? [] : [`--maxWorkers=${check.workers}`];
  const node = check.node === undefined ? process.execPath : nodeBinary(check.node);
  const env = { ...check.env, ETCD_WARDEN_REPORT: reportOf(name), ETCD_WARDEN_SUITE: suite };
  const code = await run([join(ROOT, 'node_modules', check.script), ...check.args, ...workers, ...extraArgs], { node, env });
  const report = check.vitest === true ? readReport(name) : undefined;
  const passed = report?.numPassedTests ?? (code === 0 ? 1 : 0);
  // A run can fail without a failed test, because of an error outside any test or because no test ran. That must not
  // count as a success.
  const failed = Math.max(report?.numFailedTests ?? 0, code === 0 ? 0 : 1);
  return { passed, failed, report };
}

/** Returns whether all files with a failed test pass when they run in isolation. */
async function passesInIsolation(check: Check, { report }: RunResult): Promise<boolean> {
  const files = (report?.testResults ?? []).filter(({ status }) => status === 'failed');
  if (files.length === 0) return false;
  if (failedFiles(report).length > 0 && check.retrySetup !== true) return false;
  if (files.some(({ name }) => !RETRYABLE_DIRECTORIES.test(relative(ROOT, name)))) return false;
  if (files.length > MAX_RETRIED_FILES) return false;
  console.log(`\n== ${check.name}, retrying in isolation: ${files.map(({ name }) => relative(ROOT, name)).join(', ')}`);
  const second = await runOnce(
    { ...check, workers: 1 },
    `${check.name}-again`,
    files.map(({ name }) => name),
  );
  return second.failed === 0 && second.passed > 0;
}

function failedTests(report: Report | undefined): string[] {
  return (report?.testResults ?? []).flatMap(({ name, assertionResults }) =>
    assertionResults
      .filter(({ status }) => status === 'failed')
      .map(({ fullName, failureMessages }) => withError(`${relative(ROOT, name)}: ${fullName.trim()}`, failureMessages?.[0])),
  );
}

/** Often only the end of a long log is kept, so the summary repeats the start of each error. */
function withError(what: string, error = ''): string {
  const lines = error.split('\n').filter((line) => line.trim() !== '');
  return [what, ...lines.slice(0, ERROR_LINES).map((line) => line.slice(0, ERROR_COLUMNS))].join('\n  ');
}

/** A test skips itself if it is a case of `test:all`, or needs what setup cannot provide, such as root, mounts or IPv6. */
function skippedTests(report: Report | undefined): string[] {
  const passedFiles = (report?.testResults ?? []).filter(({ status }) => status !== 'failed');
  return passedFiles.flatMap(({ name, assertionResults }) =>
    assertionResults.filter(({ status }) => status !== 'passed').map(({ fullName }) => `${relative(ROOT, name)}: ${fullName.trim()}`),
  );
}

/** If a file failed as a whole, the report lists none of its tests as failed. */
function failedFiles(report: Report | undefined): string[] {
  return (report?.testResults ?? [])
    .filter(({ status, assertionResults }) => status === 'failed' && assertionResults.every((test) => test.status !== 'failed'))
    .map(({ name, message }) => withError(relative(ROOT, name), message));
}

/** Builds the binaries at low priority. If this fails, tests that wait for a binary set it up themselves and report the cause. */
async function setUpBinaries(sets: readonly string[]): Promise<void> {
  for (const name of sets) await run([SETUP, name], { priority: constants.priority.PRIORITY_BELOW_NORMAL });
}

interface RunOptions {
  node?: string;
  env?: Record<string, string>;
  priority?: number;
}

function run(args: string[], { node = process.execPath, env, priority }: RunOptions = {}): Promise<number> {
  // Scripts that start `node` by its name must get the same one.
  const PATH = node === process.execPath ? process.env['PATH'] : [dirname(node), process.env['PATH']].join(delimiter);
  return new Promise((resolve, reject) => {
    const child = spawn(node, args, {
      cwd: ROOT,
      env: { NODE_COMPILE_CACHE, ...process.env, PATH, ...env },
      stdio: ['ignore', 'inherit', 'inherit'],
    });
    if (priority !== undefined && child.pid !== undefined) setPriority(child.pid, priority);
    child.on('error', reject);
    child.on('exit', (code) => resolve(code ?? 1));
  });
}

function reportOf(name: string): string {
  return join(REPORTS, `${name}.json`);
}

function readReport(name: string): Report | undefined {
  try {
    return JSON.parse(readFileSync(reportOf(name), 'utf8')) as Report;
  } catch {
    // Vitest exited before it wrote a report. Its exit code determines the outcome.
    return undefined;
  }
}

function printSummary(all: Outcome[]): void {
  console.log('\n== summary');
  const width = Math.max(...all.map(({ name }) => name.length));
  for (const { name, seconds, passed, failed } of all) {
    console.log(
      `${name.padEnd(width)} ${seconds.toFixed(1).padStart(7)} s  ${failed === 0 ? 'ok' : `FAILED (${failed})`}${passed > 1 ? `, ${passed} tests passed` : ''}`,
    );
  }
  for (const failure of all.flatMap(({ failures }) => failures)) console.log(`\nFAILED: ${failure}`);
  for (const failure of all.flatMap(({ flaky }) => flaky))
    console.log(`\nFLAKY: failed, then passed when retried in isolation: ${failure}`);
  const seconds = all.reduce((sum, each) => sum + each.seconds, 0);
  const passed = all.reduce((sum, each) => sum + each.passed, 0);
  const failed = all.reduce((sum, each) => sum + each.failed, 0);
  const skipped = all.flatMap((each) => each.skipped);
  if (skipped.length > 0) console.log(['\nSkipped on this host, or in this suite:', ...skipped].join('\n  '));
  if (LEFT_OUT[suite].length > 0) console.log(['\nNot run:', ...LEFT_OUT[suite]].join('\n  '));
  console.log(`\nThe checks took ${(seconds / 60).toFixed(1)} min.`);
  // Scripts parse this line.
  console.log(`${passed} passed, ${failed} failed`);
  process.exitCode = failed === 0 ? 0 : 1;
}
