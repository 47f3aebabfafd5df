/** Runs the copy that an operator has asked for: of one backup, or of all that the destinations lack. */
import { backupsFor } from '../../catalog/choice.ts';
import { isArchivedOn, isRetiredOn, possibleSourcesOf, sourcesOf } from '../../catalog/copies.ts';
import { type Gate, openGate } from '../../catalog/encryption-gate.ts';
import { findAcceptedBackup } from '../../catalog/find.ts';
import { isAccepted } from '../../catalog/generations/states.ts';
import { loadCatalog, unlistedText } from '../../catalog/load.ts';
import { mayBeCopied, withoutBan } from '../../catalog/plain-data.ts';
import { isEncrypted } from '../../catalog/safeguards.ts';
import { settingsOf } from '../../catalog/signing.ts';
import type { Backup, Catalog } from '../../catalog/types.ts';
import { readChangesAndBases } from '../../changes/cluster-changes.ts';
import { hostFileNoteOf } from '../../config/load/default-file.ts';
import type { JobContext } from '../../context.ts';
import { errorDetails, refused } from '../../errors.ts';
import { IMPORTED_GENERATION } from '../../format/ids.ts';
import { withHeadroom } from '../../platform/headroom/rule.ts';
import { copyRecord } from '../../runs/copy.ts';
import { recordPrefix } from '../../runs/format.ts';
import type { Store } from '../../store/types.ts';
import { command } from '../../util/quote.ts';
import { pushAll } from '../../util/values.ts';
import { copyFacts, hasOtherCluster, listMissingAcceptances, missingChecksOf } from './copy-facts.ts';
import { copySegments, type SegmentCopyLine } from './copy-segments.ts';
import { type CopyLine, tryCopy, tryGate } from './copy.ts';
import { isPresent, missingOn, pendingCopiesFor, type SkippedPlainData, skippedPlainDataOf, unusableManifestsOf } from './missing.ts';
import { findOtherSeries, type OtherSeries } from './other-series.ts';

export interface CopyRequest {
  readonly cluster: string;
  /** An ID, `latest` or a time. Default: the backups and segments that each destination lacks. */
  readonly id: string | undefined;
  readonly sources: readonly Store[];
  readonly destinations: readonly Store[];
  /** Whether the operator has named the destinations. They then also receive backups that are not intended for them. */
  readonly areDestinationsNamed: boolean;
  /** The sources that a suggested command would not read without `--from`. */
  readonly unnamedSources: readonly string[];
  /** Copy plain data too, although the cluster encrypts its backups. */
  readonly acceptLessProtection?: boolean | undefined;
  /** Formats the current command with another backup. */
  readonly rerun?: (id: string) => string;
  readonly onWarning: (message: string) => void;
}

export interface CopyReport {
  /** As it was before the copy. */
  readonly catalog: Catalog;
  readonly backups: readonly CopyLine[];
  readonly segments: readonly SegmentCopyLine[];
  readonly acceptances: readonly CopyLine[];
  /** The record of runs. */
  readonly runs: readonly CopyLine[];
  readonly otherSeries: readonly OtherSeries[];
  readonly skipped: readonly SkippedBackup[];
  readonly skippedPlain: readonly SkippedPlainData[];
  /** The destinations were to get every backup, and may lack some. An operator must not retire the sources. */
  readonly isIncomplete: boolean;
}

