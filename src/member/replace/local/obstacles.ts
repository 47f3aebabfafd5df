/** Checks, before a member is removed, whether this command can stop its process and move its data. */
import { type DataPaths, findMoveObstacle } from '../../../data-dir/data-dir.ts';
import { findStayingNames, type NeededPath } from '../../../data-dir/other-files.ts';
import type { EtcdService } from '../../../platform/service/types.ts';

/** @returns the reasons why it cannot; empty if there are none */
export async function findObstacles(
  { dataDir, walDir }: DataPaths,
  manager: EtcdService,
  signal: AbortSignal,
  needed: readonly NeededPath[] = [],
): Promise<string[]> {
  const found = await Promise.all([
    manager.findObstacle(signal),
    findMoveObstacle(dataDir, (await findStayingNames(dataDir, needed)).length > 0),
    walDir === undefined ? undefined : findMoveObstacle(walDir),
  ]);
  return found.flatMap((obstacle) => obstacle ?? []);
}
