/** Describes how the data of a damaged member was reconstructed, and what it has lost, as plain JSON. Pure. */
import { count } from '../../util/words.ts';
import { command } from '../../util/quote.ts';

export interface Reconstruction {
  /** What the raft log was applied to. */
  readonly base: 'backup' | 'empty-database' | 'older-meta-page' | 'salvage';
  /** The ID of the backup, if that is the base. */
  readonly backup?: string | undefined;
  /** What is wrong with the member's database. */
  readonly damage: string;
  /** The revision that the data reaches, before any bump. */
  readonly revision: string;
  /** Why the bases before this one cannot be used. */
  readonly skipped: readonly string[];
  /** Set for `--salvage`. */
  readonly loss?: Loss | undefined;
}

export interface Loss {
  readonly holes: readonly ReportedHole[];
  readonly doubtfulKeys: readonly DoubtfulKey[];
  /** About how many records were in the holes whose keys are not all listed. */
  readonly unlistedEstimate: number;
  /** Why writes after `revision` are lost, if the member is known to have had any. */
  readonly lostEnd?: string | undefined;
  /** The separate snapshot. Null if it has no keys, or if nothing is being written yet. */
  readonly olderVersions: { readonly file: string; readonly keys: number } | null;
}

/** A range of revisions whose records are lost. */
export interface ReportedHole {
  readonly from: string;
  /** Null if it reaches to the end of the database. */
  readonly to: string | null;
  /** What has become of the keys that last changed in the hole, and are not listed. `may-differ`: missing, outdated, or back after a deletion. */
  readonly unlistedKeys: 'intact' | 'may-be-missing' | 'may-differ';
}

export interface DoubtfulKey {
  readonly key: string;
  readonly keyBase64: string;
  /** `may-be-outdated` includes a key that was deleted. A key whose lease is lost never expires. */
  readonly doubt: 'may-be-missing' | 'may-be-outdated' | 'lease-lost';
  /** Null unless the key is a Kubernetes object. */
  readonly kind: string | null;
  readonly namespace: string | null;
}

const BASE_TEXT: Readonly<Record<Reconstruction['base'], string>> = {
  backup: 'backup',
  'empty-database': 'an empty database',
  'older-meta-page': "the database's older meta page",
  salvage: 'the intact pages of the database',
};

export function baseText({ base, backup }: Pick<Reconstruction, 'base' | 'backup'>): string {
  return backup === undefined ? BASE_TEXT[base] : `${BASE_TEXT[base]} ${backup}`;
}

/** No independent hash exists, so the data is never called verified. */
export function reconstructionText(reconstruction: Reconstruction): string {
  return `${reconstruction.loss === undefined ? 'reconstructed' : 'salvaged'} up to revision ${reconstruction.revision} from ${baseText(reconstruction)} and the raft log, not verified`;
}

const DOUBT_TEXT: Readonly<Record<DoubtfulKey['doubt'], string>> = {
  'may-be-missing': 'may be missing',
  'may-be-outdated': 'may be outdated, or back after a deletion',
  'lease-lost': 'lost the lease, and will never expire',
};

/** `--json` has all of them. */
export const MAX_LISTED = 8;

export function lossSentences(reconstruction: Reconstruction | undefined): string[] {
  const { revision, loss } = reconstruction ?? {};
  if (loss === undefined) return [];
  const { holes, doubtfulKeys, unlistedEstimate, lostEnd, olderVersions } = loss;
  const keys = (number: number): string => count(number, 'key');
  const listed = [...Map.groupBy(doubtfulKeys, ({ doubt }) => doubt)].map(([doubt, group]) => {
    const objects = group.length <= MAX_LISTED ? undefined : Map.groupBy(group, (each) => placeOf(each) ?? each.key);
    const largest = [...(objects ?? [])].toSorted(([, a], [, b]) => b.length - a.length);
    const names = largest.map(([place, [first, ...more]]) => (more.length === 0 ? first!.key : `${more.length + 1} ${place}`));
    return `${keys(group.length)} ${DOUBT_TEXT[doubt]}: ${abbreviated(objects === undefined ? group.map(({ key }) => key) : names)}`;
  });
  const unlisted = holes.filter(({ unlistedKeys }) => unlistedKeys !== 'intact');
  const effect = unlisted.some(({ unlistedKeys }) => unlistedKeys === 'may-differ')
    ? 'missing, outdated or back after a deletion'
    : 'missing';
  const ranges = abbreviated(unlisted.map(({ from, to }) => `${from} to ${to ?? 'the end'}`));
  const get = olderVersions && command('etcd-warden', 'get', olderVersions.file, 'KEY', '--put');
  return [
    lostEnd !== undefined && `all writes after revision ${revision} are lost: ${lostEnd}`,
    ...listed,
    unlisted.length > 0 &&
      `about ${keys(unlistedEstimate)}${listed.length > 0 ? ', listed or not,' : ' of unknown name'} may be ${effect}: the records of revisions ${ranges} are lost`,
    olderVersions !== null &&
      `older versions of ${keys(olderVersions.keys)} are in a separate, unencrypted snapshot, among them keys that were deleted on purpose. To put one back: ${get}`,
  ].filter((sentence) => sentence !== false);
}

function placeOf({ kind, namespace }: DoubtfulKey): string | undefined {
  return kind === null ? undefined : `${kind}${namespace ? ` in ${namespace}` : ''}`;
}

function abbreviated(names: readonly string[]): string {
  const more = names.length > MAX_LISTED ? ` and ${names.length - MAX_LISTED} more (see --json)` : '';
  return `${names.slice(0, MAX_LISTED).join(', ')}${more}`;
}
