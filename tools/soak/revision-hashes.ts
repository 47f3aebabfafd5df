/**
 * The invariant of the change log: a database built at revision R has the hash that the cluster had at R. The soak test
 * collects hashes from the members while it injects faults, and finally builds the same revisions from the stores.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { openBolt } from '../../src/boltdb/bolt.ts';
import { withMember } from '../../src/etcd/client/member-client.ts';
import type { MemberHash } from '../../src/etcd/types.ts';
import { hashKv } from '../../src/mvcc/hash-kv.ts';
import { openRecords } from '../../src/mvcc/records.ts';
import { inMemory } from '../../test/support/database/bolt-file.ts';
import type { Random } from '../../test/support/random.ts';
import { until } from '../../test/support/processes.ts';
import { runWarden } from '../../test/support/run-warden.ts';
import { removeDirectory, temporaryDirectory } from '../../test/support/watchdog.ts';
import { readHead } from '../../src/mvcc/head.ts';
import { maxOf } from '../../src/util/values.ts';
import { sleep } from './faults.ts';
import { saveDaemonLog } from './daemon-log.ts';
import type { Testbed } from './testbed.ts';

const HASH_INTERVAL_MS = 20_000;
/** Each revision takes a few seconds to build. */
const MAX_BUILDS = 40;

export interface ObservedHash extends Pick<MemberHash, 'hash' | 'compactRevision'> {
  readonly revision: bigint;
}

/** Collects hashes until the signal aborts. A killed or hung member returns no hash. */
export async function collectHashes(
  { cluster }: Testbed,
  random: Random,
  signal: AbortSignal,
  everyMs = HASH_INTERVAL_MS,
): Promise<ObservedHash[]> {
  const observed: ObservedHash[] = [];
  while (!signal.aborted) {
    const member = cluster.members[random.below(3)]!;
    const found = await withMember(cluster.access(), member.endpoint, async (client) => {
      const { revision } = await client.status(signal);
      const { hash, compactRevision } = await client.hashKv(revision, { timeoutMs: 5_000, signal });
      return { revision, hash, compactRevision };
    }).catch(() => undefined);
    if (found !== undefined) observed.push(found);
    await sleep(everyMs, signal);
  }
  return observed;
}

interface Gap {
  readonly after: { readonly revision: string };
  readonly before: { readonly revision: string } | null;
}

export interface Comparison {
  readonly equal: number;
  /** The number of revisions in a gap that `status` reports. */
  readonly inGaps: number;
  /** The number of revisions that only a later backup has, which was compacted after the member computed its hash. */
  readonly compactedSince: number;
  /** One sentence per violation. */
  readonly violations: readonly string[];
}

/** On an overloaded host, the process of a job can take over a minute to start. */
const RECORDED_TIMEOUT_MS = 180_000;

/** The newest change log segments reach the stores a few seconds after a fault is cleared. */
export async function untilRecorded({ daemon }: Testbed, revision: bigint): Promise<void> {
  const holds = async (): Promise<boolean> => {
    const listed = await runWarden(['list', '--config', daemon.configFile, '--json']);
    const { window } = listed.json<{ window?: { last: { revision: string } } }>();
    return window !== undefined && BigInt(window.last.revision) >= revision;
  };
  try {
    await until(holds, `revision ${revision} did not reach a store`, { everyMs: 1_000, timeoutMs: RECORDED_TIMEOUT_MS });
  } catch (error) {
    saveDaemonLog(daemon);
    throw error;
  }
}

/** Builds a sample of the revisions, spread over the whole run. */
export async function compareRevisions(configFile: string, observed: readonly ObservedHash[], maxBuilds = MAX_BUILDS): Promise<Comparison> {
  const directory = temporaryDirectory('soak-moments');
  const config = ['--config', configFile];
  const status = await runWarden(['list', ...config, '--json']);
  const gaps = status.json<{ window?: { gaps: readonly Gap[] } }>().window?.gaps ?? [];
  const every = Math.max(1, Math.ceil(observed.length / maxBuilds));
  const violations: string[] = [];
  let [equal, inGaps, compactedSince] = [0, 0, 0];
  try {
    for (const { revision, hash, compactRevision } of observed.filter((_, index) => index % every === 0)) {
      const file = join(directory, `${revision}.db`);
      const built = await runWarden(['export', 'latest', file, '--revision', String(revision), ...config]);
      if (built.code !== 0) {
        if (gaps.some(({ after, before }) => revision > BigInt(after.revision) && (before === null || revision < BigInt(before.revision))))
          inGaps += 1;
        else violations.push(`revision ${revision} cannot be built: ${built.stderr.trim()}`);
        continue;
      }
      const bytes = readFileSync(file);
      const db = await openBolt(inMemory(bytes.subarray(0, bytes.length - 32)));
      const found = await hashKv(await openRecords(db), { revision, compactRevision });
      // The hash covers the history since the member's compact revision, which is -1 before the first compaction.
      const lacksHashedHistory = (await readHead(db)).compactRevision > maxOf(compactRevision, 0n);
      if (found === hash) equal += 1;
      else if (lacksHashedHistory) compactedSince += 1;
      else violations.push(`revision ${revision} has hash ${found}, but a member had ${hash}, with compact revision ${compactRevision}`);
      removeDirectory(file);
    }
  } finally {
    removeDirectory(directory);
  }
  return { equal, inGaps, compactedSince, violations };
}
