/** Reads what this host's etcd, and the systemd unit that will start it, need from the restored directories. */
import { dirname } from 'node:path';
import { isWithin } from '../../util/mounts.ts';
import { findDataOwner, type Owner } from '../../data-dir/files.ts';
import { isRoot } from '../../util/links.ts';
import type { DetectedPlatform } from '../../platform/platform.ts';
import { isDeniedToUser } from '../../platform/start/tools.ts';
import { readUnitFacts } from '../../platform/start/unit.ts';
import type { BuildTarget } from '../build/types.ts';

interface UnitNeeds {
  /** Undefined if the unit runs as root. */
  readonly user: Owner | undefined;
  /** Why the unit could not use a directory, even as its owner. */
  readonly notes: readonly string[];
}

/** Without a unit, the data that etcd has now shows its user. Returns undefined for root. */
export async function findUserOfData({ dataDir }: DetectedPlatform): Promise<Owner | undefined> {
  const owner = dataDir === undefined ? undefined : await findDataOwner(dataDir);
  return owner?.uid === 0 ? undefined : owner;
}

export async function readUnitNeeds(
  { platform, unit = 'etcd' }: DetectedPlatform,
  targets: readonly BuildTarget[],
  signal: AbortSignal,
): Promise<UnitNeeds | undefined> {
  if (platform !== 'systemd' || !isRoot()) return undefined;
  const facts = await readUnitFacts(`${unit}.service`, signal);
  if (facts === undefined) return undefined;
  const { name, account, writablePaths = ['/'] } = facts;
  const notes: string[] = [];
  for (const path of targets.flatMap(({ dataDir, walDir }) => (walDir === undefined ? [dataDir] : [dataDir, walDir]))) {
    if (await isDeniedToUser(account, '-x', dirname(path), signal))
      notes.push(`${name} cannot start on ${path}, because its user may not enter ${dirname(path)}: choose another directory`);
    if (!writablePaths.some((writable) => isWithin(path, writable)))
      notes.push(`${name} has ProtectSystem=strict: before it starts on ${path}, add that directory to its ReadWritePaths=`);
  }
  return { user: account, notes };
}
