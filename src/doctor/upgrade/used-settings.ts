/** Reads the settings of the members that run on this host. */
import type { ListedMember } from '../../etcd/types.ts';
import { listEtcdProcesses } from '../../platform/etcd-processes.ts';
import { type UsedSettings, valueOf } from '../../platform/settings.ts';

/** @returns the settings by member ID, without members on other hosts */
export async function readUsedSettings(
  members: readonly Pick<ListedMember, 'id' | 'name' | 'clientUrls'>[],
  root?: string,
): Promise<ReadonlyMap<bigint, UsedSettings>> {
  const found = new Map<bigint, UsedSettings>();
  for await (const process of listEtcdProcesses(root)) {
    const member = members.find((one) => belongsTo(process, one));
    if (member !== undefined) found.set(member.id, process);
  }
  return found;
}

/** A different cluster on this host can have members with the same name, but not with the same address. */
function belongsTo(settings: UsedSettings, { name, clientUrls }: Pick<ListedMember, 'name' | 'clientUrls'>): boolean {
  if ((valueOf(settings, 'name') ?? 'default') !== name) return false;
  const advertised = (valueOf(settings, 'advertise-client-urls') ?? 'http://localhost:2379').split(',');
  return advertised.some((url) => clientUrls.includes(url.trim()));
}
