// @programs etcd-3.6 versitygw
import { expect, test } from 'vitest';
import { isEveryVariantTested } from '../../../tools/programs.ts';
import { compareRevisions, collectHashes, untilRecorded } from '../../../tools/soak/revision-hashes.ts';
import { runLane } from '../../../tools/soak/faults.ts';
import { createTestbed } from '../../../tools/soak/testbed.ts';
import { seeded } from '../../support/random.ts';

const SEED = 4;
/** Covers both waits for a store on an overloaded host. */
const TIMEOUT_MS = 600_000;

test.runIf(isEveryVariantTested())(
  'every restorable point in time has the correct data, while members are killed, compacted and replaced and stores fail',
  { timeout: TIMEOUT_MS },
  async () => {
    await using world = await createTestbed(30, TIMEOUT_MS);
    // A point in time before the first backup cannot be restored.
    await untilRecorded(world, 1n);
    const writer = world.cluster.writer({ perSecond: 50 });
    const signal = AbortSignal.timeout(25_000);
    const collecting = collectHashes(world, seeded(SEED), signal, 3_000);
    const options = { seed: SEED, signal, longestMs: 5_000, longestPauseMs: 2_000 };
    await Promise.all(['members', 'stores'].map((lane) => runLane(lane, world, options)));
    const hashes = await collecting;
    await writer.stop();
    await untilRecorded(world, hashes.at(-1)!.revision);
    const { equal, violations } = await compareRevisions(world, hashes, 6);
    expect(violations).toEqual([]);
    expect(equal).toBeGreaterThan(0);
  },
);
