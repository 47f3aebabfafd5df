/** Finds the clusters that have taken the place of the old one, or are about to. Another would be a second writable cluster. */
import { type Succession, successionsAround, supersededBy } from '../../format/succession.ts';
import { hostOf } from '../../restore-plan/shell.ts';
import { command } from '../../util/quote.ts';
import { isNamedIn, othersOf } from './members.ts';
import { Refusal } from './refusal.ts';
import type { Observation } from './types.ts';

export interface Rival {
  readonly clusterId: string;
  /**
   * `successor`: a record names it. `claim`: it is about to start, or did. `unidentified`: it runs at the address of an
   * old member, and its records cannot be read. `predecessor`: the recovery that replaced it was undone or overruled.
   */
  readonly kind: 'successor' | 'claim' | 'unidentified' | 'predecessor';
  readonly host: string;
  readonly time: string | undefined;
  /** It responds, so no operator can declare it lost. */
  readonly isLive: boolean;
}

/** @param successor the cluster that this host builds, which is no rival of itself */
export function rivalsOf(observed: Observation, successor?: string): Rival[] {
  const { clusters, claims, running } = observed;
  const own = [...clusters.flatMap(({ clusterId }) => clusterId ?? []), ...(successor === undefined ? [] : [successor])];
  // A successor may accept writes while it is contested.
  const records = observed.successions.map(({ contested: _contested, ...record }): Succession => record);
  const standing = records.filter(({ withdrawn }) => withdrawn !== true);
  const family = new Set([...own, ...own.flatMap((id) => idsIn(successionsAround(standing, id)))]);
  // A recovery that was undone says nothing about a rival that it had declared lost.
  const recorded = new Set([...idsIn(standing), ...records.map((each) => each.successor)]);
  const heads = new Set([...family].map((id) => supersededBy(records, id) ?? id));
  const liveAt = (id: string): string | undefined => running.find(({ clusterId }) => clusterId === id)?.endpoint;
  // A cluster that was declared lost has no listed members, so nothing else would notice its return.
  const returned = clusters.flatMap(({ clusterId = '', members }) => (members.length === 0 && liveAt(clusterId) ? [clusterId] : []));

  const byRecord = [...[...heads].filter((id) => !own.includes(id)), ...returned].map((clusterId): Rival => {
    const record = records.findLast((each) => each.successor === clusterId);
    const endpoint = liveAt(clusterId) ?? claims.find((each) => each.successor === clusterId)?.clientUrl;
    const isPredecessor = records.some((each) => each.predecessor === clusterId && (record === undefined || own.includes(each.successor)));
    return {
      clusterId,
      kind: isPredecessor ? 'predecessor' : 'successor',
      host: endpoint === undefined ? (record?.host ?? 'HOST') : hostOf(endpoint),
      time: record?.time,
      isLive: liveAt(clusterId) !== undefined,
    };
  });
  const byClaim = claims
    .filter((claim) => claim.successor !== successor && claim.predecessors.some((id) => family.has(id)))
    .filter((claim) => claim.isLive || (!recorded.has(claim.successor) && !own.includes(claim.successor)))
    .map(({ successor: clusterId, clientUrl, time, isLive }): Rival => {
      return { clusterId, kind: 'claim', host: hostOf(clientUrl), time, isLive: isLive || liveAt(clusterId) !== undefined };
    });
  const addresses = othersOf(clusters).flatMap(({ clientUrls }) => clientUrls);
  const byAddress = running
    .filter(({ clusterId, endpoint, isIdentified }) => !isIdentified && !own.includes(clusterId) && addresses.includes(endpoint))
    .map(({ clusterId, endpoint }): Rival => ({ clusterId, kind: 'unidentified', host: hostOf(endpoint), time: undefined, isLive: false }));
  const all = [...byRecord, ...byClaim.toSorted((a, b) => Number(b.isLive) - Number(a.isLive)), ...byAddress];
  return all.filter((rival) => all.find(({ clusterId }) => clusterId === rival.clusterId) === rival);
}

function idsIn(records: readonly Succession[]): string[] {
  return records.flatMap(({ predecessor, successor }) => [predecessor, successor]);
}

/**
 * Only its cluster ID overrules a rival. An operator learns that ID from the refusal, so two operators who declare each
 * other's hosts lost do not both go on.
 */
export function isDeclaredLost({ clusterId, isLive }: Rival, lost: readonly string[]): boolean {
  return !isLive && isNamedIn(lost, clusterId);
}

/** @param mayHaveServed clients may have written to a cluster that this host has built */
export function rivalRefusal({ clusterId, kind, host, time, isLive }: Rival, mayHaveServed = false): Refusal {
  const when = time === undefined ? '' : ` at ${time}`;
  const join = `\`${command('etcd-warden', 'recover', '--join', host)}\``;
  const ifLost = isLive ? '' : `. If cluster ${clusterId} is off and stays off, add --lost ${clusterId}`;
  if (kind === 'predecessor')
    return new Refusal(
      'rival',
      `the recovery that made the cluster of this host was taken back, and cluster ${clusterId} has superseded it again`,
      `run \`etcd-warden recover --undo\`. If this host has nothing to undo, use \`etcd-warden member replace\`${ifLost}`,
    );
  if (kind === 'unidentified')
    return new Refusal(
      'rival',
      `cluster ${clusterId} runs on ${host}, and may have superseded this one: its records cannot be read from here`,
      `if it was recovered there, run ${join}. If it is unrelated, add --lost ${clusterId}`,
    );
  const found =
    kind === 'claim'
      ? `the recovery on ${host} has claimed this cluster${when}, and its cluster ${clusterId} may accept writes`
      : `cluster ${clusterId} has superseded this one: it was recovered on ${host}${when}`;
  const giveWay = mayHaveServed
    ? `clients may have written to both, and \`etcd-warden doctor\` shows that. To give up the one on this host, run \`etcd-warden recover --undo\`, then ${join}`
    : `run ${join}`;
  const finish = kind === 'claim' && !isLive ? `. If that recovery was interrupted, continue or undo it on ${host} first` : '';
  return new Refusal('rival', found, `${giveWay}${finish}${ifLost}`);
}
