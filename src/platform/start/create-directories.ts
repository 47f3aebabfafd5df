/** Creates the deleted directories of a member that starts empty. systemd may need them, and the unit's user may be unable to create them. */
import { mkdir } from 'node:fs/promises';
import { dirname } from 'node:path';
import { changeOwner } from '../../data-dir/files.ts';
import { refuseUntrustedLinks } from '../../util/links.ts';
import type { Directories } from '../instances/types.ts';
import { readUnitFacts } from './unit.ts';

/** @param unit the full name, such as `etcd.service` */
export async function createDirectories(unit: string, { dataDir, walDir }: Directories, signal: AbortSignal): Promise<void> {
  const { account } = (await readUnitFacts(unit, signal)) ?? {};
  for (const path of walDir === undefined ? [dataDir] : [dataDir, dirname(walDir)]) {
    await refuseUntrustedLinks(path);
    const first = await mkdir(path, { recursive: true, mode: 0o700 });
    if (first !== undefined && account !== undefined) await changeOwner(first, account, undefined);
  }
}
