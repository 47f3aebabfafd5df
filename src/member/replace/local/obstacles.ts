/** Checks, before a member is removed, whether this command can stop its process and move its data. */
import { type DataPlace, whyNotMove } from '../../../local-data/data-dir.ts';
import type { Manager } from './manager.ts';

/** @returns the reasons why it cannot; empty if there are none */
export async function obstaclesTo({ dataDir, walDir }: DataPlace, manager: Manager, signal: AbortSignal): Promise<string[]> {
  const found = await Promise.all([manager.obstacle(signal), whyNotMove(dataDir), walDir === undefined ? undefined : whyNotMove(walDir)]);
  return found.flatMap((obstacle) => obstacle ?? []);
}
