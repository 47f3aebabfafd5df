// @programs bbolt etcd-3.6
/**
 * Runs longer than the corresponding unit test, on files that bbolt and etcd wrote. Set `ETCD_WARDEN_FUZZ_SEED` and
 * `ETCD_WARDEN_FUZZ_SECONDS` to explore further.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { openBolt } from '../../../src/boltdb/bolt.ts';
import { program } from '../../../tools/programs.ts';
import { fileToDamage } from '../../support/database/bolt-damage.ts';
import { inMemory } from '../../support/database/bolt-file.ts';
import { checkAndRead, corruptFile } from '../../support/database/bolt-fuzz.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { run } from '../../support/processes.ts';
import { seeded } from '../../support/random.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const directory = temporaryDirectory('boltdb-fuzz');
afterAll(() => removeDirectory(directory));

const SEED = Number(process.env['ETCD_WARDEN_FUZZ_SEED'] ?? 1);
const SECONDS = Number(process.env['ETCD_WARDEN_FUZZ_SECONDS'] ?? 9);

/** Returns only the database, because changes to the bytes after it cannot be detected. */
async function readDatabase(path: string): Promise<{ bytes: Buffer; pageSize: number }> {
  const all = readFileSync(path);
  const { length, meta } = await openBolt(inMemory(all));
  return { bytes: Buffer.from(all.subarray(0, length)), pageSize: meta.pageSize };
}

test(`no flipped, truncated or spliced file (seed ${SEED}) crashes the check, hangs it or loses entries undetected`, async () => {
  const bench = join(directory, 'bench.db');
  const sizes = ['-count', '1200', '-batch-size', '200', '-value-size', '100', '-key-size', '16'];
  await run(program('bbolt'), ['bench', '-work', '-no-sync', '-profile-mode', 'w', '-write-mode', 'rnd-nest', '-path', bench, ...sizes]);
  const snapshot = join(directory, 'etcd.db');
  await using cluster = await startCluster({ minor: '3.6' });
  await cluster.fill({ keys: 300, valueBytes: 100 });
  await cluster.etcdctl(['snapshot', 'save', snapshot]);

  const files = [fileToDamage(), await readDatabase(bench), await readDatabase(snapshot)];
  const outcomes: Record<string, number> = {};
  for (const [i, { bytes, pageSize }] of files.entries()) {
    const random = seeded(SEED * 10 + i);
    const intact = await checkAndRead(bytes);
    expect(intact.code).toBeUndefined();
    const end = performance.now() + (SECONDS * 1000) / files.length;
    for (let round = 0; performance.now() < end; round += 1) {
      const outcome = await checkAndRead(corruptFile(bytes, pageSize, random));
      if (outcome.code === undefined) expect(outcome, `file ${i}, round ${round}`).toEqual(intact);
      outcomes[outcome.code ?? 'sound'] = (outcomes[outcome.code ?? 'sound'] ?? 0) + 1;
    }
  }
  expect(Object.keys(outcomes).toSorted()).toEqual(['bolt-damaged', 'not-bolt', 'sound']);
});
