/**
 * `npm test`: every check, one after the other, whatever the ones before said; a summary at the end. Names of checks as arguments run only
 * those (`npm test -- lint types`).
 */
import { spawn } from 'node:child_process';
import { mkdirSync, readFileSync, rmSync } from 'node:fs';
import { constants, setPriority } from 'node:os';
import { join, relative } from 'node:path';
import { isEveryVariantTested } from './programs.ts';
import { supportChanged } from './tests/support-changed.ts';

const ROOT = join(import.meta.dirname, '..');
const REPORTS = join(ROOT, '.tmp/reports');
/** Each file of tests is a process that loads the same packages. */
const NODE_COMPILE_CACHE = join(ROOT, '.tmp/compiled');
/** Files that may be run a second time: more than that is no bad moment of the machine. */
const AGAIN_AT_MOST = 6;
/** Only these tests start real servers and are retried. Elsewhere a retry would hide a race. */
const RETRYABLE_DIRECTORY = 'test/integration/';

interface Check {
  name: string;
  /** A script of an installed package, and its arguments: all of them run with the Node that runs this. */
  script: string;
  args: string[];
  vitest?: boolean;
  /** Files at a time; by default as in vitest.config.ts. */
  workers?: number;
  /**
   * Files with a failed test are run once more, alone. Many of them have real clusters elect, beside others on two cores that others use too, and one of
   * some thousands meets a machine that stands still. What fails for a reason fails again; what does not is named at the end, to be looked at.
   */
  again?: boolean;
  /** What `tools/setup.cjs` provides meanwhile. Each file of integration tests waits for the programs that it names. */
  needs?: string;
}

/** `npm run test:all` */
const ALL = isEveryVariantTested();

interface Outcome {
  name: string;
  seconds: number;
  passed: number;
  failed: number;
  /** Names of tests. */
  failures: string[];
  /** Tests that passed only when they were run again. */
  unsteady: string[];
}

interface Report {
  numPassedTests: number;
  numFailedTests: number;
  testResults: { name: string; status: string; assertionResults: { fullName: string; status: string }[] }[];
}

const CHECKS: Check[] = [
  { name: 'lint', script: 'oxlint/bin/oxlint', args: ['--type-aware'] },
  { name: 'format', script: 'oxfmt/bin/oxfmt', args: ['--check'] },
  { name: 'unused', script: 'knip/bin/knip.js', args: [] },
  { name: 'types', script: 'typescript/bin/tsc', args: ['--noEmit', '-p', '.'] },
  { name: 'unit', script: 'vitest/vitest.mjs', args: ['run', '--project', 'unit*'], vitest: true },
  // Many tests wait for elections and schedules: with fewer workers, two cores are often idle.
  {
    name: 'integration',
    script: 'vitest/vitest.mjs',
    args: ['run', '--project', 'integration', ...(ALL || supportChanged(ROOT) ? [] : ['--exclude', 'test/integration/support/**'])],
    vitest: true,
    workers: 5,
    again: true,
    needs: 'test',
  },
  ...(ALL ? [{ name: 'stores', script: 'vitest/vitest.mjs', args: ['run', '--project', 'stores'], vitest: true, needs: 'stores' }] : []),
];

const wanted = process.argv.slice(2);
const unknown = wanted.filter((name) => !CHECKS.some((check) => check.name === name));
if (unknown.length > 0) {
  console.error(`no such check: ${unknown.join(', ')}; there are ${CHECKS.map((check) => check.name).join(', ')}`);
  process.exit(2);
}

rmSync(REPORTS, { recursive: true, force: true });
mkdirSync(REPORTS, { recursive: true });
const chosen = CHECKS.filter(({ name }) => wanted.length === 0 || wanted.includes(name));
void provide(chosen.flatMap(({ needs }) => needs ?? []));
const outcomes: Outcome[] = [];
for (const check of chosen) outcomes.push(await runCheck(check));
printSummary(outcomes);

