/**
 * Builds and parses the object keys below a store's prefix. All are under `<cluster>/`:
 *
 *     <id>.db.zst[.age]                                   the data
 *     <id>.index.zst[.age]                                its key index
 *     <id>.files.tar.zst.age                              host files, always encrypted
 *     <id>.r<revision>.json                               the manifest, written last, deleted first
 *     checks/<id>/<UTC>-<kind>[-<random>].json            later facts about a backup
 *     checks/generations/<UTC>-<kind>[-<random>].json     facts about generations
 *     checks/claims/<cluster ID>-<serial>.json            claims of recoveries
 *     changes/                                            reserved
 *
 * An object whose key {@link parseKey} does not recognize is foreign: etcd-warden never reads, counts
 * or deletes it.
 */
import { newSuffix, isId, isSuffix, stampOf, timeOfStamp, type RandomBytes } from './ids.ts';
import { ACCEPTANCE_KINDS, CHECK_KINDS, type Acceptance, type CheckKind } from './types.ts';

export type Encryption = 'none' | 'age';

export type ParsedKey =
  | { readonly type: 'data' | 'index'; readonly cluster: string; readonly id: string; readonly encryption: Encryption }
  | { readonly type: 'files'; readonly cluster: string; readonly id: string }
  | { readonly type: 'manifest'; readonly cluster: string; readonly id: string; readonly revision: string }
  | { readonly type: 'check'; readonly cluster: string; readonly id: string; readonly timeMs: number; readonly kind: CheckKind }
  | { readonly type: 'acceptance'; readonly cluster: string; readonly timeMs: number; readonly kind: Acceptance['kind'] }
  | { readonly type: 'changes'; readonly cluster: string }
  | { readonly type: 'claim'; readonly cluster: string };

/** The name of a cluster or store must be safe in paths, object keys and metric labels. */
export const NAME = /^[a-z0-9][a-z0-9-]{0,39}$/;

/** The directory of the record of runs, beside those of the clusters. It is no valid cluster name. See src/runs/format.ts. */
export const RUNS_DIRECTORY = '_runs';

/** Follows the key of a change log segment in the key of its damage mark. */
export const DAMAGE_MARK_SUFFIX = '.damaged';

const BACKUP_OBJECT = /^([^/]+)\/([^./]+)\.(?:(db|index)\.zst(\.age)?|r(\d+)\.json|(files)\.tar\.zst\.age)$/;

const MAX_INT64 = 2n ** 63n - 1n;
const DECIMAL = /^(?:0|[1-9]\d{0,18})$/;

/** Whether the text is a non-negative int64 without leading zeros. */
export function isDecimal(text: string): boolean {
  return DECIMAL.test(text) && (text.length < 19 || BigInt(text) <= MAX_INT64);
}

export function dataKey(cluster: string, id: string, encryption: Encryption): string {
  return `${cluster}/${id}.db.zst${encryption === 'age' ? '.age' : ''}`;
}

export function indexKey(cluster: string, id: string, encryption: Encryption): string {
  return `${cluster}/${id}.index.zst${encryption === 'age' ? '.age' : ''}`;
}

export function filesKey(cluster: string, id: string): string {
  return `${cluster}/${id}.files.tar.zst.age`;
}

export function manifestKey(cluster: string, id: string, revision: string): string {
  return `${cluster}/${id}.r${revision}.json`;
}

export function checkKey(cluster: string, id: string, time: Date, kind: CheckKind, random: RandomBytes): string {
  return `${checksPrefix(cluster, id)}${stampOf(time)}-${kind}-${newSuffix(random)}.json`;
}

export function acceptanceKey(cluster: string, time: Date, kind: Acceptance['kind'], random: RandomBytes): string {
  return `${checksPrefix(cluster, 'generations')}${stampOf(time)}-${kind}-${newSuffix(random)}.json`;
}

export function claimKey(cluster: string, successor: string, serial: number): string {
  return `${checksPrefix(cluster, 'claims')}${successor}-${serial}.json`;
}

/** The slash distinguishes `prod` from `prod-2`. */
export function clusterPrefix(cluster: string): string {
  return `${cluster}/`;
}

/** IDs start with the year, so this prefix skips the checks and the change log. */
export function allBackupsPrefix(cluster: string): string {
  return `${clusterPrefix(cluster)}2`;
}

/** Returns the common prefix of the data, index, files and manifest of one backup. */
export function backupPrefix(cluster: string, id: string): string {
  return `${cluster}/${id}.`;
}

export function checksPrefix(cluster: string, id: string): string {
  return `${cluster}/checks/${id}/`;
}

export function parseKey(key: string): ParsedKey | undefined {
  const parts = BACKUP_OBJECT.exec(key);
  if (parts !== null) return parseBackupObject(parts);
  const segments = key.split('/');
  const cluster = segments[0]!;
  if (!NAME.test(cluster)) return undefined;
  if (segments.length === 2) return undefined;
  if (segments[1] === 'changes') return { type: 'changes', cluster };
  if (segments[1] === 'checks' && segments.length === 4) return parseFact(cluster, segments[2]!, segments[3]!);
  return undefined;
}

function parseBackupObject(parts: RegExpExecArray): ParsedKey | undefined {
  const { 1: cluster = '', 2: id = '', 3: payload, 4: age, 5: revision = '', 6: files } = parts;
  if (!NAME.test(cluster) || !isId(id)) return undefined;
  if (files !== undefined) return { type: 'files', cluster, id };
  if (payload !== undefined)
    return { type: payload === 'db' ? 'data' : 'index', cluster, id, encryption: age === undefined ? 'none' : 'age' };
  return isDecimal(revision) ? { type: 'manifest', cluster, id, revision } : undefined;
}

function parseFact(cluster: string, subject: string, name: string): ParsedKey | undefined {
  if (subject === 'claims') return /^[0-9a-f]{1,16}-\d{1,9}\.json$/.test(name) ? { type: 'claim', cluster } : undefined;
  const [, stamp = '', kindName, suffix] = /^([^-]+)-([a-z]+)(?:-([^-]+))?\.json$/.exec(name) ?? [];
  const timeMs = timeOfStamp(stamp);
  if (timeMs === undefined || (suffix !== undefined && !isSuffix(suffix))) return undefined;
  if (subject === 'generations') {
    const kind = ACCEPTANCE_KINDS.find((each) => each === kindName);
    return kind === undefined ? undefined : { type: 'acceptance', cluster, timeMs, kind };
  }
  const kind = CHECK_KINDS.find((each) => each === kindName);
  return kind === undefined || !isId(subject) ? undefined : { type: 'check', cluster, id: subject, timeMs, kind };
}
