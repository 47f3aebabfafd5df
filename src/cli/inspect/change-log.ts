/** The part of the change log that the arguments and flags of `changes` select. */
import { loadIdentities } from '../../archive/age/age.ts';
import { compareReadings, periodOf } from '../../catalog/find.ts';
import { type Dated, type Gap, readChangesSince } from '../../changes/dated-changes.ts';
import { readStoredChanges, type StoredSegment } from '../../changes/segments/segments.ts';
import { clusterText } from '../../util/names.ts';
import { parseDuration } from '../../util/units.ts';
import { usageError, WardenError } from '../../errors.ts';
import { snapshotSide } from '../../inspect/diff.ts';
import { resolveRanges, type Target } from '../../inspect/objects/locate.ts';
import { isInRange, prefixRange } from '../../inspect/range.ts';
import { findApiServers } from '../../inspect/objects/registry.ts';
import { Registries } from '../../inspect/writers/origin.ts';
import type { KeyValue } from '../../mvcc/key-value.ts';
import type { Revision } from '../../mvcc/revision.ts';
import { printNote } from '../output/terminal.ts';
import { storesNamed, withCatalog, withChangeStores } from '../selection.ts';
import type { CommandResult, Invocation } from '../command.ts';
import type { ChangesInvocation } from './flags.ts';
import { namesBuiltInKind } from './objects.ts';
import { type InspectedSnapshot, keyJson, type Sources, withSnapshot } from './shared.ts';

export interface ChangeLogSelection {
  /** The leading fields of the JSON output. */
  readonly head: { readonly cluster: string; readonly since: string | null; readonly prefix: unknown };
  readonly segments: readonly StoredSegment[];
  /** Gaps are appended while `read` runs. */
  readonly gaps: readonly Gap[];
  /** @param keep receives each change of the selected keys as a view into a shared buffer, and returns the data to keep */
  readonly read: <Kept>(keep: (revision: Revision, record: KeyValue) => Kept | undefined) => AsyncGenerator<Dated<Kept>>;
}

export interface ChangeQuery {
  readonly target: Target;
  readonly sinceMs: number | undefined;
}

/**
 * @param work its `open` argument resolves the selected keys, and throws `nothing-found` for an unknown Kubernetes kind
 * @throws WardenError `nothing-found` if there is no change log
 */
export async function withChangeLog(
  invocation: ChangesInvocation,
  { target, sinceMs }: ChangeQuery,
  work: (open: () => Promise<ChangeLogSelection>) => Promise<CommandResult>,
): Promise<CommandResult> {
  const { output, context } = invocation;
  const { signal } = context;
  const { key: prefix = Buffer.alloc(0) } = target;
  return withCatalog(invocation, async (backupSource) =>
    withChangeStores(invocation, backupSource, async (all) => {
      const { cluster, catalog, settings } = backupSource;
      const stores = storesNamed(invocation, all);
      const { segments, unreachable } = await readStoredChanges(stores, cluster, signal);
      for (const { store, error } of unreachable) printNote(output, `store ${store} could not be listed: ${error.message}`);
      if (segments.length === 0)
        throw new WardenError('nothing-found', `there is no change log for ${clusterText(cluster)}`, {
          hint: 'the daemon records the change log if `changes.keep` is set',
        });
      const note = (sentence: string): void => printNote(output, sentence);
      const identities = await loadIdentities(settings);
      const sources = { cluster, catalog, stores: backupSource.stores, changeStores: all, identities };
      const gaps: Gap[] = [];
      return work(async () => {
        const objects = target.certain
          ? await withSnapshot(invocation, sources, 'latest', (opened) => resolveObjectMatcher(opened, target, signal))
          : await guessObjectMatcher(invocation, sources, target);
        const range = prefixRange(prefix);
        const hasPrefix: Matcher = ({ key }) => !target.certain && isInRange(key, range);
        const matches: Matcher = (record) => hasPrefix(record) || objects?.(record) === true;
        const generationIds = catalog.generations.map(({ id }) => id);
        await compareReadings(invocation.options.since ?? '', context.now(), async (time) => {
          const since = { generationIds, sinceMs: periodOf(time)!.fromMs };
          const keep = ({ main }: Revision, record: KeyValue) => (matches(record) ? main : undefined);
          for await (const { kept } of readChangesSince(segments, since, { stores, identities, signal }, keep, () => undefined))
            return `the changes from revision ${kept}`;
          return 'no change';
        });
        return {
          head: {
            cluster,
            since: sinceMs === undefined ? null : isoTime(sinceMs),
            prefix: objects !== undefined || prefix.length === 0 ? null : keyJson(prefix),
          },
          segments,
          gaps,
          read: (keep) =>
            readChangesSince(
              segments,
              { generationIds, sinceMs },
              { stores, identities, signal, note },
              (revision, record) => (matches(record) ? keep(revision, record) : undefined),
              (gap) => {
                gaps.push(gap);
                note(gapText(gap));
              },
            ),
        };
      });
    }),
  );
}

