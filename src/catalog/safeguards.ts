/** Notices when backups lose what earlier ones had: encryption, a signature, or host files. Pure. */
import { noQuorumWarningOf } from '../format/backup-warnings.ts';
import { filesGapOf } from '../format/files-gap.ts';
import type { Manifest } from '../format/types.ts';
import { backupsFor } from './choice.ts';
import type { Backup, Catalog } from './types.ts';

/** Only older manifests have the warning `encryption-stopped`: the gate in encryption-gate.ts refuses such a backup. */
export const LAPSES = ['encryption-stopped', 'signing-stopped', 'host-files-stopped'] as const;

export interface Lapse {
  readonly code: (typeof LAPSES)[number];
  readonly message: string;
}

export interface Safeguards {
  readonly signed: boolean;
  readonly files: Manifest['files'];
}

const ACCEPT = 'or, if you intend this, run `etcd-warden backup --accept-less-protection` once';

export function isEncrypted({ manifest }: Pick<Backup, 'manifest'>): boolean {
  return manifest.stored.encryption !== 'none';
}

export function isSigned({ manifest, signedLater }: Backup): boolean {
  return manifest.signature !== undefined || signedLater === true;
}

export function hasLapse({ manifest }: Backup, code: Lapse['code']): boolean {
  return manifest.warnings.some((warning) => warning.code === code);
}

/**
 * Returns the warnings for a new backup. Each backup inherits them from the previous one, so they outlast the removal
 * of the last protected backup, and end with a backup that was taken without them.
 */
export function lapsesOf(earlier: readonly Backup[], { signed, files }: Safeguards): Lapse[] {
  const own = backupsFor('own', earlier);
  const previous = own.at(-1);
  if (previous === undefined) return [];
  const lapses: Lapse[] = [];
  const add = (code: Lapse['code'], what: string, remedy: string): void =>
    void lapses.push({ code, message: `${what}: ${remedy}, ${ACCEPT}` });
  if (!signed && (isSigned(previous) || hasLapse(previous, 'signing-stopped')))
    add('signing-stopped', 'this backup is not signed, but earlier ones were', 'set signing.key (--signing-key-file)');
  const model = own.findLast((backup) => !hasLapse(backup, 'host-files-stopped'));
  const lost = lostPaths(model?.manifest.files, files);
  if (lost.length > 0)
    add(
      'host-files-stopped',
      `this backup lacks the host files ${namesOf(lost)}, which ${model!.id} has`,
      'check backup.files (--backup-files)',
    );
  return lapses;
}

/**
 * Returns the newest backups with a signature, host files or a quorum that later backups lack, each with the reason. `prune`
 * keeps them, but `delete` may remove them.
 * @param copiesOf the copies that count. Host files in a store of their own stay as long as any copy
 */
export function lastOfTheirKind(
  { backups, generations }: Pick<Catalog, 'backups' | 'generations'>,
  copiesOf: (backup: Backup) => Backup['copies'],
): { readonly id: string; readonly reason: string }[] {
  const present = backupsFor('own', backups).filter((backup) => copiesOf(backup).length > 0);
  const filesOf = (backup: Backup): Manifest['files'] =>
    copiesOf(backup).some(({ files }) => files !== 'missing') ? backup.manifest.files : undefined;
  return generations.flatMap(({ id: generationId, isReleased }) => {
    // Another cluster has other keys, unless an operator has released this one.
    const counted = present.filter((backup) => isReleased || backup.generationId === generationId);
    const verified = counted.filter((backup) => copiesOf(backup).some((copy) => copy.verified));
    const lastWith = (has: (backup: Backup) => boolean): Backup | undefined => {
      const last = verified.findLast(has) ?? counted.findLast(has);
      return last?.generationId === generationId && last !== verified.at(-1) ? last : undefined;
    };
    const paths = new Set(counted.flatMap(({ manifest: { files } }) => [...(files?.caKeys ?? []), ...(files?.paths ?? [])]));
    const keys = new Set(counted.flatMap(({ manifest }) => manifest.files?.caKeys ?? []));
    const byBackup = Map.groupBy(paths, (path) => {
      if (keys.has(path)) return lastWith((backup) => filesOf(backup)?.caKeys?.includes(path) === true);
      const has = (backup: Backup): boolean => includesPath(filesOf(backup), path);
      const hasAll = (backup: Backup): boolean => has(backup) && hasCompleteFiles(backup);
      return lastWith(counted.some(hasAll) ? hasAll : has);
    });
    const signed = lastWith(isSigned);
    const newestGood = verified.findLast(({ suspect }) => suspect === undefined);
    const mayBeStale = newestGood !== undefined && !hadQuorum(newestGood);
    const withQuorum = mayBeStale ? lastWith((backup) => hadQuorum(backup) && backup.suspect === undefined) : undefined;
    return [
      ...[...byBackup].flatMap(([last, own]) =>
        last ? { id: last.id, reason: `the last backup with the host files ${namesOf(own)}` } : [],
      ),
      ...(signed === undefined ? [] : [{ id: signed.id, reason: 'the last signed backup' }]),
      ...(withQuorum === undefined ? [] : [{ id: withQuorum.id, reason: 'the last backup of a member with quorum' }]),
    ];
  });
}

function hadQuorum({ manifest }: Backup): boolean {
  return noQuorumWarningOf(manifest) === undefined;
}

/** Files whose check has failed may be incomplete, so they do not replace those of an earlier backup. */
const DOUBTFUL_FILES: ReadonlySet<string> = new Set(['file-not-stored', 'file-unread', 'files-of-other-cluster', 'files-unchecked']);

function hasCompleteFiles({ manifest: { warnings } }: Backup): boolean {
  return filesGapOf(warnings).filesGap === undefined && !warnings.some(({ code }) => DOUBTFUL_FILES.has(code));
}

function lostPaths(before: Manifest['files'], now: Manifest['files']): string[] {
  const keys = before?.caKeys?.filter((path) => now?.caKeys?.includes(path) !== true) ?? [];
  return [...new Set([...keys, ...(before?.paths.filter((path) => !includesPath(now, path)) ?? [])])];
}

function includesPath(files: Manifest['files'], path: string): boolean {
  return files?.paths.some((stored) => `${path}/`.startsWith(stored.replace(/\/*$/, '/'))) === true;
}

function namesOf(paths: readonly string[]): string {
  return paths.length > 2 ? `${paths[0]} and ${paths.length - 1} more` : paths.join(' and ');
}
