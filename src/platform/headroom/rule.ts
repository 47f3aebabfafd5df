/** Applies the headroom of this host's disks to the work for one cluster. */
import { statePath } from '../../config/state-directory.ts';
import type { Config } from '../../config/types.ts';
import { type DiskUse, type Headroom, type MeasuredDisk, withHeadroomRule } from '../../disk/free-space.ts';
import { readSmallFile, replaceSmallFile } from '../../disk/small-file.ts';
import {
  backupHeadroomOf,
  type DiskUsers,
  headroomOf,
  largestOf,
  lastThresholdOf,
  MAX_SHARE,
  runningEtcdHeadroomOf,
  UNCHECKED_BYTES,
  withSpool,
} from './size.ts';

export interface ClusterSizes {
  /** The part of the database that is in use, which a defragmentation copies. */
  readonly databaseBytes: number;
  /** What a directory store leaves free beyond the headroom, so that a backup for the other stores can still be spooled. */
  readonly spoolBytes: number;
}

export interface PlannedBackup {
  /** The size of its spool. 0 if no earlier backup shows how well the data compresses. */
  readonly expectedBytes: number;
  /** The backup that ends a recovery ignores the kubelet, because the recovered cluster has no other. */
  readonly endsRecovery?: boolean | undefined;
}

/** The recorder runs for hours, while the database grows and members start. */
const FACTS_TTL_MS = 60_000;
/** The largest database that etcd recommends. */
const LARGE_DATABASE_BYTES = 8 * 2 ** 30;

/** Uses the sizes that the last backup on this host has saved. */
export function withHeadroom<T>(config: Config, cluster: string, work: () => T): T {
  return withRule(new ClusterRule(config, cluster, {}), work);
}

/**
 * Applies the headroom to the scratch files and spools of a whole command, so that no command can forget it.
 * @param cluster undefined if the command works on a file
 */
export function withScratchHeadroom<T>(config: Config, cluster: string | undefined, work: () => T): T {
  const rule = new ClusterRule(config, cluster, {});
  return withHeadroomRule(async (disk, use, bytes) => (use === 'work' ? rule.find(disk, use, bytes) : undefined), work);
}

/** A restore may take the headroom. Its scratch files only must not stop an etcd that still runs on their disk. */
export function withRestoreHeadroom<T>({ diskHeadroom = Infinity }: Config, work: () => T): T {
  const devicesWithoutEtcd = new Set<number>();
  return withHeadroomRule(async (disk, use, bytes) => {
    const headroom = runningEtcdHeadroomOf(disk, diskHeadroom);
    const isThreatened = use === 'work' && headroom.bytes > 0 && disk.freeBytes - bytes < headroom.bytes;
    if (!isThreatened || devicesWithoutEtcd.has(disk.device)) return undefined;
    const { hasRunningEtcd } = await import('./disk-users.ts');
    if (await hasRunningEtcd(disk)) return headroom;
    devicesWithoutEtcd.add(disk.device);
    return undefined;
  }, work);
}

/** Applies the rule of a backup with the saved sizes: to import one, or to test whether a store would accept one. */
export function withNextBackupHeadroom<T>(config: Config, cluster: string, backup: PlannedBackup, work: () => T): T {
  return withRule(new ClusterRule(config, cluster, { backup }), work);
}

export async function withBackupHeadroom<T>(
  config: Config,
  cluster: string,
  { databaseBytes, spoolBytes, ...backup }: ClusterSizes & PlannedBackup,
  work: () => Promise<T>,
): Promise<T> {
  // A full or read-only state directory must not stop the backup.
  await replaceSmallFile(sizesPathOf(config, cluster), `${databaseBytes} ${spoolBytes}\n`, { synced: false }).catch(() => undefined);
  return withRule(new ClusterRule(config, cluster, { backup, sizes: { databaseBytes, spoolBytes } }), work);
}

function withRule<T>(rule: ClusterRule, work: () => T): T {
  return withHeadroomRule((disk, use, bytes) => rule.find(disk, use, bytes), work);
}

