import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { run } from '../test/support/processes.ts';
import { startGateway } from '../test/support/stores/s3-gateway.ts';
import { removeDirectory, temporaryDirectory } from '../test/support/watchdog.ts';
import { program } from '../tools/programs.ts';
import { benchDirectory, type Database, startMemberWith } from './databases.ts';
import { isWithin, verdict } from './bounds.ts';
import { table } from './measure.ts';
import { BACKUP_RSS_MIB, measureBackup } from './warden.ts';

/** Measures the peak RSS of a backup job for each database, store and encryption. */
export async function benchRss({ databases }: { databases: readonly Database[] }): Promise<boolean> {
  const work = temporaryDirectory('bench', benchDirectory());
  await using gateway = await startGateway({ dataRoot: work, keepAlive: true });
  await gateway.createBucket('bench');
  const key = await run(program('age-keygen'), []);
  const recipient = /public key: (age1\w+)/.exec(key)![1]!;
  const rows: string[][] = [];
  let withinLimits = true;

  for (const database of databases) {
    await using cluster = await startMemberWith(database);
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
        withinLimits &&= isWithin(peak, BACKUP_RSS_MIB);
        const row = [database, store, encryption, measured.seconds.toFixed(1), verdict(peak, BACKUP_RSS_MIB)];
        rows.push(row);
        console.log(row.join('  '));
      }
    }
  }
  console.log(`\n${table(['database', 'store', 'encryption', 's', 'peak RSS MiB'], rows)}`);
  removeDirectory(work);
  return withinLimits;
}
