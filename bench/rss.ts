import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { run } from '../test/support/processes.ts';
import { startGateway } from '../test/support/stores/s3-gateway.ts';
import { removeDirectory, temporaryDirectory } from '../test/support/watchdog.ts';
import { program } from '../tools/programs.ts';
import { benchDirectory, startWithDatabase } from './databases.ts';
import { table, verdict } from './measure.ts';
import { measureBackup } from './warden.ts';

/** The same limit applies to every database size. */
const LIMIT_MIB = 200;
/** The limit for the sparse 8 GiB database relative to the 2 GiB one. Memory must not grow with the database size. */
const GROWTH_LIMIT = 1.1;
const SPARSE_GIB = 8;

/** Measures the peak RSS of a backup job for each size, store and encryption. */
export async function benchRss({ sizes }: { sizes: readonly number[] }): Promise<boolean> {
  const work = temporaryDirectory('bench', benchDirectory());
  await using gateway = await startGateway({ dataRoot: work, keepAlive: true });
  await gateway.createBucket('bench');
  const key = await run(program('age-keygen'), []);
  const recipient = /public key: (age1\w+)/.exec(key)![1]!;
  const peaks = new Map<string, number>();
  const rows: string[][] = [];
  let withinLimits = true;

  for (const gib of [...sizes, SPARSE_GIB]) {
    const sparse = gib === SPARSE_GIB;
    await using cluster = await startWithDatabase(gib, { sparse });
    for (const store of ['disk', 'S3'] as const) {
      for (const encryption of ['plain', 'age'] as const) {
        for (const leftover of [join(work, 'store'), join(gateway.root, 'bench/ours')]) removeDirectory(leftover);
        mkdirSync(join(work, 'store'));
        const measured = await measureBackup({
          endpoint: cluster.endpoints[0]!,
          to: store === 'disk' ? join(work, 'store') : 's3://bench/ours',
          ...(store === 'S3' ? { gateway } : {}),
          ...(encryption === 'age' ? { recipient } : {}),
        });
        const peak = measured.peakRssMiB;
        peaks.set(`${gib} ${store} ${encryption}`, peak);
        const base = peaks.get(`2 ${store} ${encryption}`);
        const growth = sparse && base !== undefined ? peak / base : undefined;
        withinLimits &&= peak <= LIMIT_MIB && (growth ?? 0) <= GROWTH_LIMIT;
        const row = [`${gib} GiB${sparse ? ', sparse' : ''}`, store, encryption, measured.seconds.toFixed(1), verdict(peak, LIMIT_MIB)];
        rows.push([...row, growth === undefined ? '' : verdict(growth, GROWTH_LIMIT)]);
        console.log(row.join('  '));
      }
    }
  }
  console.log(`\n${table(['database', 'store', 'encryption', 's', 'peak RSS MiB', 'against 2 GiB'], rows)}`);
  removeDirectory(work);
  return withinLimits;
}
