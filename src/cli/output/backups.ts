/** Formats backups as tables and as JSON. */
import type { Generation } from '../../catalog/generations/types.ts';
import { isAccepted, isClone } from '../../catalog/generations/states.ts';
import { describeHosts, emptiedMismatchOf, type Mismatch } from '../../catalog/generations/mismatch.ts';
import { hasCompleteCopy } from '../../catalog/copies.ts';
import { idOfManifest, unsignedBackups } from '../../catalog/unsigned.ts';
import { describeDataLoss, newestDataLossOf } from '../../catalog/generations/emptied.ts';
import type { TimeUncertainty } from '../../catalog/history/time-uncertainty.ts';
import { hasLapse, isEncrypted, isSigned } from '../../catalog/safeguards.ts';
import { type Backup, type Catalog, isImported } from '../../catalog/types.ts';
import { count } from '../../util/words.ts';
import { formatDurationShort } from '../../util/units.ts';
import { command } from '../../util/quote.ts';
import { pick } from './json.ts';
import type { Column } from './table.ts';

export interface BackupRow {
  readonly backup: Backup;
  /** Undefined if there is only one generation. */
  readonly generation: number | undefined;
  readonly retention: string;
  /** What other backups have and this one lacks. */
  readonly lacks?: readonly string[];
  /** No identity of this host decrypts it. */
  readonly isUnreadable?: boolean;
  readonly nowMs: number;
  readonly unreachable: readonly string[];
}

export const BACKUP_COLUMNS: readonly Column<BackupRow>[] = [
  { title: 'ID', value: ({ backup }) => backup.id },
  { title: 'AGE', type: 'number', value: ({ backup, nowMs }) => (backup.undated === true ? 'unknown' : age(nowMs - backup.timeMs)) },
  { title: 'REVISION', type: 'number', spare: 1, value: ({ backup }) => backup.manifest.revision },
  { title: 'KEYS', type: 'number', spare: 5, value: ({ backup }) => backup.manifest.keyCount },
  { title: 'SIZE', type: 'bytes', spare: 4, value: ({ backup }) => backup.manifest.plain.bytes },
  { title: 'STORED', type: 'bytes', value: ({ backup }) => backup.manifest.stored.bytes },
  { title: 'GENERATION', type: 'number', value: 'generation' },
  { title: 'STATE', value: ({ backup, lacks = [] }) => [stateOf(backup), ...lacks].join(', ') },
  { title: 'STORES', value: storesOf },
  { title: 'VERIFIED', value: ({ backup, isUnreadable }) => (isUnreadable === true ? 'UNREADABLE' : sameOrEach(levelsOf(backup)) || 'no') },
  { title: 'RETENTION', spare: 3, hasCommands: true, value: 'retention' },
  { title: 'LABEL', wrap: true, spare: 2, value: ({ backup }) => labelOf(backup) },
];

/** The words of the tables that do not explain themselves. */
const TERMS: Readonly<Record<string, string>> = {
  proved: "verified as intact, and its hash matched a live member's",
  content: 'verified as intact, but not compared with a live member',
  stored: 'only the checksum of the stored file was verified',
  UNREADABLE: 'no age identity of this host decrypts it, so it cannot be restored here',
  suspect: "damaged, or different from the members' data; it is kept, but not restored by default",
  generation: 'the backups of one history of the cluster; a restore, rebuild or rollback starts the next',
};

/** Explains those of the words that need it, in one line each. */
export function legendOf(words: readonly (string | false | undefined)[]): string[] {
  return Object.entries(TERMS).flatMap(([term, meaning]) => (words.includes(term) ? `${term} = ${meaning}` : []));
}

export function termsOf({ backup, generation, isUnreadable }: BackupRow): (string | false)[] {
  const levels = isUnreadable === true ? ['UNREADABLE'] : levelsOf(backup).map(([, level]) => level);
  return [...levels, backup.suspect !== undefined && 'suspect', generation !== undefined && 'generation'];
}

export function age(ms: number): string {
  return ms < 0 ? `in ${formatDurationShort(-ms)}` : formatDurationShort(ms);
}

function stateOf(backup: Backup): string {
  const { state, suspect, emptiedAfter, clone } = backup;
  return [
    state,
    suspect !== undefined && 'suspect',
    isImported(backup) && 'imported',
    emptiedAfter !== undefined && 'emptied',
    clone && 'clone',
  ]
    .filter(Boolean)
    .join(', ');
}

/** Where no backup was ever meant to be encrypted or signed, nothing is marked. */
export function describeLacks(backups: readonly Backup[], hasRecipients: boolean): (backup: Backup) => string[] {
  const [anyEncrypted, anySigned] = [hasRecipients || backups.some(isEncrypted), backups.some(isSigned)];
  return (backup) => [
    ...(!isEncrypted(backup) && (anyEncrypted || hasLapse(backup, 'encryption-stopped')) ? ['not encrypted'] : []),
    ...(!isSigned(backup) && anySigned ? ['not signed'] : []),
    ...(hasLapse(backup, 'host-files-stopped') ? ['lacks host files'] : []),
  ];
}

