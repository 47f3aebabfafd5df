/** What the files of one `import` command share, and when each was taken. */
import { stat } from 'node:fs/promises';
import { basename, dirname, resolve } from 'node:path';
import { hasCompleteCopy } from '../../catalog/copies.ts';
import { isSameCopy, parseTimeInName, SKEW_MS } from '../../catalog/history/import-times.ts';
import { readTrustedCatalog } from '../../catalog/load.ts';
import type { Catalog } from '../../catalog/types.ts';
import type { JobContext } from '../../context.ts';
import { usageError } from '../../errors.ts';
import type { Manifest } from '../../format/types.ts';
import type { Store } from '../../store/types.ts';

// What the files of one `import` command share. Reading it again for each file would take quadratic time.

export class ImportBatch {
  readonly #files: readonly string[];
  #listed: { readonly catalog: Catalog; readonly inheritsRecipients: boolean } | undefined;
  #dater: Dater | undefined;
  /** The backups that this command has stored, by the hash of their database. */
  readonly #imported = new Map<string, { readonly manifest: Manifest; readonly stores: readonly Store[] }>();

  /** @param files all files of the command. If they have the same modification time, a copy operation has set it */
  constructor(files: readonly string[]) {
    this.#files = files;
  }

  /** Lists the stores again between an encrypted and a plain file, because the gate must see the encrypted backup. */
  async listBackups(stores: readonly Store[], cluster: string, inheritsRecipients: boolean, context: JobContext): Promise<Catalog> {
    if (this.#listed?.inheritsRecipients === inheritsRecipients) return this.#listed.catalog;
    const catalog = await readTrustedCatalog(stores, cluster, context);
    // A store that is away may be back for the next file.
    this.#listed = catalog.unreachable.length === 0 ? { catalog, inheritsRecipients } : undefined;
    return catalog;
  }

  async readDater({ backups }: Catalog): Promise<Dater> {
    if (this.#dater !== undefined) return this.#dater;
    const files: DatedFile[] = [];
    for (const path of this.#files) {
      const found = await stat(path).catch(() => undefined);
      if (found !== undefined) files.push({ path, modified: found.mtime });
    }
    const earlier = backups.flatMap(({ manifest: { imported, time } }) => {
      const hasFileTime = imported !== undefined && (imported.undated === true || imported.modified === time);
      return hasFileTime ? [{ path: imported.name, modified: new Date(imported.modified) }] : [];
    });
    this.#dater = createDater(files, earlier);
    return this.#dater;
  }

  /** @param stores those that have the backup */
  add(manifest: Manifest, stores: readonly Store[]): void {
    this.#imported.set(manifest.plain.databaseSha256, { manifest, stores });
  }

  /** Known before the file is read, unlike the hash that {@link importedBefore} needs. */
  hasRevision({ backups }: Catalog, revision: string): boolean {
    return [...backups, ...this.#imported.values()].some(({ manifest }) => manifest.revision === revision);
  }

  /**
   * Users import the same directory again to pick up only the new files.
   * @param hasTime the user now specifies the time, so an undated import does not count
   */
  importedBefore(catalog: Catalog, databaseSha256: string, stores: readonly Store[], hasTime: boolean): Manifest | undefined {
    const own = this.#imported.get(databaseSha256);
    if (own !== undefined && stores.every(({ name }) => own.stores.some((store) => store.name === name))) return own.manifest;
    return catalog.backups.find(
      (backup) =>
        backup.manifest.plain.databaseSha256 === databaseSha256 &&
        !(hasTime && backup.undated === true) &&
        stores.every(({ name }) => hasCompleteCopy(backup, name)),
    )?.manifest;
  }
}

// Determines when a snapshot was taken, from the name of the file or its directory, or from its modification time.

export interface DatedFile {
  readonly path: string;
  readonly modified: Date;
}

export interface SnapshotTime {
  readonly time: Date;
  /** The time only shows when the file was copied. */
  readonly undated: boolean;
}

/** @throws WardenError `usage` for a time in the future, because the backup would count as the newest until then */
type Dater = (file: DatedFile, now: Date) => SnapshotTime;

/**
 * @param files all files in this import
 * @param earlier previously imported files that were dated by their modification time. Their directories are unknown
 */
export function createDater(files: readonly DatedFile[], earlier: readonly DatedFile[]): Dater {
  const distinct = [...new Map(files.map(({ path, modified }) => [resolve(path), modified]))].map(([path, modified]) => ({
    path,
    modified,
  }));
  const byDirectory = Map.groupBy(distinct, ({ path }) => dirname(path));
  function namedTimeOf({ path, modified }: DatedFile): Date | undefined {
    const absolute = resolve(path);
    // The date in the name of a directory with several snapshots is the date of a copy.
    const isAlone = (byDirectory.get(dirname(absolute)) ?? []).every((other) => other.path === absolute);
    return timeFromNames(absolute, modified, isAlone);
  }
  const unnamed = distinct.filter((file) => namedTimeOf(file) === undefined);
  const unnamedEarlier = earlier.filter(({ path, modified }) => parseTimeInName(path, modified) === undefined);

  return (file, now) => {
    const named = namedTimeOf(file);
    const time = notInFuture(named ?? file.modified, now);
    if (named !== undefined) return { time, undated: false };
    const [absolute, name] = [resolve(file.path), basename(file.path)];
    const isCopiedWithFile = (other: DatedFile): boolean => isSameCopy(time.getTime(), other.modified.getTime());
    const undated =
      unnamed.some((other) => isCopiedWithFile(other) && other.path !== absolute) ||
      unnamedEarlier.some((other) => isCopiedWithFile(other) && other.path !== name);
    return { time, undated };
  };
}

function timeFromNames(path: string, modified: Date, isAlone: boolean): Date | undefined {
  const directory = dirname(path);
  // Scripts also sort snapshots into directories such as 2026/06/25, with the time of day in the file name.
  const nested = /\/(20\d\d)\/(\d\d)\/(\d\d)$/.exec(directory)?.slice(1).join('-');
  const clock = /(?<!\d)\d\d[-:_]?\d\d(?:[-:_]?\d\d)?(?!\d)/.exec(basename(path))?.[0] ?? '';
  return (
    parseTimeInName(basename(path), modified) ??
    (nested === undefined ? undefined : parseTimeInName(`${nested}_${clock}`, modified)) ??
    (isAlone ? parseTimeInName(basename(directory), modified) : undefined)
  );
}

/** @throws WardenError `usage` */
export function parseTimeOption(text: string, now: Date): Date {
  const time = new Date(/^\d{4}-\d{2}-\d{2}(?:[T ]\d{2}:\d{2}(?::\d{2}(?:\.\d{1,3})?)?)?$/.test(text) ? `${withTime(text)}Z` : text);
  if (Number.isNaN(time.getTime()) || !/^\d{4}-/.test(text))
    throw usageError(
      `--time ${JSON.stringify(text)} is not a time`,
      'use a time such as 2026-11-22T10:00:00Z; a time without a zone is in UTC',
    );
  return notInFuture(time, now);
}

function withTime(text: string): string {
  return text.length === 10 ? `${text}T00:00` : text.replace(' ', 'T');
}

function notInFuture(time: Date, now: Date): Date {
  if (time.getTime() <= now.getTime() + SKEW_MS) return time;
  throw usageError(
    `the snapshot has the time ${time.toISOString()}, which is in the future`,
    'a clock was wrong; set the correct time with --time',
  );
}
