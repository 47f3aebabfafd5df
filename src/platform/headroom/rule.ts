/** Applies the headroom of this host's disks to the work for one cluster. */
import { join } from 'node:path';
import type { Config } from '../../config/types.ts';
import { type DiskUse, type Headroom, type MeasuredDisk, withHeadroomRule } from '../../store/local/headroom.ts';
import { readSmallFile, replaceSmallFile } from '../../store/local/small-file.ts';
import { backupHeadroomOf, type DiskUsers, headroomOf, MAX_SHARE } from './size.ts';

export interface ClusterSizes {
  /** The part of the database that is in use, which a defragmentation copies. */
  readonly databaseBytes: number;
  /** What a directory store leaves free beyond the headroom, so that a backup for the other stores can still be spooled. */
  readonly spoolBytes: number;
}

/** The recorder runs for hours, while the database grows and members start. */
const FACTS_TTL_MS = 60_000;
/** The largest database that etcd recommends. */
const LARGE_DATABASE_BYTES = 8 * 2 ** 30;

/** Uses the sizes that the last backup on this host has saved. */
export function withHeadroom<T>(config: Config, cluster: string, work: () => T): T {
  return withRule(new ClusterRule(config, cluster, { isBackup: false }), work);
}

/** Applies the rule of a backup without taking one, to test whether a store would accept it. */
export function withNextBackupHeadroom<T>(config: Config, cluster: string, work: () => T): T {
  return withRule(new ClusterRule(config, cluster, { isBackup: true }), work);
}

export async function withBackupHeadroom<T>(config: Config, cluster: string, sizes: ClusterSizes, work: () => Promise<T>): Promise<T> {
  // A full or read-only state directory must not stop the backup.
  await replaceSmallFile(sizesPathOf(config, cluster), `${sizes.databaseBytes} ${sizes.spoolBytes}\n`, { synced: false }).catch(
    () => undefined,
  );
  return withRule(new ClusterRule(config, cluster, { isBackup: true, sizes }), work);
}

function withRule<T>(rule: ClusterRule, work: () => T): T {
  return withHeadroomRule((disk, use, bytes) => rule.find(disk, use, bytes), work);
}

interface Writer {
  readonly isBackup: boolean;
  /** By default, the saved sizes. */
  readonly sizes?: ClusterSizes;
}

class ClusterRule {
  readonly #config: Config;
  readonly #cluster: string;
  readonly #writer: Writer;
  /** The most that was free on each disk. A backup that has made room starts from there. */
  readonly #startFreeBytes = new Map<number, number>();
  readonly #usersByDevice = new Map<number, DiskUsers>();
  #sizes: Promise<ClusterSizes | undefined> | undefined;
  #expiresMs = -Infinity;

  constructor(config: Config, cluster: string, writer: Writer) {
    this.#config = config;
    this.#cluster = cluster;
    this.#writer = writer;
  }

  async find(disk: MeasuredDisk, use: DiskUse, bytes: number): Promise<Headroom | undefined> {
    this.#forgetOldFacts();
    this.#startFreeBytes.set(disk.device, Math.max(disk.freeBytes, this.#startFreeBytes.get(disk.device) ?? 0));
    const sizes = this.#writer.sizes ?? (await (this.#sizes ??= readSizes(this.#config, this.#cluster)));
    const spoolBytes = use === 'work' ? 0 : (sizes?.spoolBytes ?? 0);
    // The spool of a backup may borrow the room for a defragmentation, which does not run at the same time.
    const isBackupSpool = use === 'work' && this.#writer.isBackup;
    const headroom = await this.#findForOthers(disk, use, bytes + spoolBytes, isBackupSpool ? 0 : sizes?.databaseBytes);
    if (headroom === undefined || spoolBytes === 0) return headroom;
    return { bytes: headroom.bytes + spoolBytes, purpose: `${headroom.purpose}, and to spool backups for the other stores` };
  }

  async #findForOthers(disk: MeasuredDisk, use: DiskUse, bytes: number, databaseBytes: number | undefined): Promise<Headroom | undefined> {
    const configured = this.#config.diskHeadroom;
    if (configured === 0) return undefined;
    if (configured !== undefined) return { bytes: configured, purpose: 'as diskHeadroom demands' };

    // Most disks are far from any limit, which saves the search through all processes.
    const largestHeadroom = MAX_SHARE * disk.capacityBytes + (databaseBytes ?? LARGE_DATABASE_BYTES);
    if (disk.freeBytes - bytes >= largestHeadroom) return undefined;

    const { findDiskUsers } = await import('./disk-users.ts');
    const users = this.#usersByDevice.get(disk.device) ?? (await findDiskUsers(disk, this.#config));
    this.#usersByDevice.set(disk.device, users);
    const sized = { ...users, etcd: users.etcd && { databaseBytes: databaseBytes ?? users.etcd.databaseBytes } };
    if (!this.#writer.isBackup) return headroomOf(disk, sized);
    return backupHeadroomOf(disk, sized, use, this.#startFreeBytes.get(disk.device) ?? disk.freeBytes);
  }

  #forgetOldFacts(): void {
    if (performance.now() < this.#expiresMs) return;
    this.#expiresMs = performance.now() + FACTS_TTL_MS;
    this.#sizes = undefined;
    this.#usersByDevice.clear();
  }
}

async function readSizes(config: Config, cluster: string): Promise<ClusterSizes | undefined> {
  const text = await readSmallFile(sizesPathOf(config, cluster)).catch(() => '');
  const match = /^(\d+) (\d+)\n$/.exec(text);
  return match === null ? undefined : { databaseBytes: Number(match[1]), spoolBytes: Number(match[2]) };
}

function sizesPathOf({ stateDir }: Config, cluster: string): string {
  return join(stateDir, 'sizes', cluster);
}
