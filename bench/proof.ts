import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { program } from '../tools/programs.ts';
import { removeDirectory, temporaryDirectory } from '../test/support/watchdog.ts';
import { benchDirectory, type Kind, KINDS, startWithKind } from './databases.ts';
import { measure, syncDisks, summarize, table, verdict, type Run } from './measure.ts';
import { measureBackup } from './warden.ts';

const LIMITS = { toSave: 1.35, rssMiB: 200 };

export interface ProofBenchOptions {
  readonly rounds: number;
  readonly kinds?: readonly Kind[];
}

/** Compares a backup to disk, scanned and checked against the member's HashKV, with `etcdctl snapshot save`. They run alternately. */
export async function benchProof({ rounds, kinds = KINDS }: ProofBenchOptions): Promise<boolean> {
  const work = temporaryDirectory('bench', benchDirectory());
  const [store, plain] = [join(work, 'store'), join(work, 'plain.db')];
  const rows: string[][] = [];
  let withinLimits = true;
  for (const kind of kinds) {
    await using cluster = await startWithKind(kind);
    const endpoint = cluster.endpoints[0]!;
    const candidates = {
      'backup with proof': () => measureBackup({ endpoint, to: store }),
      'etcdctl snapshot save': () => measure(program('etcdctl', '3.6'), [`--endpoints=${endpoint}`, 'snapshot', 'save', plain]),
    };
    type Name = keyof typeof candidates;
    const names = Object.keys(candidates) as Name[];
    const runs: Record<Name, Run[]> = { 'backup with proof': [], 'etcdctl snapshot save': [] };
    // Warms the page cache, so that the first round reads the database from it like the others.
    await candidates['etcdctl snapshot save']();
    for (let round = 1; round <= rounds; round++) {
      for (const name of names) {
        for (const leftover of [store, plain]) removeDirectory(leftover);
        mkdirSync(store);
        await syncDisks();
        runs[name].push(await candidates[name]());
        console.log(`${kind}, round ${round} of ${rounds}  ${name}: ${runs[name].at(-1)!.seconds.toFixed(2)} s`);
      }
    }
    const median = (name: Name): number => summarize(runs[name].map((run) => run.seconds)).median;
    const ratio = median('backup with proof') / median('etcdctl snapshot save');
    for (const name of names) {
      const seconds = summarize(runs[name].map((run) => run.seconds));
      const cpu = summarize(runs[name].map((run) => run.cpuSeconds)).median;
      const rss = Math.max(...runs[name].map((run) => run.peakRssMiB));
      const ours = name === 'backup with proof';
      if (ours) withinLimits &&= ratio <= LIMITS.toSave && rss <= LIMITS.rssMiB;
      rows.push([
        kind,
        name,
        ...[seconds.median, seconds.min, seconds.max].map((value) => value.toFixed(2)),
        cpu.toFixed(1),
        ours ? verdict(ratio, LIMITS.toSave) : '',
        ours ? verdict(rss, LIMITS.rssMiB) : rss.toFixed(0),
      ]);
    }
  }
  console.log(`\n${table(['database', '', 'median s', 'min s', 'max s', 'CPU s', 'ratio of medians', 'peak RSS MiB'], rows)}`);
  removeDirectory(work);
  return withinLimits;
}
