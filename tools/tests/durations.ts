/** Prints the duration of the slowest test files to make growth visible, and records the durations to order later runs. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import type { Reporter, TestModule } from 'vitest/node';

const ROOT = join(import.meta.dirname, '../..');
const DURATIONS_FILE = join(ROOT, 'test/integration/durations.json');
const SLOWEST_FILES_SHOWN = 20;
/** Shorter files do not affect the order, so they are not recorded. */
const MIN_RECORDED_SECONDS = 20;

/** Returns the recorded durations in seconds, keyed by path. */
export function readDurations(): Readonly<Record<string, number>> {
  return JSON.parse(readFileSync(DURATIONS_FILE, 'utf8')) as Record<string, number>;
}

export class DurationReporter implements Reporter {
  onTestRunEnd(modules: readonly TestModule[]): void {
    const files = modules
      .map((file) => ({ path: relative(ROOT, file.moduleId), project: file.project.name, seconds: file.diagnostic().duration / 1000 }))
      .toSorted((a, b) => b.seconds - a.seconds);
    if (files.length < SLOWEST_FILES_SHOWN) return;
    const sum = files.reduce((all, { seconds }) => all + seconds, 0);
    const lines = files.slice(0, SLOWEST_FILES_SHOWN).map(({ path, seconds }) => `${seconds.toFixed(1).padStart(8)} s  ${path}`);
    console.log(
      `\n== the ${SLOWEST_FILES_SHOWN} slowest files\n${lines.join('\n')}\n${sum.toFixed(1).padStart(8)} s  all ${files.length} files`,
    );
    if (process.env['UPDATE_DURATIONS'] === '1') record(files.filter(({ project }) => project === 'integration'));
  }
}

function record(files: readonly { path: string; seconds: number }[]): void {
  const long = files.filter(({ seconds }) => seconds >= MIN_RECORDED_SECONDS).map(({ path, seconds }) => [path, Math.round(seconds)]);
  if (long.length > 0) writeFileSync(DURATIONS_FILE, `${JSON.stringify(Object.fromEntries(long), null, 2)}\n`);
}