/** @throws WardenError if a destination is unreachable and the others need nothing, if no backup matches the ID, or it is plain and must not be copied */
export async function copyAsRequested(request: CopyRequest, context: JobContext): Promise<CopyReport> {
  const { cluster, id, sources, destinations } = request;
  const wantsMissing = id === undefined;
  const stores = [...new Set([...sources, ...destinations])];
  const listed = await loadCatalog(stores, cluster, context, { except: wantsMissing ? [] : [id] });
  const acceptsPlainData = request.acceptLessProtection === true;
  const { catalog, changes } = await readChangesAndBases(stores, acceptsPlainData ? withoutBan(listed) : listed, context);
  const settings = settingsOf(context.config, cluster);
  const gate = await openGate({ settings, catalog, stores, acceptsPlainData }, context);
  const skippedPlain: SkippedPlainData[] = [];
  const skipped: SkippedBackup[] = [];
  const backups: CopyLine[] = [];
  const acceptances: CopyLine[] = [];
  const segments: SegmentCopyLine[] = [];
  const unreached: { readonly store: string; readonly error: Error }[] = [];
  for (const unreachable of catalog.unreachable) {
    const isDestination = destinations.some(({ name }) => name === unreachable.store);
    if (isDestination) unreached.push(unreachable);
    else request.onWarning(unlistedText(unreachable));
  }
  const reached = destinations.filter(({ name }) => !unreached.some(({ store }) => store === name));
  for (const to of reached) {
    // These come first, so that an interrupted copy never shows the backup of a clone or a superseded cluster as the latest.
    if (wantsMissing) pushAll(acceptances, await copyAcceptancesTo(to, catalog, request, context));
    pushAll(backups, await copyBackupsTo(to, { catalog, gate }, request, context));
    if (!wantsMissing) continue;
    const line = await withHeadroom(context.config, cluster, () => copySegments({ catalog, changes, sources, to, gate }, context));
    if (line !== undefined) segments.push(line);
    const wanted = missingFor(to, withoutBan(catalog), request, context);
    const plain = skippedPlainDataOf({ catalog, changes, to: to.name }, wanted, context.now().getTime());
    if (plain !== undefined) skippedPlain.push(plain);
    pushAll(skipped, skippedBackupsOf(catalog, to.name, request));
  }
  const hasCopied = segments.length + acceptances.length > 0 || backups.some(({ outcome }) => outcome !== 'present');
  if (unreached[0] !== undefined && !hasCopied) throw unreached[0].error;
  for (const { store, error } of unreached)
    backups.push({
      id: wantsMissing ? '' : findOnSources(catalog, request, id).id,
      from: '',
      to: store,
      outcome: 'failed',
      bytes: 0,
      error: errorDetails(error),
    });
  const report = { catalog, backups, segments, acceptances, skipped, skippedPlain };
  const mayRetireSources = wantsMissing && request.areDestinationsNamed;
  if (!mayRetireSources) return { ...report, runs: [], otherSeries: [], isIncomplete: false };

  const runs: CopyLine[] = [];
  for (const to of reached) pushAll(runs, await copyRunsTo(to, catalog, request, context));
  const otherSeries = await findOtherSeries(catalog, { ...request, destinations: reached }, context);
  const leavesBackups = skipped.length + skippedPlain.length + catalog.unreachable.length > 0;
  const leavesHolds = otherSeries.some(({ held }) => held.length > 0);
  return { ...report, runs, otherSeries, isIncomplete: leavesBackups || leavesHolds };
}

/** @returns no line for a source of which nothing is copied */
async function copyRunsTo(to: Store, catalog: Catalog, { sources, onWarning }: CopyRequest, { signal }: JobContext): Promise<CopyLine[]> {
  // The runs of two clusters with one name would hide each other's gaps.
  if (hasOtherCluster(catalog, to.name)) return [];
  const lines: CopyLine[] = [];
  for (const from of sources.filter((source) => source !== to && catalog.unreachable.every(({ store }) => store !== source.name))) {
    const line = { id: 'record of runs', from: from.name, to: to.name };
    try {
      const { objects, bytes } = await copyRecord(catalog.cluster, from, to, signal);
      if (objects > 0) lines.push({ ...line, outcome: 'copied', bytes });
    } catch (error) {
      signal.throwIfAborted();
      const details = errorDetails(error);
      // A policy may allow only the cluster's directory. As in `backup`, that is no failure.
      if (details.code === 'store-denied')
        onWarning(
          `the record of runs was not copied from ${from.name} to ${to.name}: ${details.message}. For \`report\`, allow ${recordPrefix(catalog.cluster)} in both stores, and copy again`,
        );
      else lines.push({ ...line, outcome: 'failed', bytes: 0, error: details });
    }
  }
  return lines;
}

