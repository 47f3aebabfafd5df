/** Implements `history`: the versions of one key, from backups and the change log. */
import { newestFor } from '../../catalog/choice.ts';
import type { Backup } from '../../catalog/types.ts';
import { readDatedChanges } from '../../changes/dated-changes.ts';
import type { ReadSegmentOptions } from '../../changes/segments/read-segments.ts';
import { readStoredChanges, type StoredSegment } from '../../changes/segments/segments.ts';
import { errorDetails, type ErrorDetails, usageError, WardenError } from '../../errors.ts';
import type { RevisionMark } from '../../format/types.ts';
import { snapshotSide } from '../../inspect/diff.ts';
import { displayKey } from '../../inspect/display/text.ts';
import { previewValue } from '../../inspect/display/value.ts';
import { locateOne, missingObjectError } from '../../inspect/objects/locate.ts';
import { bracketText, type HistoryLine, type KnownChanges, mergeHistory, revisionMarkOf } from '../../inspect/revisions.ts';
import type { KeyRevision } from '../../inspect/types.ts';
import { readAhead } from '../../store/read/read-ahead.ts';
import { nullable, pushAll } from '../../util/values.ts';
import { Semaphore } from '../../util/semaphore.ts';
import type { CommandResult } from '../command.ts';
import { type Column, table } from '../output/table.ts';
import { printNote } from '../output/terminal.ts';
import type { HistoryInvocation } from './flags.ts';
import { targetOf } from './objects.ts';
import { inspect } from './recovery-point.ts';
import { type InspectedSnapshot, keyJson, leaseJson, notFound, snapshotJson, type Sources, withSnapshot } from './shared.ts';

const PREVIEW_CHARACTERS = 60;
/** A lookup decodes about two frames of a key index. */
const LOOKUP_BYTES = 2 << 20;
/** Represents the change log in a list of backup names. */
const CHANGE_LOG = 'changes';

export async function history(invocation: HistoryInvocation): Promise<CommandResult> {
  const { arguments: args, options, output, context } = invocation;
  const { signal, progress } = context;
  const target = targetOf(invocation, args.slice(1));
  const [all, values] = [options.all === true, options.values === true];
  return inspect(invocation, async (opened, sources) => {
    const { directory, held } = opened;
    if (target.selection !== undefined) directory.expect?.({});
    const side = snapshotSide(directory, held.last);
    const located = await locateOne(target, side, opened.snapshot.name, signal);
    const { key } = located;
    const known: KnownChanges[] = [];
    const skipped: (Pick<ErrorDetails, 'code' | 'message'> & { readonly id: string })[] = [];
    const previews = new Map<string, string>();

    async function search({ snapshot, directory }: InspectedSnapshot): Promise<void> {
      progress({ step: 'find', message: `searching for ${displayKey(key)} in ${snapshot.name}` });
      const entry = await directory.find(key, signal);
      if (entry === undefined) return;
      known.push({ name: snapshot.name, entry });
      for (const revision of values ? entry.revisions : []) {
        if (revision.tombstone || previews.has(idOf(revision))) continue;
        const value = await directory.value(entry, revision, signal);
        previews.set(idOf(revision), previewValue(key, value, { showSecrets: options.showSecrets === true, length: PREVIEW_CHARACTERS }));
      }
    }

    /** @returns the time marks before and after each change */
    async function searchChanges(): Promise<RevisionMark[]> {
      const { changeStores: stores, cluster = '', identities } = sources;
      const { segments } = await readStoredChanges(stores, cluster, signal);
      const own = segments.filter(({ generationId }) => generationId === backup?.generationId);
      if (own.length === 0) return [];
      progress({ step: 'find', message: `searching for ${displayKey(key)} in the change log` });
      const found = await readKeyChanges(
        key,
        own,
        { stores, identities, signal, note: (sentence) => printNote(output, sentence) },
        (value) =>
          values ? previewValue(key, value, { showSecrets: options.showSecrets === true, length: PREVIEW_CHARACTERS }) : undefined,
      );
      if (found.revisions.length > 0) known.push({ name: CHANGE_LOG, entry: { key, revisions: found.revisions } });
      for (const [id, preview] of found.previews) previews.set(id, preview);
      return found.marks;
    }

    await search(opened);
    const { backup } = opened.snapshot;
    if (all && backup === undefined) throw usageError('--all requires a backup in a store, not a file', 'use a backup ID or `latest`');
    const others = all ? backupsInGeneration(sources, backup).filter(({ id }) => id !== backup?.id) : [];
    for await (const { id, error } of searchBackups(invocation, sources, others, search)) {
      if (error === undefined) continue;
      skipped.push({ id, code: error.code, message: error.message });
      printNote(output, `${id} was skipped: ${error.message}`);
    }
    const marks = backupsInGeneration(sources, backup).flatMap(({ manifest }) => manifest.marks);
    if (all) {
      try {
        pushAll(marks, await searchChanges());
      } catch (thrown) {
        signal.throwIfAborted();
        const { code, message } = errorDetails(thrown);
        skipped.push({ id: CHANGE_LOG, code, message });
        printNote(output, `the change log was skipped: ${message}`);
      }
    }
    const former = all ? formerBackup(sources, backup) : undefined;
    if (former !== undefined && known.length > 0)
      printNote(
        output,
        `this is the history since the cluster was restored or rebuilt; use ${former.id} instead of ${backup?.id} for the earlier history`,
      );
    if (known.length === 0) {
      const missing =
        (await missingObjectError(located, side, opened.snapshot.name, signal)) ??
        (await notFound(opened, key, undefined, held.last, signal));
      throw all ? withFormerHistory(missing, sources, backup) : missing;
    }
    // Backup IDs sort chronologically.
    known.sort((a, b) => (a.name < b.name ? -1 : 1));
    // Each backup records revisions with timestamps, which narrow down the time of a change.
    const rows = mergeHistory(known, marks).map((line) => ({
      ...rowOf(line),
      ...(values ? { preview: previews.get(idOf(line.revision)) } : {}),
    }));
    const columns = COLUMNS.filter(({ title }) => all || title !== 'BACKUPS');
    return {
      exitCode: skipped.length > 0 ? 3 : 0,
      json: { snapshot: snapshotJson(opened), ...keyJson(key), history: rows.map(nullable), skipped },
      text: table(columns, rows),
    };
  });
}

