/** Chooses the members of the restored cluster: from the options, or for a plan from the current cluster, or else from the backup. */
import type { ListedVoter, MemberAddresses } from '../../etcd/cluster/address-probes.ts';
import { areLocal } from '../../etcd/cluster/peer-urls.ts';
import {
  DEFAULT_NAME,
  membersFromBackup,
  previousInitialCluster,
  refuseEmptyInitialCluster,
  requireNamedMembers,
  type ResolvedMembers,
  resolveMembers,
} from '../build/targets.ts';
import { currentMembersOf, replacementOf } from '../membership/decide.ts';
import { findOldClusters } from '../membership/find.ts';
import type { OldClusters, Replacement } from '../membership/types.ts';
import type { OpenedSource } from './open-source.ts';
import { isPlan } from './purpose.ts';
import type { RestoreInputs, RestoreOptions } from './types.ts';

export interface ChosenMembers extends ResolvedMembers {
  /** `cluster`: the current members, which differ from those of the backup. */
  readonly origin: 'options' | 'cluster' | 'backup';
  readonly replacement: Replacement;
  /** The old members whose client URLs are known. The first entry of a member counts. */
  readonly known: readonly MemberAddresses[];
}

export async function chooseMembers(
  options: RestoreOptions,
  opened: OpenedSource,
  inputs: RestoreInputs,
  signal: AbortSignal,
): Promise<ChosenMembers> {
  const { purpose, members } = options;
  if (!isPlan(purpose)) requireNamedMembers(members, opened.summary?.members ?? []);
  const isExplicit = !isPlan(purpose) || members.initialCluster !== undefined || members.advertised !== undefined;
  if (isExplicit) refuseEmptyInitialCluster(members, opened.summary?.members ?? []);
  const given = { ...resolveMembers(members), origin: 'options' } as const;
  const old = await findOldClusters({ options, opened, listed: isExplicit ? votersOf(given) : undefined }, inputs, signal);
  const chosen = isExplicit ? given : (defaultMembersOf(options, old) ?? given);
  const replacement = replacementOf(votersOf(chosen), old, isExplicit);
  // A single member is assumed to be on this host, unless this may be the host of an old member that is not restored.
  const mayBeOmittedHost = isPlan(purpose) && replacement.omitted.length > 0 && members.members.length === 0;
  const names = mayBeOmittedHost || replacement.original.length > 0 ? [] : chosen.names;
  return { ...chosen, names, replacement, known: knownMembersOf(replacement, old) };
}

function defaultMembersOf({ members }: RestoreOptions, old: OldClusters): Omit<ChosenMembers, 'replacement' | 'known'> | undefined {
  const fromBackup = membersFromBackup(members, old.source.members);
  const current = previousInitialCluster(currentMembersOf(old) ?? []);
  if (current !== undefined && current !== fromBackup?.initialCluster)
    return { ...resolveMembers({ ...members, initialCluster: current }), origin: 'cluster' };
  return fromBackup && { ...resolveMembers(fromBackup), origin: 'backup' };
}

/** Loopback URLs come after those of the backup: they may be the private port of a recovery. Any etcd may have the default name. */
function knownMembersOf({ members }: Replacement, { source, onDisk }: OldClusters): MemberAddresses[] {
  const stored = onDisk.flatMap((list) => list.members).filter(({ peerUrls }) => !areLocal(peerUrls));
  const current = [...members.filter(({ name }) => name !== DEFAULT_NAME), ...stored].filter(({ clientUrls }) => clientUrls.length > 0);
  return [...current.filter(({ clientUrls }) => !areLocal(clientUrls)), ...source.members, ...current];
}

function votersOf({ initialCluster }: ResolvedMembers): ListedVoter[] {
  return Array.from(initialCluster, ([name, peerUrls]) => ({ name, peerUrls }));
}
