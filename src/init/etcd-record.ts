/** Plans and writes the record of the local etcd, and the drop-ins through which the service measures its disks. */
import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import { WardenError } from '../errors.ts';
import { listInstances } from '../platform/instances/list.ts';
import { captureInstances, readRecord, RECORD_FILE, type RecordedEtcd, renderRecord } from '../platform/record/record.ts';
import { mountOf, readMounts } from '../util/mounts.ts';
import { withTimeout } from '../util/timeouts.ts';
import { orAbort } from '../util/waiting.ts';
import { readUsedPath } from './directories.ts';
import { DISKS_UNIT, diskUnitsOf } from './units.ts';
import { createFile, exists, type NewFile, readState } from './files.ts';
import { APPLY_DROP_INS, dropInPathsOf, UNIT_DIRECTORY } from './installed-service.ts';
import { isHiddenFromService } from '../platform/sandbox.ts';

const DISK_DROP_INS = dropInPathsOf('etcd-disks.conf');
const READ_TIMEOUT_MS = 30_000;

export interface RecordPlan {
  readonly running: readonly RecordedEtcd[];
  /** Empty if no etcd runs on this host. */
  readonly files: readonly NewFile[];
}

export interface RecordUpdate {
  readonly files: readonly { readonly path: string; readonly existed: boolean }[];
  /** The command that applies changed drop-ins. The service reads the record itself without a restart. */
  readonly start: string | undefined;
}

/** Covers every etcd of this host, because a full disk also stops the members of other clusters. */
export function planRecord(signal: AbortSignal): Promise<RecordPlan> {
  const timedOut = (): Error =>
    new WardenError('disk-failed', `cannot read the settings and directories of etcd within ${READ_TIMEOUT_MS / 1000} s`, {
      hint: 'check the kernel log for a disk that hangs',
    });
  return withTimeout(READ_TIMEOUT_MS, signal, (inner) => orAbort(readPlan(inner), inner), timedOut);
}

/** @throws WardenError `unreachable` if no etcd runs on this host; `disk-failed` */
export async function updateRecord(dryRun: boolean, signal: AbortSignal): Promise<RecordUpdate> {
  const plan = await planRecord(signal);
  if (plan.running.length === 0)
    throw new WardenError('unreachable', 'found no running etcd on this host whose settings can be read, so nothing was recorded', {
      hint: 'start etcd, and run this command as root on its host',
    });
  const files: RecordUpdate['files'][number][] = [];
  for (const file of plan.files) {
    const existed = (await readState(file)) === 'same';
    if (!existed && !dryRun) await createFile(file);
    files.push({ path: file.path, existed });
  }
  const changesUnits = files.some(({ path, existed }) => path !== RECORD_FILE && !existed);
  return { files, start: changesUnits ? APPLY_DROP_INS : undefined };
}

async function readPlan(signal: AbortSignal): Promise<RecordPlan> {
  const instances = await listInstances(signal);
  const running = await captureInstances(instances);
  if (running.length === 0) return { running, files: [] };
  // An instance that is only stopped keeps its entry.
  const isStopped = ({ label }: RecordedEtcd): boolean => instances.some((each) => each.label === label && each.running === undefined);
  const entries = [...running, ...(await readRecord()).filter(isStopped)];
  const files: NewFile[] = [{ path: RECORD_FILE, content: await renderRecord(entries), replaces: true }];
  const hidden = await listHiddenDisks(entries);
  const { service, dropIn } = diskUnitsOf(hidden);
  const units = [{ path: join(UNIT_DIRECTORY, DISKS_UNIT), content: service }, ...DISK_DROP_INS.map((path) => ({ path, content: dropIn }))];
  for (const unit of units) {
    if (hidden.length > 0 || (await exists(unit.path))) files.push({ ...unit, replaces: true });
  }
  return { running, files };
}

/** Returns one of etcd's directories for each disk whose mount point the service cannot reach. */
async function listHiddenDisks(entries: readonly RecordedEtcd[]): Promise<string[]> {
  const mounts = await readMounts();
  const paths = entries.flatMap(({ directories }) =>
    directories === undefined ? [] : [directories.realDatabaseDir, directories.realWalDir],
  );
  const byMountPoint = new Map<string, string>();
  for (const path of paths) {
    const mountPoint = mountOf(path, mounts)?.path ?? '/';
    const { closedParent } = await readUsedPath(mountPoint, false);
    const isHidden = closedParent !== undefined || isHiddenFromService(mountPoint);
    if (isHidden && !byMountPoint.has(mountPoint) && (await isPrivate(path))) byMountPoint.set(mountPoint, path);
  }
  return [...byMountPoint.values()];
}

/** etcd creates its directories with mode 0700. If only a parent protects the data, a bind mount would expose it. */
async function isPrivate(directory: string): Promise<boolean> {
  const stats = await stat(directory).catch(() => undefined);
  return stats !== undefined && (stats.mode & 0o007) === 0;
}