async function runCheck(check: Check): Promise<Outcome> {
  console.log(`\n== ${check.name}`);
  const started = Date.now();
  const first = await runOnce(check, check.name);
  const failures = failedTests(first.report);
  const unsteady = check.again === true && (await passesAlone(check, first)) ? failures : [];
  return {
    name: check.name,
    seconds: (Date.now() - started) / 1000,
    passed: first.passed + unsteady.length,
    failed: unsteady.length > 0 ? 0 : first.failed,
    failures: unsteady.length > 0 ? [] : failures,
    unsteady,
  };
}

interface Ran extends Pick<Outcome, 'passed' | 'failed'> {
  report: Report | undefined;
}

async function runOnce(check: Check, name: string, more: string[] = []): Promise<Ran> {
  // Vitest refuses an option that is given twice.
  const workers = check.workers === undefined ? [] : [`--maxWorkers=${check.workers}`];
  const code = await run([join(ROOT, 'node_modules', check.script), ...check.args, ...workers, ...more], {
    ETCD_WARDEN_REPORT: reportOf(name),
  });
  const report = check.vitest === true ? readReport(name) : undefined;
  const passed = report?.numPassedTests ?? (code === 0 ? 1 : 0);
  // A run can fail without a failed test: an error outside of any, or no test at all. It must not count as a success.
  const failed = Math.max(report?.numFailedTests ?? 0, code === 0 ? 0 : 1);
  return { passed, failed, report };
}

/** Whether all files with a failed test pass without neighbours. */
async function passesAlone(check: Check, { report }: Ran): Promise<boolean> {
  if (report === undefined || failedTests(report).length === 0) return false;
  const files = report.testResults.filter(({ status }) => status === 'failed');
  // Of a file that failed as a whole nothing tells which tests it has.
  const whole = files.some(({ assertionResults }) => !assertionResults.some(({ status }) => status === 'failed'));
  if (files.some(({ name }) => !relative(ROOT, name).startsWith(RETRYABLE_DIRECTORY))) return false;
  if (whole || files.length > AGAIN_AT_MOST) return false;
  console.log(`\n== ${check.name}, again and alone: ${files.map(({ name }) => relative(ROOT, name)).join(', ')}`);
  const second = await runOnce(
    { ...check, workers: 1 },
    `${check.name}-again`,
    files.map(({ name }) => name),
  );
  return second.failed === 0 && second.passed > 0;
}

function failedTests(report: Report | undefined): string[] {
  const tests = (report?.testResults ?? []).flatMap((file) => file.assertionResults);
  return tests.filter(({ status }) => status === 'failed').map(({ fullName }) => fullName.trim());
}

/** Builds with what the tests leave of the processors. Tests that wait for a program set it up themselves when this fails, and say why they cannot. */
async function provide(sets: readonly string[]): Promise<void> {
  for (const name of sets) await run([join(ROOT, 'tools/setup.cjs'), name], {}, constants.priority.PRIORITY_BELOW_NORMAL);
}

function run(args: string[], env: Record<string, string>, priority?: number): Promise<number> {
  return new Promise((resolve, reject) => {
    const child = spawn(process.execPath, args, {
      cwd: ROOT,
      env: { NODE_COMPILE_CACHE, ...process.env, ...env },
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
    // Vitest ended before it could write one; its exit code tells the outcome.
    return undefined;
  }
}

function printSummary(all: Outcome[]): void {
  console.log('\n== summary');
  for (const { name, seconds, passed, failed } of all) {
    console.log(
      `${name.padEnd(12)} ${seconds.toFixed(1).padStart(7)} s  ${failed === 0 ? 'ok' : `FAILED (${failed})`}${passed > 1 ? `, ${passed} tests passed` : ''}`,
    );
  }
  for (const name of all.flatMap(({ failures }) => failures)) console.log(`\nFAILED: ${name}`);
  for (const name of all.flatMap(({ unsteady }) => unsteady))
    console.log(`\nUNSTEADY: it failed, and passed when it was run again alone: ${name}`);
  const seconds = all.reduce((sum, each) => sum + each.seconds, 0);
  const passed = all.reduce((sum, each) => sum + each.passed, 0);
  const failed = all.reduce((sum, each) => sum + each.failed, 0);
  console.log(`\nAll checks took ${(seconds / 60).toFixed(1)} min.`);
  // Programs read this line.
  console.log(`${passed} passed, ${failed} failed`);
  process.exitCode = failed === 0 ? 0 : 1;
}
