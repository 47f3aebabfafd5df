/** Applies the link rule to a member's data. */
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { isRoot, refuseUntrustedLinks } from '../util/links.ts';
import { findMemberDirectory } from './member-directory.ts';

/**
 * Checks the directories and each file of the database and the WAL, before root reads or moves them.
 * @throws WardenError `refused`
 */
export async function refuseUntrustedDataLinks({
  dataDir,
  walDir,
}: {
  readonly dataDir: string;
  readonly walDir: string | undefined;
}): Promise<void> {
  if (!isRoot()) return;
  const member = findMemberDirectory(dataDir);
  for (const directory of [join(member, 'snap'), walDir ?? join(member, 'wal')]) {
    await refuseUntrustedLinks(directory);
    const names = (await readdir(directory).catch(() => [])).filter((name) => name.endsWith('db') || name.endsWith('.wal'));
    await refuseUntrustedLinks(...names.map((name) => join(directory, name)));
  }
}
