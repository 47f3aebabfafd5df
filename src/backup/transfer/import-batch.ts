/** What the files of one `import` command share. Reading it again for each file would take quadratic time. */
import { stat } from 'node:fs/promises';
import { hasCompleteCopy } from '../../catalog/copies.ts';
import { readTrustedCatalog } from '../../catalog/load.ts';
import type { Catalog } from '../../catalog/types.ts';
import type { JobContext } from '../../context.ts';
import type { Manifest } from '../../format/types.ts';
import type { Store } from '../../store/types.ts';
import { createDater, type DatedFile, type Dater } from './import-time.ts';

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