interface SearchOutcome {
  readonly id: string;
  readonly error?: ErrorDetails;
}

/** Searches several backups at once, because each lookup waits for a few round trips. Yields the outcomes in order. */
function searchBackups(
  invocation: HistoryInvocation,
  sources: Sources,
  backups: readonly Backup[],
  search: (opened: InspectedSnapshot) => Promise<void>,
): AsyncIterable<SearchOutcome> {
  const { signal } = invocation.context;
  // A backup without a key index is read in full, which takes much memory and scratch space.
  const fullScans = new Semaphore(1);
  async function searchOne({ id }: Backup): Promise<SearchOutcome> {
    try {
      await withSnapshot(invocation, sources, id, (opened) =>
        opened.indexed ? search(opened) : fullScans.run(() => search(opened), signal),
      );
      return { id };
    } catch (thrown) {
      signal.throwIfAborted();
      return { id, error: errorDetails(thrown) };
    }
  }
  return readAhead(backups, searchOne, { signal, bytesOf: () => LOOKUP_BYTES });
}

function backupsInGeneration({ catalog }: Sources, backup: Backup | undefined): readonly Backup[] {
  return catalog?.backups.filter((each) => each.generationId === backup?.generationId) ?? [];
}

/**
 * Finds the last backup before the cluster was restored or rebuilt. Its revisions are unrelated to the current ones, so
 * they are not shown in the same table.
 */
function formerBackup({ catalog }: Sources, backup: Backup | undefined): Backup | undefined {
  return newestFor(
    'own',
    catalog?.backups ?? [],
    (other) => other.generationId !== backup?.generationId && other.timeMs < (backup?.timeMs ?? Infinity),
  );
}

function withFormerHistory(missing: WardenError, sources: Sources, backup: Backup | undefined): WardenError {
  const former = formerBackup(sources, backup);
  if (former === undefined) return missing;
  const hint = `backups from before the cluster was restored or rebuilt may contain it: use ${former.id} instead of ${backup?.id ?? 'latest'}`;
  return new WardenError(missing.code, missing.message, { hint, cause: missing });
}

type Row = ReturnType<typeof rowOf>;

/** Builds a table row, whose fields are also the JSON fields in docs/reference/json.md. */
function rowOf({ revision, when, heldBy }: HistoryLine) {
  const put = revision.tombstone ? undefined : revision;
  return {
    revision: revision.main,
    kind: put === undefined ? 'delete' : 'put',
    createRevision: put?.createRevision,
    version: put?.version,
    valueBytes: put?.valueBytes,
    lease: leaseJson(revision.lease),
    after: when.after,
    before: when.before,
    heldBy: heldBy.filter((name) => name !== CHANGE_LOG),
    ...(heldBy.includes(CHANGE_LOG) ? { recorded: true } : {}),
  };
}

const COLUMNS: readonly Column<Row & { readonly preview?: string | undefined }>[] = [
  { title: 'REVISION', type: 'number', value: 'revision' },
  { title: 'KIND', value: 'kind' },
  { title: 'VERSION', type: 'number', spare: 1, value: 'version' },
  { title: 'SIZE', type: 'bytes', value: 'valueBytes' },
  { title: 'LEASE', spare: 3, value: 'lease' },
  { title: 'WHEN', spare: 2, value: bracketText },
  { title: 'VALUE', spare: 4, wrap: true, value: 'preview' },
  { title: 'BACKUPS', wrap: true, value: ({ heldBy, recorded }) => [...heldBy, recorded === true ? CHANGE_LOG : ''].join(' ').trim() },
];

// Finds the changes of one key in the change log.

export interface KeyChanges {
  readonly revisions: readonly KeyRevision[];
  /** The time marks before and after each change. */
  readonly marks: RevisionMark[];
  /** The value previews, keyed by {@link idOf}. */
  readonly previews: ReadonlyMap<string, string>;
}

/** @param segments must belong to one generation */
async function readKeyChanges(
  key: Buffer,
  segments: readonly StoredSegment[],
  readOptions: ReadSegmentOptions,
  preview: (value: Buffer) => string | undefined,
): Promise<KeyChanges> {
  const revisions: KeyRevision[] = [];
  const marks: RevisionMark[] = [];
  const previews = new Map<string, string>();
  const found = readDatedChanges(segments, readOptions, ({ main, sub, tombstone }, record) => {
    if (!record.key.equals(key)) return undefined;
    const { createRevision, version, lease, value } = record;
    const text = tombstone ? undefined : preview(value);
    if (text !== undefined) previews.set(idOf({ main, sub }), text);
    return { main, sub, tombstone, createRevision, version, lease, valueBytes: value.length };
  });
  for await (const { kept, by, after } of found) {
    revisions.push(kept);
    for (const mark of [after, by]) if (mark !== undefined) marks.push(revisionMarkOf(mark));
  }
  return { revisions, marks, previews };
}

export function idOf({ main, sub }: Pick<KeyRevision, 'main' | 'sub'>): string {
  return `${main}/${sub}`;
}