function missingFor(to: Store, catalog: Catalog, { cluster, areDestinationsNamed }: CopyRequest, { config }: JobContext): Backup[] {
  const settings = settingsOf(config, cluster);
  return areDestinationsNamed || settings === undefined
    ? missingOn(catalog, to.name)
    : pendingCopiesFor(catalog, to.name, settings.retention);
}

/** @returns no line if nothing is copied */
async function copyAcceptancesTo(to: Store, catalog: Catalog, request: CopyRequest, { signal }: JobContext): Promise<CopyLine[]> {
  if (catalog.facts.length === 0) return [];
  const sources = request.sources.filter(({ name }) => !catalog.unreachable.some(({ store }) => store === name));
  const line = { id: 'acceptances', from: '', to: to.name };
  try {
    const missing = await listMissingAcceptances(catalog.cluster, sources, to, signal);
    if (missing.length === 0) return [];
    if (hasOtherCluster(catalog, to.name)) {
      const warning = `${to.name} has backups of a cluster that the other stores do not know, so it gets no acceptances. If it is the same cluster, run \`etcd-warden accept-cluster\` when \`status\` asks for it`;
      if (request.areDestinationsNamed) request.onWarning(warning);
      return [];
    }
    await to.requireModifiable?.(signal);
    return [{ ...line, from: missing[0]!.holders[0]!, outcome: 'copied', bytes: await copyFacts(missing, sources, to, signal) }];
  } catch (error) {
    signal.throwIfAborted();
    return [{ ...line, outcome: 'failed', bytes: 0, error: errorDetails(error) }];
  }
}

async function copyBackupsTo(
  to: Store,
  { catalog, gate }: { readonly catalog: Catalog; readonly gate: Gate },
  request: CopyRequest,
  context: JobContext,
): Promise<CopyLine[]> {
  const { cluster, id, sources, areDestinationsNamed } = request;
  const settings = settingsOf(context.config, cluster);
  const pending = settings === undefined ? [] : pendingCopiesFor(catalog, to.name, settings.retention);
  const lacksOnlyChecks = (backup: Backup): boolean => isPresent(backup, to.name) && missingChecksOf(backup, sources, to).length > 0;
  const wanted =
    id === undefined
      ? [...catalog.backups.filter(lacksOnlyChecks), ...missingFor(to, catalog, request, context)]
      : [findOnSources(catalog, request, id)];
  // With --missing --to, the store is meant to have every backup, so none is removed for another.
  const keepsEveryBackup = areDestinationsNamed && id === undefined;
  const mayMakeRoom = new Set(keepsEveryBackup ? [] : pending.map((backup) => backup.id));
  const lines: CopyLine[] = [];
  for (const backup of wanted) {
    const warning = areDestinationsNamed ? foreignClusterWarning(catalog, backup, to.name) : undefined;
    if (warning !== undefined) request.onWarning(warning);
    if (lacksOnlyChecks(backup)) {
      lines.push(await tryCopy(backup, sources, to, context));
      continue;
    }
    if (isPresent(backup, to.name)) {
      lines.push({ id: backup.id, from: '', to: to.name, outcome: 'present', bytes: 0 });
      continue;
    }
    if (!mayBeCopied(catalog, isEncrypted(backup)))
      throw refused(
        `${backup.id} is not encrypted, but the cluster encrypts its backups, so it is not copied to ${to.name}`,
        `take a new backup instead. To copy this one as it is, add --accept-less-protection${hostFileNoteOf(settings?.encryption)}`,
      );
    const refusal = await tryGate(gate, backup, to, context);
    const rules = mayMakeRoom.has(backup.id) ? settings : undefined;
    lines.push(refusal ?? (await withHeadroom(context.config, cluster, () => tryCopy(backup, sources, to, context, rules))));
  }
  return lines;
}