interface Writer {
  /** Undefined for copies, drills and the change log. */
  readonly backup?: PlannedBackup;
  /** By default, the saved sizes. */
  readonly sizes?: ClusterSizes;
}

class ClusterRule {
  readonly #config: Config;
  readonly #cluster: string | undefined;
  readonly #writer: Writer;
  /** The most that was free on each disk. A backup that has made room starts from there. */
  readonly #startFreeBytes = new Map<number, number>();
  readonly #usersByDevice = new Map<number, DiskUsers>();
  #sizes: Promise<ClusterSizes | undefined> | undefined;
  #expiresMs = -Infinity;

  constructor(config: Config, cluster: string | undefined, writer: Writer) {
    this.#config = config;
    this.#cluster = cluster;
    this.#writer = writer;
  }

  async find(disk: MeasuredDisk, use: DiskUse, bytes: number): Promise<Headroom | undefined> {
    this.#forgetOldFacts();
    const { backup } = this.#writer;
    const startFreeBytes = Math.max(disk.freeBytes, this.#startFreeBytes.get(disk.device) ?? 0);
    this.#startFreeBytes.set(disk.device, startFreeBytes);
    const sizes = this.#writer.sizes ?? (await (this.#sizes ??= readSizes(this.#config, this.#cluster)));
    const isTemporary = use === 'work';
    const spoolBytes = isTemporary ? 0 : (sizes?.spoolBytes ?? 0);

    const configured = this.#config.diskHeadroom;
    if (configured === 0) return undefined;
    if (configured !== undefined) return withSpool({ bytes: configured, purpose: 'as diskHeadroom demands' }, spoolBytes);

    // The spool of a backup may borrow the room for a defragmentation, which does not run at the same time.
    const databaseBytes = isTemporary && backup !== undefined ? 0 : sizes?.databaseBytes;
    // Even the only store leaves a spool above the last threshold: another command may back up to a bucket.
    const lastSpoolBytes = isTemporary ? 0 : Math.max(spoolBytes, backup?.expectedBytes ?? 0);

    // Most disks are far from any limit, which saves the search through all processes.
    const largestHeadroom = MAX_SHARE * disk.capacityBytes + (databaseBytes ?? LARGE_DATABASE_BYTES) + lastSpoolBytes + UNCHECKED_BYTES;
    if (disk.freeBytes - bytes >= largestHeadroom) return undefined;

    const found = await this.#findUsers(disk);
    const etcd = found.etcd && { databaseBytes: databaseBytes ?? found.etcd.databaseBytes };
    const kubelet = backup?.endsRecovery === true ? undefined : found.kubelet;
    if (backup === undefined) return withSpool(headroomOf(disk, { etcd, kubelet }), spoolBytes);
    const headroom = withSpool(backupHeadroomOf(disk, { etcd, kubelet }, use, startFreeBytes), spoolBytes);
    return largestOf(headroom, withSpool(kubelet && lastThresholdOf(disk, kubelet, use, startFreeBytes), lastSpoolBytes));
  }

  async #findUsers(disk: MeasuredDisk): Promise<DiskUsers> {
    const known = this.#usersByDevice.get(disk.device);
    if (known !== undefined) return known;
    const { findDiskUsers } = await import('./disk-users.ts');
    const users = await findDiskUsers(disk, this.#config);
    this.#usersByDevice.set(disk.device, users);
    return users;
  }

  #forgetOldFacts(): void {
    if (performance.now() < this.#expiresMs) return;
    this.#expiresMs = performance.now() + FACTS_TTL_MS;
    this.#sizes = undefined;
    this.#usersByDevice.clear();
  }
}

async function readSizes(config: Config, cluster: string | undefined): Promise<ClusterSizes | undefined> {
  if (cluster === undefined) return undefined;
  const text = await readSmallFile(sizesPathOf(config, cluster)).catch(() => '');
  const match = /^(\d+) (\d+)\n$/.exec(text);
  return match === null ? undefined : { databaseBytes: Number(match[1]), spoolBytes: Number(match[2]) };
}

function sizesPathOf({ stateDir }: Config, cluster: string): string {
  return statePath(stateDir, 'sizes', cluster);
}