function labelOf({ manifest, held }: Backup): string {
  return [manifest.label, held === undefined ? '' : `held${held === '' ? '' : `: ${held}`}`].filter(Boolean).join('; ');
}

/** Lists all intended stores, and those that got a copy later. A copy counts as missing only if its store was read. */
function storesOf(row: BackupRow): string {
  const { manifest, copies, unasked } = row.backup;
  const otherNames = copies.map(({ store }) => store).filter((store) => !manifest.stores.includes(store));
  const mayBeRenamed = unasked.length > 0 && otherNames.length > 0;
  if (!mayBeRenamed) {
    const added = otherNames.filter((store) => hasCompleteCopy(row.backup, store));
    return [...manifest.stores, ...added].map((store) => storeText(store, row)).join(' ');
  }

  // `--from ADDRESS` gives a store another name than the manifest has, so only the number of unread stores is known.
  const queried = [...manifest.stores.filter((store) => !unasked.includes(store)), ...otherNames];
  const text = queried.map((store) => storeText(store, row)).join(' ');
  const unread = unasked.length - otherNames.length;
  return unread > 0 ? `${text} (${unread} more not queried)` : text;
}

function storeText(store: string, { backup, unreachable }: BackupRow): string {
  if (unreachable.includes(store)) return `${store}(unreachable)`;
  if (backup.unasked.includes(store)) return `${store}(not queried)`;
  if (backup.pruned?.includes(store) === true) return `${store}(pruned)`;
  const copy = backup.copies.find((candidate) => candidate.store === store);
  return copy?.manifest === 'present' && copy.data === 'present' ? store : `${store}(missing)`;
}

/** Returns the level of each copy's last verification, or that of the backup itself if it has not been verified since. */
function levelsOf({ copies, proof }: Backup): [store: string, level: string][] {
  return copies.map(({ store, check, verified }) => {
    if (check?.outcome === 'failed') return [store, 'FAILED'];
    if (!verified) return [store, 'no'];
    // A later verification at a lower level checks the same bytes that the members confirmed.
    if (proof !== undefined) return [store, 'proved'];
    return [store, check?.outcome === 'ok' ? (check.level ?? 'stored') : 'content'];
  });
}

/** Returns the text once if it is the same for all stores, otherwise once per store. */
export function sameOrEach(texts: readonly (readonly [store: string, text: string])[]): string {
  const [first = '', ...others] = new Set(texts.map(([, text]) => text));
  return others.length === 0 ? first : texts.map((entry) => entry.join(' ')).join('; ');
}

export function backupJson(backup: Backup): Record<string, unknown> {
  const { timeMs, manifest, proof, copies } = backup;
  return {
    ...pick(backup, 'id', 'cluster'),
    time: new Date(timeMs).toISOString(),
    ...(backup.undated === true ? { undated: true } : {}),
    ...(backup.doubt === undefined ? {} : { doubt: uncertaintyJson(backup.doubt) }),
    ...pick(manifest, 'revision', 'compactRevision', 'clusterId', 'lineage', 'keyCount', 'label', 'imported', 'stores'),
    plainBytes: manifest.plain.bytes,
    storedBytes: manifest.stored.bytes,
    encryption: manifest.stored.encryption,
    ...pick(backup, 'state', 'held', 'suspect', 'unasked', 'proof'),
    ...(backup.pruned && { pruned: backup.pruned }),
    ...(backup.supersededBy === undefined ? {} : { supersededBy: backup.supersededBy }),
    ...(backup.emptiedAfter === undefined ? {} : { emptiedAfter: backup.emptiedAfter }),
    ...(backup.behind === undefined ? {} : { behind: backup.behind }),
    ...(backup.difference === undefined ? {} : { remark: backup.difference.remark }),
    unproved: (proof === undefined && manifest.unproved) || null,
    copies: copies.map((copy) => ({
      ...pick(copy, 'store', 'manifest', 'data', 'verified'),
      ...(copy.files === undefined ? {} : { files: copy.files }),
      check: copy.check === undefined ? null : pick(copy.check, 'time', 'level', 'outcome', 'reason'),
    })),
  };
}

export function catalogJson({ generations, discontinuities, anomalies, unreachable }: Catalog): Record<string, unknown> {
  return {
    generations: generations.map(generationJson),
    seams: discontinuities.map(({ id, generationId, accepted }) => ({ id, lineage: generationId, accepted })),
    oddities: anomalies.map((anomaly) => ({ ...anomaly, modified: anomaly.modified.toISOString() })),
    unreachable: unreachable.map(({ store, error }) => ({ store, message: error.message })),
  };
}

function generationJson(generation: Generation): Record<string, unknown> {
  const { id, clusterId, firstId, isReleased, isOrderKnown } = generation;
  return {
    lineage: id,
    clusterId,
    firstId,
    accepted: isAccepted(generation),
    released: isReleased,
    ...(isOrderKnown ? {} : { orderUnknown: true }),
    ...(isClone(generation) && { clone: true }),
  };
}

/** Limits the listed IDs, because a store can have hundreds of older backups. */
const MAX_LISTED_IDS = 20;