/** `latest` and times refer to backups on the source stores, not to newer backups on the destination. */
function findOnSources(catalog: Catalog, { sources, rerun = String }: CopyRequest, id: string): Backup {
  const isExactId = catalog.backups.some((backup) => backup.id === id);
  const names = new Set(sources.map(({ name }) => name));
  const backups = catalog.backups.filter(({ copies }) => copies.some(({ store, data }) => names.has(store) && data === 'present'));
  const searched = isExactId || backups.length === 0 ? catalog : { ...catalog, backups };
  return findAcceptedBackup(searched, id, rerun);
}

// Says what a requested copy leaves behind, and what may not belong in its destination.

/** A backup that another store has, and that `copy --missing` does not try. missing.ts has the unencrypted ones. */
interface SkippedBackup {
  readonly id: string;
  readonly to: string;
  /** The cause, and the way on. */
  readonly reason: string;
}

interface SkipRequest {
  /** Whether the destination is meant to have every backup. Otherwise, only those that an operator can rescue count. */
  readonly areDestinationsNamed: boolean;
  readonly unnamedSources: readonly string[];
}

function skippedBackupsOf(catalog: Catalog, to: string, { areDestinationsNamed, unnamedSources }: SkipRequest): SkippedBackup[] {
  const reasonFor = (backup: Backup): string | undefined => {
    const { id, copies } = backup;
    const isElsewhere = copies.some(({ store, data }) => store !== to && data !== 'missing');
    if (!isElsewhere || isPresent(backup, to) || isArchivedOn(catalog, to, id)) return undefined;
    const hasSource = sourcesOf(backup).length > 0;
    const mayBeIntact = possibleSourcesOf(backup).some((store) => store !== to);
    if (!hasSource && mayBeIntact) return doubtfulSourceReason(backup, unnamedSources);
    if (!areDestinationsNamed) return undefined;
    if (!hasSource) return 'no store has an intact copy. Delete the backup if you can do without it';
    return isRetiredOn(catalog, to, id) ? `${to} expires backups of this age. Keep it elsewhere, or change that store's expiry` : undefined;
  };
  const listed = catalog.backups.flatMap((backup) => {
    const reason = reasonFor(backup);
    return reason === undefined ? [] : { id: backup.id, to, reason };
  });
  const unusable = areDestinationsNamed ? unusableManifestsOf(catalog).filter(({ stores }) => !stores.includes(to)) : [];
  const unlisted = unusable.map(({ id, stores, detail }) => {
    return { id, to, reason: `its manifest on ${stores[0]} cannot be used: ${detail}. Fix that, or keep that store` };
  });
  return [...listed, ...unlisted];
}

function doubtfulSourceReason(backup: Backup, unnamedSources: readonly string[]): string {
  const from = possibleSourcesOf(backup).filter((name) => unnamedSources.includes(name));
  const verify = command('etcd-warden', 'verify', backup.id, ...from.flatMap((name) => ['--from', name]));
  const withKey = isEncrypted(backup) ? ' with the identity' : '';
  return `every copy has a failed check. A mirror may have only the synced failure of its original. Run \`${verify}\`${withKey}, and then copy again`;
}

/** Different clusters often have the same name, such as `default`. */
function foreignClusterWarning(
  { backups, generations }: Catalog,
  { id, generationId, manifest }: Backup,
  store: string,
): string | undefined {
  const backupsOnStore = backupsFor('own', backups).filter((backup) => backup.copies.some((copy) => copy.store === store));
  const generationIds = new Set(backupsOnStore.map((backup) => backup.generationId));
  if (generationIds.size === 0 || generationIds.has(generationId) || generationId === IMPORTED_GENERATION) return undefined;
  const later = generations.findLast((each) => each.id === generationId || generationIds.has(each.id));
  if (later === undefined || isAccepted(later)) return undefined;
  return `${store} has backups of a different cluster with the same name, and ${id} belongs to cluster ${manifest.clusterId}. If the copy does not belong there, delete it: \`restore --latest\` uses the newest backup`;
}
