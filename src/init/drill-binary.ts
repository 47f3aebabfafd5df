/** Lets the service's drills start the etcd binary of this host. */
import { findInServicePath, isScript, type UnitBinary } from '../platform/instances/units.ts';
import { isSameFile } from '../platform/instances/files.ts';
import type { Draft } from './draft.ts';

/**
 * Names the unit's binary, unless the service finds it on its PATH. The drop-in then gives access to it.
 * @returns warnings
 */
export async function addDrillBinary(draft: Draft, binary: UnitBinary | undefined): Promise<string[]> {
  const option = draft.option('drill.etcd');
  if (binary === undefined || draft.decides('drill.etcd') || (await isScript(binary.path))) return [];
  const onPath = await findInServicePath('etcd');
  if (onPath !== undefined && (await isSameFile('/', onPath, binary.path))) return [];
  if (!binary.isTrusted)
    return [`drills will not start ${binary.path}, because another user may change it: make root its only writer, or set drill.etcd`];
  draft.set(option, binary.path, "the binary of etcd's unit");
  return [];
}
