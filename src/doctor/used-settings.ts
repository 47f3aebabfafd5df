/** Reads the settings of the members that run on this host. */
import { hex } from '../etcd/ids.ts';
import type { ListedMember } from '../etcd/types.ts';
import { matchInstances } from '../platform/instances/match.ts';
import { observeInstances } from '../platform/record/observe.ts';
import type { UsedSettings } from '../platform/settings.ts';

/** @returns the settings by member ID, without members on other hosts */
export async function readUsedSettings(
  { clusterId, members }: { readonly clusterId: bigint; readonly members: readonly Omit<ListedMember, 'learner'>[] },
  signal: AbortSignal,
  root?: string,
): Promise<ReadonlyMap<bigint, UsedSettings>> {
  const wanted = { clusterIds: [hex(clusterId)], members, endpoints: members.flatMap(({ clientUrls }) => clientUrls) };
  const matches = await matchInstances(await observeInstances(signal, root), wanted, signal, root);
  return new Map(
    members.flatMap(({ id, name }) => {
      const [match, rival] = matches.filter(({ member, isForeign }) => member === name && !isForeign);
      return match === undefined || rival !== undefined ? [] : [[id, match.instance.effective]];
    }),
  );
}
