import { join } from 'node:path';
import { removeDirectory, temporaryDirectory } from '../test/support/watchdog.ts';
import { benchDirectory, startWithObjects } from './databases.ts';
import { isWithin, verdict } from './bounds.ts';
import { measure, type Run, syncDisks, summarize, table } from './measure.ts';
import { EXECUTABLE, measureBackup } from './warden.ts';

const LIMITS = { seconds: { goal: 20, limit: 25 }, rssMiB: 250 };
/** This is more keys than any cluster changes between two backups. */
const CHANGED_KEYS = 4_000;

interface PreviewResult {
  readonly compared: { readonly same: number; readonly with: { readonly kind: string; readonly sameHistory: boolean } };
}

/** Measures `restore --preview` against the running cluster, and against the member's database after the member has stopped. */
export async function benchPreview({ rounds }: { readonly rounds: number }): Promise<boolean> {
  const work = temporaryDirectory('bench', benchDirectory());
  const store = join(work, 'store');
  const rows: string[][] = [];
  let withinLimits = true;
  await using cluster = await startWithObjects();
  const endpoint = cluster.endpoints[0]!;
  const member = cluster.members[0]!;
  const flags = ['--latest', '--from', store, '--endpoints', endpoint, '--data-dir', member.dataDir, '--json', '--quiet'];

  async function report(name: string, extra: readonly string[] = []): Promise<void> {
    await syncDisks();
    const runs: Run[] = [];
    for (let round = 0; round < rounds; round++) runs.push(await measure(EXECUTABLE, ['restore', '--preview', ...flags, ...extra]));
    const { compared } = JSON.parse(runs[0]!.stdout) as PreviewResult;
    const seconds = summarize(runs.map((run) => run.seconds)).median;
    const rss = Math.max(...runs.map((run) => run.peakRssMiB));
    withinLimits &&= isWithin(seconds, LIMITS.seconds) && rss <= LIMITS.rssMiB;
    const cpu = summarize(runs.map((run) => run.cpuSeconds)).median.toFixed(1);
    rows.push([name, verdict(seconds, LIMITS.seconds), cpu, verdict(rss, LIMITS.rssMiB), String(compared.same)]);
    console.log(rows.at(-1)!.join('  '));
  }

  await measureBackup({ endpoint, to: store });
  await cluster.fill({ keys: CHANGED_KEYS, valueBytes: 700, prefix: '/registry/pods/team-1/web-', seed: Date.now() % 1_000_000 });
  await report('running cluster');
  await member.stop();
  await report('database of a stopped member');
  removeDirectory(work);
  console.log(`\n${table(['compared with', 's', 'CPU s', 'peak RSS MiB', 'equal keys'], rows)}`);
  return withinLimits;
}
