/** Checks, before a member is removed, whether this command can stop its process and move its data. */
import { type DataPaths, findMoveObstacle } from '../../../local-data/data-dir.ts';
import type { ServiceManager } from './service-manager.ts';

/** @returns the reasons why it cannot; empty if there are none */
export async function findObstacles({ dataDir, walDir }: DataPaths, manager: ServiceManager, signal: AbortSignal): Promise<string[]> {
  const found = await Promise.all([
    manager.findObstacle(signal),
    findMoveObstacle(dataDir),
    walDir === undefined ? undefined : findMoveObstacle(walDir),
  ]);
  return found.flatMap((obstacle) => obstacle ?? []);
}
