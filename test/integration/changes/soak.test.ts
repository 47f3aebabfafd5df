// @programs etcd-3.6 versitygw
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { isEveryVariantTested } from '../../../tools/programs.ts';
import { compareRevisions, collectHashes, untilRecorded } from '../../../tools/soak/revision-hashes.ts';
import { runLane } from '../../../tools/soak/faults.ts';
import { createTestbed } from '../../../tools/soak/testbed.ts';
import { seeded } from '../../support/random.ts';
import { withMember } from '../../../src/etcd/client/member-client.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { runWarden } from '../../support/run-warden.ts';
import { temporaryDirectory } from '../../support/watchdog.ts';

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
    const { equal, violations } = await compareRevisions(world.daemon.configFile, hashes, 6);
    expect(violations).toEqual([]);
    expect(equal).toBeGreaterThan(0);
  },
);

test('the soak compares a revision from a later backup only with hashes that know its compaction', async () => {
  await using cluster = await startCluster({ minor: '3.6', members: 1 });
  const { endpoint } = cluster.members[0]!;
  const revision = 5n;
  const fetchHash = async () => ({
    ...(await withMember(cluster.access(), endpoint, (client) => client.hashKv(revision, { timeoutMs: 30_000 }))),
    revision,
  });
  for (const value of 'abcde') await cluster.etcdctl(['put', 'key', value]);
  const before = await fetchHash();
  await cluster.etcdctl(['compact', '--physical', '4']);
  const after = await fetchHash();
  const directory = temporaryDirectory('soak-hashes');
  const configFile = join(directory, 'config.yaml');
  const stores = { disk: { type: 'local', path: join(directory, 'store') } };
  writeFileSync(configFile, JSON.stringify({ stores, clusters: { soak: { endpoints: [endpoint] } } }));
  expect(await runWarden(['backup', '--config', configFile])).toMatchObject({ code: 0 });

  expect(await compareRevisions(configFile, [before, after, { ...after, hash: 1 }])).toEqual({
    equal: 1,
    inGaps: 0,
    compactedSince: 1,
    violations: [`revision 5 has hash ${after.hash}, but a member had 1, with compact revision 4`],
  });
});