function gapText({ after, before, reason }: Gap): string {
  return reason === 'other-history'
    ? `after revision ${after}, the cluster was restored or replaced, and continued at revision ${before - 1n}`
    : `the changes between revisions ${after} and ${before} are missing from the change log`;
}

/** Without -n or -A, `namespace/shop` is a key prefix, and also names an object if the newest backup has that kind. */
async function guessObjectMatcher(invocation: ChangesInvocation, sources: Sources, target: Target): Promise<Matcher | undefined> {
  const { signal } = invocation.context;
  if (target.key === undefined || target.selection === undefined) return undefined;
  try {
    return await withSnapshot(invocation, sources, 'latest', async (opened) => {
      const { directory, held, snapshot, indexed } = opened;
      // Most such words are plain prefixes, which are not worth reading a whole backup.
      if (!indexed && !namesBuiltInKind(target)) return undefined;
      directory.expect?.({});
      const keys = snapshotSide(directory, held.last);
      if ((await findApiServers({}, keys, signal)).length === 0) return undefined;
      const { kubernetes } = await resolveRanges(target, [{ keys, name: snapshot.name }], signal);
      return kubernetes ? resolveObjectMatcher(opened, target, signal) : undefined;
    });
  } catch (error) {
    signal.throwIfAborted();
    // The changes of a prefix can be listed without any backup.
    if (error instanceof WardenError) return undefined;
    throw error;
  }
}

/**
 * Uses the newest backup to determine the keys under which objects of this kind are stored. The change log can also
 * have API servers that the backup lacks, because they were deleted before it or created after it.
 */
async function resolveObjectMatcher(
  { directory, held, snapshot }: InspectedSnapshot,
  target: Target,
  signal: AbortSignal,
): Promise<Matcher> {
  directory.expect?.({});
  const side = { keys: snapshotSide(directory, held.last), name: snapshot.name };
  const wanted = target.selection?.registry;
  const stored = (await findApiServers({}, side.keys, signal)).map(({ registry }) => registry);
  const isStored = wanted === undefined || stored.includes(wanted) || stored.length === 0;
  const selection = target.selection && { ...target.selection, registry: isStored ? wanted : undefined };
  const { ranges } = await resolveRanges({ ...target, selection }, [side], signal);
  const matches = (key: Buffer): boolean => ranges.some((range) => isInRange(key, range));
  if (wanted !== undefined && isStored) return ({ key }) => matches(key);
  const registries = new Registries([...stored, ...(wanted === undefined ? [] : [wanted])]);
  return ({ key, value }) => {
    if (wanted === undefined && matches(key)) return true;
    const registry = registries.of(key, value);
    if (registry === undefined || stored.includes(registry) || (wanted ?? registry) !== registry) return false;
    // All API servers have the same layout below their prefixes.
    return matches(Buffer.concat([Buffer.from(stored[0] ?? ''), key.subarray(Buffer.byteLength(registry))]));
  };
}

type Matcher = (record: { readonly key: Buffer; readonly value: Buffer }) => boolean;

/** Parses `--since`, which is a time or a duration before now. */
export function sinceOption(invocation: Invocation<[readonly ['--since <time>', string]]>): number | undefined {
  const text = invocation.options.since;
  if (text === undefined) return undefined;
  const nowMs = invocation.context.now().getTime();
  const agoMs = parseDuration(text);
  const sinceMs = agoMs === undefined ? periodOf(text)?.fromMs : nowMs - agoMs;
  if (sinceMs === undefined)
    throw usageError(`--since must be a time such as 2026-11-22T10:00, or a duration such as 2h, not ${JSON.stringify(text)}`);
  if (sinceMs > nowMs) printNote(invocation.output, `--since ${isoTime(sinceMs)} is in the future`);
  return sinceMs;
}

export function isoTime(ms: number): string {
  return new Date(ms).toISOString();
}
