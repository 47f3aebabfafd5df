/** Applies the link rule to a member's data. */
import { join } from 'node:path';
import { isRoot, refuseUntrustedLinks } from '../util/links.ts';
import type { DataPaths } from './data-dir.ts';
import { findMemberDirectory } from './member-directory.ts';
import { listNames } from './set-aside.ts';

/**
 * Checks the directories and each file of the database and the WAL, before root reads or moves them.
 * @throws WardenError `refused`
 */
export async function refuseUntrustedDataLinks({ dataDir, walDir }: DataPaths): Promise<void> {
  if (!isRoot()) return;
  const member = findMemberDirectory(dataDir);
  for (const directory of [join(member, 'snap'), walDir ?? join(member, 'wal')]) {
    await refuseUntrustedLinks(directory);
    const names = (await listNames(directory)).filter((name) => name.endsWith('db') || name.endsWith('.wal'));
    await refuseUntrustedLinks(...names.map((name) => join(directory, name)));
  }
}
