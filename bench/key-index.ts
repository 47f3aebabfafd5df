import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { removeDirectory, temporaryDirectory } from '../test/support/watchdog.ts';
import { benchDirectory, type Kind, KINDS, startWithKind } from './databases.ts';
import { syncDisks, summarize, table, verdict, type Run } from './measure.ts';
import { measureBackup } from './warden.ts';

const LIMITS = { toBackup: 1.5, rssMiB: 200 };

export interface IndexBenchOptions {
  readonly rounds: number;
  readonly kinds?: readonly Kind[];
}

/** Measures what building the key index adds to a backup. Backups with and without the index run alternately. */
export async function benchIndex({ rounds, kinds = KINDS }: IndexBenchOptions): Promise<boolean> {
  const work = temporaryDirectory('bench', benchDirectory());
  const store = join(work, 'store');
  const rows: string[][] = [];
  let withinLimits = true;
  for (const kind of kinds) {
    await using cluster = await startWithKind(kind);
    const endpoint = cluster.endpoints[0]!;
    const without: Run[] = [];
    const withIndex: Run[] = [];
    for (let round = 1; round <= rounds; round++) {
      for (const [runs, index] of [
        [without, false],
        [withIndex, true],
      ] as const) {
        removeDirectory(store);
        mkdirSync(store);
        await syncDisks();
        runs.push(await measureBackup({ endpoint, to: store, index }));
      }
      console.log(
        `${kind}, round ${round} of ${rounds}: ${without.at(-1)!.seconds.toFixed(2)} s, with the index ${withIndex.at(-1)!.seconds.toFixed(2)} s`,
      );
    }
    const plain = summarize(without.map((run) => run.seconds));
    const indexed = summarize(withIndex.map((run) => run.seconds));
    const ratio = (indexed.median - plain.median) / plain.median;
    const rss = Math.max(...withIndex.map((run) => run.peakRssMiB));
    withinLimits &&= ratio <= LIMITS.toBackup && rss <= LIMITS.rssMiB;
    rows.push([
      kind,
      plain.median.toFixed(2),
      (indexed.median - plain.median).toFixed(2),
      verdict(ratio, LIMITS.toBackup),
      verdict(rss, LIMITS.rssMiB),
      Math.max(...without.map((run) => run.peakRssMiB)).toFixed(0),
    ]);
  }
  removeDirectory(work);
  console.log(`\n${table(['database', 'backup s', 'index s', 'index : backup', 'peak RSS MiB', 'RSS without index'], rows)}`);
  return withinLimits;
}
