/** Decides from the records which of the running clusters counts. */
import type { NewestPoint } from '../../changes/newest-point.ts';
import { graphOf, isUndone } from '../../format/succession-graph.ts';
import { type Succession, withChoice } from '../../format/succession.ts';

export type SuccessionVerdict =
  /** `rivals` includes this cluster unless it is superseded by one of them. An operator must choose one. */
  | { readonly kind: 'contested'; readonly rivals: readonly string[] }
  /** `winner` may be this cluster. */
  | { readonly kind: 'settled'; readonly winner: string };

/** Two recoveries of the same cluster that both run are contested too: neither record supersedes the other's successor. */
export function successionVerdictOf({ clusterId, records, uncertain, sides }: SuccessionState): SuccessionVerdict {
  const graph = graphOf(records).withSuspectedContests(uncertain);
  const undecided = graph.linksIn('contested').flatMap(({ predecessor, successor }) => [predecessor, successor]);
  const winnerFor = (id: string): string => graph.supersededBy(id) ?? id;
  const rivals = new Set([...undecided, clusterId, ...sides.map((side) => side.clusterId)].map(winnerFor));
  return rivals.size > 1 ? { kind: 'contested', rivals: [...rivals] } : { kind: 'settled', winner: winnerFor(clusterId) };
}

/**
 * Returns the records with the choices that make this cluster supersede all others: each link goes to the end that is
 * nearer to it. An undo stays final.
 * @param records merged
 */
export function withWinner(records: readonly Succession[], winner: string, now: Date, reason?: string): Succession[] {
  const graph = graphOf(records);
  const nearestFirst = [...graph.familyByDistanceFrom(winner)];
  return graph.links.map((link) => {
    const { predecessor, successor, record } = link;
    const nearer = nearestFirst.find((id) => id === predecessor || id === successor);
    if (nearer === undefined || isUndone(link)) return record;
    return record.choice?.clusterId === nearer ? record : withChoice(record, nearer, now, reason);
  });
}

/**
 * Returns the clusters whose writes a choice of this one gives up: those that run, and those that have counted so far.
 * @param known.records without that choice
 */
export function overruledBy(
  winner: string,
  known: { readonly records: readonly Succession[]; readonly running: readonly string[] },
): string[] {
  const graph = graphOf(known.records);
  const relatives = [...graph.familyOf(winner).clusterIds].filter((id) => id !== winner);
  return relatives.filter((id) => known.running.includes(id) || graph.supersededBy(id) !== winner);
}

/** One cluster of a recovery, as far as its members respond. IDs are in hex. */
export interface Side {
  readonly clusterId: string;
  readonly members: readonly { readonly name: string; readonly endpoint: string }[];
  /** Undefined if no member reports its status. */
  readonly quorum: boolean | undefined;
  readonly revision: bigint | undefined;
}

/** One cluster of a dispute. It is plain JSON. */
export interface Party {
  readonly clusterId: string;
  /** The members that respond. */
  readonly members: Side['members'];
  /** Undefined if no member reports its status. */
  readonly revision: string | undefined;
  /** Its data came from a snapshot, so an operator has created it on purpose. */
  readonly isRestored: boolean;
}

/** `taken`: a member of the selected cluster runs at its address. */
export interface RivalVoter {
  readonly name: string;
  readonly peerUrls: readonly string[];
  readonly state: 'responds' | 'taken' | 'absent';
  /** Its endpoint neither responds nor refuses connections. */
  readonly mayHang: boolean;
}

/** The endpoints have selected one cluster, but a rival may be the real one, and no recovery relates the two. */
export interface Dispute {
  readonly selected: Party;
  readonly rival: Party;
  /** Empty if the rival does not return its member list. */
  readonly rivalVoters: readonly RivalVoter[];
  /** What shows that the rival is the real cluster. Undefined if nothing decides. */
  readonly evidence: 'stores' | 'revision' | undefined;
}

/** What a running cluster, its former peers and the stores know about its recoveries. */
export interface SuccessionState {
  readonly clusterId: string;
  /** The merged records that concern the cluster, oldest first. Empty if it never took part in a recovery. */
  readonly records: readonly Succession[];
  /** The IDs of records whose old cluster has a quorum and may have kept it. They count as contested, but that is not recorded. */
  readonly uncertain: readonly string[];
  /** This cluster, and those of its predecessors and successors that respond. */
  readonly sides: readonly Side[];
  /** The sides whose key in etcd lacks something that the records say. */
  readonly uninformed: readonly string[];
  /** Addresses of other clusters whose key shows that they have nothing to do with this one. */
  readonly unrelated: readonly string[];
  readonly disputes?: readonly Dispute[];
  /** The newest data of each of these clusters in the stores, by cluster ID. Undefined if the stores were not listed. */
  readonly stored?: Readonly<Record<string, NewestPoint>> | undefined;
  /** Set while the cluster has fewer voters than before its restore, and no operator has accepted that. */
  readonly voters?: { readonly now: number; readonly before: number } | undefined;
}