function unsignedNote(catalog: Pick<Catalog, 'backups' | 'anomalies'>): string[] {
  const ids = unsignedBackups(catalog);
  if (ids.length === 0) return [];
  const more = ids.length > MAX_LISTED_IDS ? ` and ${count(ids.length - MAX_LISTED_IDS, 'older backup')}` : '';
  return [
    `${count(ids.length, 'backup')} without a trusted signature: ${ids.slice(-MAX_LISTED_IDS).join(', ')}${more}. Restores and retention ignore them. If you trust them, run \`etcd-warden sign\``,
  ];
}

function uncertainTimeText({ id, doubt }: Backup): string | undefined {
  if (doubt === undefined) return undefined;
  const { after, before } = uncertaintyJson(doubt);
  const bounds = [after && `newer than ${after}`, before && `older than ${before}`].filter(Boolean).join(' and ');
  const data = bounds === '' ? '' : `: its content shows that the data is ${bounds}`;
  return `the time of ${id} is uncertain${data}. The clock was wrong, or the member was lagging`;
}

function uncertaintyJson(doubt: TimeUncertainty): Record<'after' | 'before', string | null> {
  const text = (ms: number | undefined): string | null => (ms === undefined ? null : new Date(ms).toISOString());
  return { after: text(doubt.afterMs), before: text(doubt.beforeMs) };
}

function supersededNotes(backups: readonly Backup[]): string[] {
  const superseded = backups.filter(({ supersededBy, clone }) => supersededBy !== undefined && clone !== true);
  const byCluster = Map.groupBy(superseded, ({ manifest }) => manifest.clusterId);
  return Array.from(byCluster, ([clusterId, own]) => {
    const [first, last] = [own[0]!, own.at(-1)!];
    const countsAgain = backups.findLast(({ manifest }) => manifest.clusterId === clusterId)?.supersededBy === undefined;
    const [verb, end] = countsAgain ? ['was', `to ${last.id}`] : ['is', 'on'];
    return `cluster ${clusterId} ${verb} superseded by cluster ${first.supersededBy}, so its backups from ${first.id} ${end} are used only by their ID`;
  });
}

/** The subjects of problems on the same screen, which need no note. */
export interface ExplainedNotes {
  readonly stores: readonly string[];
  readonly generationId: string | undefined;
}

/**
 * Lists problems in the catalog that the operator should know about.
 * @param running the mismatch of the running cluster, if that was probed
 */
export function catalogNotes(catalog: Catalog, running?: Mismatch, explained?: ExplainedNotes): string[] {
  const { cluster, backups, generations, discontinuities, anomalies, unreachable } = catalog;
  const acceptCommand = command('etcd-warden', 'accept-cluster', '--cluster', cluster);
  const loss = newestDataLossOf(catalog);
  // An acceptance is always for the newest generation, so only the note on that one may suggest it if it is emptied.
  const accept = loss === undefined ? `; if this is the right cluster: \`${acceptCommand}\`` : '';
  const ids = new Set<string | undefined>(backups.map(({ id }) => id));
  const newerData = new Map(backups.map(({ id, behind }) => [id, behind]));
  return [
    ...unreachable
      .filter(({ store }) => explained?.stores.includes(store) !== true)
      .map(({ store, error }) => `store ${store} could not be listed: ${error.message}`),
    ...unsignedNote({ backups, anomalies }),
    ...anomalies
      // If another store has the signed manifest, this copy was modified or replaced.
      .filter(({ kind, key }) => kind !== 'not-signed' || ids.has(idOfManifest(key)))
      .map(({ store, key, kind, detail }) => `${store}: ${key}: ${kind} (${detail})`),
    ...generations
      .filter(({ state }) => state !== 'imported')
      .flatMap(({ id: generationId, state, clusterId, firstId }, index) => {
        if (state !== 'unaccepted' || generationId === explained?.generationId) return [];
        const note = `generation ${index + 1} (${generationId}, cluster ${clusterId}, since ${firstId}) is not accepted, so no older backup is removed`;
        if (loss?.emptied.generationId !== generationId) return `${note}${accept}`;
        const { remedy } = running?.kind === 'restored' ? running : emptiedMismatchOf(loss);
        return `${note}; ${describeDataLoss(loss)}. ${remedy}`;
      }),
    ...generations
      .filter((generation) => isClone(generation) && generation.id !== explained?.generationId)
      .map(
        ({ clusterId, firstId }) =>
          `a clone (cluster ${clusterId}) has stored backups here since ${firstId}, which are used only by their ID; give it a name of its own (${describeHosts(catalog, clusterId)})`,
      ),
    ...supersededNotes(backups),
    ...discontinuities
      .filter(({ accepted }) => !accepted)
      .map(({ id }) =>
        newerData.get(id) !== undefined
          ? `${id} has a lower revision than the earlier backup ${newerData.get(id)}, so it is used only by its ID. To let retention remove it once the cluster works again: \`${acceptCommand}\``
          : `${id} may come from a different cluster than the earlier backups, so the newest verified backup before it is kept${accept}`,
      ),
    ...backups.flatMap((backup) => uncertainTimeText(backup) ?? []),
  ];
}
