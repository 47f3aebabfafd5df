/**
 * Finds out from the stores whether a cluster that this host cannot reach still writes. Only growth that is observed
 * counts: a recent backup may be the last one of a dead cluster, and clocks can be wrong.
 */
import { backupsFor } from '../../catalog/choice.ts';
import { readTrustedCatalog } from '../../catalog/load.ts';
import { settingsOf } from '../../catalog/signing.ts';
import { withChangesStores } from '../../changes/cluster-changes.ts';
import { listSegments } from '../../changes/segments/segments.ts';
import type { JobContext } from '../../context.ts';
import type { Store } from '../../store/types.ts';
import { poll, AGAIN } from '../../util/waiting.ts';
import { type StoresContext, askStores } from './in-stores.ts';

export interface StoredWrite {
  readonly kind: 'backup' | 'changes';
  readonly store: string;
  readonly revision: bigint;
  /** By the clock of the host that took the backup, or of the store. */
  readonly timeMs: number;
}

export type StoredWrites =
  /** `writing`: newer data arrived while this function watched. `newer`: the stores only hold newer data than this host. */
  | { readonly state: 'writing' | 'newer'; readonly newest: StoredWrite }
  /** `quiet`: no store has newer data. `unknown`: there is no store, or one did not respond. Neither shows that the cluster is down. */
  | { readonly state: 'quiet' | 'unknown' };

export interface WritesQuestion {
  readonly cluster: string;
  /** In hex. */
  readonly clusterId: string;
  /** The revision of this host's member; 0n if it has no data. */
  readonly revision: bigint;
}

const POLL_MS = 2_000;
const UPLOAD_MARGIN_MS = 5_000;
/** A recovery does not wait for data that arrives less often than this. */
const MAX_WATCH_MS = 70_000;
/** S3 rejects requests from a clock that is off by more than this. */
const CLOCK_TOLERANCE_MS = 15 * 60_000;

/**
 * Returns at once if the stores got nothing recently. Otherwise it waits for the next upload: 25 s with the default
 * `changes.every`, and at most 70 s.
 * @throws only when the signal aborts
 */
export function watchStoredWrites(stores: readonly Store[], question: WritesQuestion, context: JobContext): Promise<StoredWrites> {
  return withChangesStores(stores, question.cluster, context, async (all) => {
    const first = await readWrites(all, question, context);
    const [newest] = first.writes;
    const newer = newest !== undefined && newest.revision > question.revision ? newest : undefined;
    const watchMs = watchTimeOf(first.writes, newer !== undefined, question.cluster, context);
    if (watchMs > 0)
      context.progress({ step: 'watch', message: `checking for ${Math.ceil(watchMs / 1000)} s whether the old cluster still writes` });
    return poll<StoredWrites>({ timeoutMs: watchMs, intervalMs: POLL_MS, signal: context.signal }, async ({ attempt, isOverdue }) => {
      // A store that responds only now may hold newer data from before the outage.
      const [latest] = attempt === 1 ? [] : (await readWrites(first.responding, question, context)).writes;
      if (latest !== undefined && latest.revision > (newer ?? question).revision) return { state: 'writing', newest: latest };
      if (!isOverdue()) return AGAIN;
      if (newer !== undefined) return { state: 'newer', newest: newer };
      return { state: all.length > 0 && first.responding.length === all.length ? 'quiet' : 'unknown' };
    });
  });
}

/** @param writes newest first */
function watchTimeOf(writes: readonly StoredWrite[], isNewer: boolean, cluster: string, { config, now }: JobContext): number {
  const [newest] = writes;
  if (newest === undefined) return 0;
  const before = writes.find(({ revision }) => revision < newest.revision);
  const gapMs = before === undefined ? Infinity : Math.abs(newest.timeMs - before.timeMs);
  const everyMs = writes.some(({ kind }) => kind === 'changes') ? (settingsOf(config, cluster)?.changes.everyMs ?? gapMs) : gapMs;
  const windowMs = everyMs + UPLOAD_MARGIN_MS;
  const ageMs = Math.max(0, now().getTime() - newest.timeMs);
  if (windowMs > MAX_WATCH_MS || ageMs > windowMs + CLOCK_TOLERANCE_MS) return 0;
  // Without newer data, only an upload that is not due yet could show a partition that has just begun.
  return isNewer ? windowMs : Math.max(0, windowMs - ageMs);
}

/** Returns the backups and segments of the newest generation with this cluster ID, highest revision first. */
async function readWrites(
  stores: readonly Store[],
  { cluster, clusterId }: WritesQuestion,
  context: StoresContext,
): Promise<{ readonly writes: readonly StoredWrite[]; readonly responding: readonly Store[] }> {
  const results = await askStores(stores, context, async (store, limited) => {
    const { backups, unreachable } = await readTrustedCatalog([store], cluster, limited);
    if (unreachable[0] !== undefined) throw unreachable[0].error;
    return { store, backups, segments: await listSegments(store, cluster, limited) };
  });
  const listed = results.flatMap((result) => (result instanceof Error ? [] : [result]));
  const own = listed.flatMap(({ store, backups }) =>
    backupsFor('own-reference', backups)
      .filter((each) => each.manifest.clusterId === clusterId)
      .map((each) => ({ ...each, store })),
  );
  const generationId = own.toSorted((a, b) => a.asOfMs - b.asOfMs).at(-1)?.generationId;
  const writes = [
    ...own
      .filter((backup) => backup.generationId === generationId)
      .map(({ store, manifest, timeMs }): StoredWrite => ({
        kind: 'backup',
        store: store.name,
        revision: BigInt(manifest.revision),
        timeMs,
      })),
    ...listed.flatMap(({ store, segments }) =>
      segments
        .filter((segment) => segment.generationId === generationId)
        .map(({ last, storedMs }): StoredWrite => ({ kind: 'changes', store: store.name, revision: last, timeMs: storedMs })),
    ),
  ];
  return { writes: writes.sort((a, b) => Number(b.revision - a.revision)), responding: listed.map(({ store }) => store) };
}
