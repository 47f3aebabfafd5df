/** Adapts the steps to an etcd in a Docker container, and to a restore that runs in a container itself. This module is pure. */
import { isGeneric } from '../../platform/instances/match.ts';
import { quote } from '../../util/quote.ts';
import { command } from './step.ts';
import type { MemberSettings, PlanInput } from './types.ts';
import type { DetectedPlatform } from '../../platform/platform.ts';

export function isContainerUnknown({ platform, unit }: PlanInput): boolean {
  return platform === 'docker' && unit === undefined;
}

/**
 * A container sees neither etcd's listeners nor its paths, so flags that it derived could lock the clients out.
 * etcd needs no new ones if it is the only member, or if all members keep their peer URLs.
 */
export function keepsUnseenSettings({ isFromContainer, platform, cluster, oldMembers = [] }: PlanInput): boolean {
  if (isFromContainer !== true || !['plain', 'docker'].includes(platform)) return false;
  const oldUrls = oldMembers.flatMap(({ peerUrls }) => peerUrls);
  return cluster.members.length === 1 || cluster.members.every(({ peerUrls }) => peerUrls.every((url) => oldUrls.includes(url)));
}

/** @returns what to do if the container to start is unknown */
export function containerStartOf(input: PlanInput): string | undefined {
  if (keepsUnseenSettings(input)) return 'it must use the restored data directory, and needs no other change';
  return isContainerUnknown(input) ? 'start its container, whose name is unknown' : undefined;
}

/** Returns the endpoints at which this container reaches the only member, whatever that member advertises. */
export function endpointsFromContainer({ isFromContainer, cluster, endpoints = [] }: PlanInput): readonly string[] | undefined {
  const isKnown = isFromContainer === true && cluster.members.length === 1 && endpoints.length === 1 && !endpoints.some(isGeneric);
  return isKnown ? endpoints : undefined;
}

/** Returns one shell word with the endpoints of the restored members. A host cannot resolve the service names that containers advertise. */
export function shellEndpointsOf(input: PlanInput, members: readonly MemberSettings[]): string {
  const ofContainers = members.map(({ name }) => input.targets.find(({ member }) => member === name)?.container?.shellEndpoint);
  if (ofContainers.some((word) => word !== undefined))
    return members.map(({ clientUrls }, index) => ofContainers[index] ?? quote(clientUrls.join(','))).join(',');
  return command((endpointsFromContainer(input) ?? members.flatMap(({ clientUrls }) => clientUrls)).join(','));
}

export function unreachableContainerNotes({ targets }: PlanInput): string[] {
  const isUnreachable = targets.some(({ container }) => container !== undefined && container.shellEndpoint === undefined);
  return isUnreachable
    ? ["it is unknown how this host reaches the container: run the check in etcd's network, as in docs/tutorials/compose.md"]
    : [];
}

/** Returns the shell words that lead a command to one container of the cluster, if possible to one that runs now. */
export function containerEndpointFlags({ local = [] }: DetectedPlatform): string[] {
  const member = local.find(({ isRunning }) => isRunning === true) ?? local[0];
  const endpoint = member?.container?.shellEndpoint;
  return endpoint === undefined ? [] : ['--endpoints', endpoint];
}
