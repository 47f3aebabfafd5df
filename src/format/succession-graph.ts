/**
 * Succession records form a graph: each record links a predecessor to the successor that a recovery has built in its
 * place. The graph states facts: who belongs to a family, who has won, and who may still write. What follows from them
 * is the policy of each caller.
 */
import type { Succession } from './types.ts';

export type LinkState =
  /** The successor has won. */
  | 'in-force'
  /** The predecessor kept its quorum during the recovery. Neither has won until an operator chooses. */
  | 'contested'
  /** An operator has chosen the predecessor. A later choice can reverse that. */
  | 'overruled'
  /** The recovery was undone, so the predecessor has won. This is final. */
  | 'undone';

export interface Link {
  readonly predecessor: string;
  readonly successor: string;
  readonly state: LinkState;
  /** The operator declared the predecessor lost, so its members are unknown. A link in any state can have this mark. */
  readonly isDeclaredLost: boolean;
  readonly record: Succession;
}

/** @param records oldest first. Copies of one record stay separate links, unless the caller has merged them */
export function graphOf(records: readonly Succession[]): SuccessionGraph {
  return new SuccessionGraph(records.map(linkOf));
}

export function linkOf(record: Succession): Link {
  const { predecessor, successor } = record;
  return { predecessor, successor, state: stateOf(record), isDeclaredLost: isLostCluster(record), record };
}

function stateOf({ predecessor, contested, choice, withdrawn }: Succession): LinkState {
  if (withdrawn === true) return 'undone';
  if (choice !== undefined) return choice.clusterId === predecessor ? 'overruled' : 'in-force';
  return contested === true ? 'contested' : 'in-force';
}

/** Records and journals store no other mark for a cluster that was declared lost than its empty member list. */
export function isLostCluster({ members }: { readonly members: readonly unknown[] }): boolean {
  return members.length === 0;
}

export function isUndone({ state }: Link): boolean {
  return state === 'undone';
}

/** Whether the predecessor has won. */
export function isReversed({ state }: Link): boolean {
  return state === 'undone' || state === 'overruled';
}

export class SuccessionGraph {
  /** Oldest first. */
  readonly links: readonly Link[];

  constructor(links: readonly Link[]) {
    this.links = links;
  }

  get records(): Succession[] {
    return this.links.map(({ record }) => record);
  }

  get clusterIds(): ReadonlySet<string> {
    return new Set(this.links.flatMap(endsOf));
  }

  /** Returns the links of the recoveries that have replaced this cluster. */
  linksFrom(clusterId: string): Link[] {
    return this.links.filter(({ predecessor }) => predecessor === clusterId);
  }

  /** Returns the links of the recovery that has built this cluster: one for each cluster that it replaces. */
  linksTo(clusterId: string): Link[] {
    return this.links.filter(({ successor }) => successor === clusterId);
  }

  /** Whether a recovery has built this cluster, even if that was undone. */
  isRecovered(clusterId: string): boolean {
    return this.linksTo(clusterId).length > 0;
  }

  linksIn(state: LinkState): Link[] {
    return this.links.filter((link) => link.state === state);
  }

  withoutUndone(): SuccessionGraph {
    return this.#where((link) => !isUndone(link));
  }

  /** Treats these links as contested, without changing their records. An undo or an operator's choice still decides. */
  withSuspectedContests(recordIds: readonly string[]): SuccessionGraph {
    const suspect = (link: Link): Link => ({ ...link, state: stateOf({ ...link.record, contested: true }) });
    return new SuccessionGraph(this.links.map((link) => (recordIds.includes(link.record.id) ? suspect(link) : link)));
  }

  // Who belongs to a family?

  /**
   * Returns the links that connect this cluster to its predecessors and successors, and theirs. A restored database
   * carries the records of its source, which say nothing about a cluster with another ID.
   */
  familyOf(clusterId: string): SuccessionGraph {
    const ids = this.familyByDistanceFrom(clusterId);
    return this.#where(({ predecessor }) => ids.has(predecessor));
  }

  /** Returns this cluster, and then the others of its family, nearest first. */
  familyByDistanceFrom(clusterId: string): ReadonlySet<string> {
    return walk([clusterId], (id) => this.#linksOf(id).flatMap(endsOf));
  }

  /** Returns the links of the recoveries that have built this cluster and its predecessors. */
  ancestryOf(clusterId: string | undefined): SuccessionGraph {
    const ids = walk(clusterId === undefined ? [] : [clusterId], (id) => this.linksTo(id).map(({ predecessor }) => predecessor));
    return this.#where(({ successor }) => ids.has(successor));
  }

  /** Returns the links of the recoveries that have replaced these clusters and their successors. */
  descentOf(clusterIds: Iterable<string>): SuccessionGraph {
    const ids = walk(clusterIds, (id) => this.linksFrom(id).map(({ successor }) => successor));
    return this.#where(({ predecessor }) => ids.has(predecessor));
  }

  // Who has won?

  /** Returns the cluster that counts in place of this one, after all later recoveries; undefined if this one is not superseded. */
  supersededBy(clusterId: string): string | undefined {
    return this.#followWinners(clusterId, winnerOf);
  }

  isSuperseded(clusterId: string): boolean {
    return this.supersededBy(clusterId) !== undefined;
  }

  // Who may still write?

  /** Like {@link supersededBy}, but follows a contested link too: its successor may accept writes until an operator chooses. */
  heirOf(clusterId: string): string | undefined {
    return this.#followWinners(clusterId, (link) => winnerOf(link) ?? link.successor);
  }

  /** Returns the clusters that may accept writes in place of this one. That is the cluster itself if it has no heir. */
  possibleWritersFor(clusterId: string): string[] {
    const heir = this.heirOf(clusterId);
    const revived = this.#revivedByUndoOf(clusterId);
    if (heir === undefined) return [clusterId, ...revived];
    return this.#runsAgainBeside(heir, clusterId) ? [heir, clusterId, ...revived] : [heir, ...revived];
  }

  /** Example: B supersedes A. A host of A declares B lost, recovers again, and undoes that. A → B is still in force, but A runs again. */
  #runsAgainBeside(heir: string, clusterId: string): boolean {
    const last = this.linksFrom(clusterId).at(-1);
    if (last === undefined || !isUndone(last)) return false;
    return this.linksFrom(heir).some(({ successor }) => successor === last.successor);
  }

  /** The links of an undone recovery can lead to a cluster that it had declared lost, but the undo has started the other one. */
  #revivedByUndoOf(clusterId: string): string[] {
    const undone = this.linksTo(clusterId).filter(isUndone);
    if (!undone.some(({ isDeclaredLost }) => isDeclaredLost)) return [];
    return undone.filter(({ isDeclaredLost }) => !isDeclaredLost).map(({ predecessor }) => this.heirOf(predecessor) ?? predecessor);
  }

  /** From each cluster, goes to the winner of the newest link that it has lost. */
  #followWinners(clusterId: string, winnerOfLink: (link: Link) => string | undefined): string | undefined {
    const nextOf = (id: string): string[] => {
      const winners = this.#linksOf(id).flatMap((link) => winnerOfLink(link) ?? []);
      return winners.filter((winner) => winner !== id).slice(-1);
    };
    const last = [...walk([clusterId], nextOf)].at(-1)!;
    // Damaged records could form a cycle, which has no winner.
    const isCycle = nextOf(last).length > 0;
    return isCycle || last === clusterId ? undefined : last;
  }

  #linksOf(clusterId: string): Link[] {
    return this.links.filter(({ predecessor, successor }) => predecessor === clusterId || successor === clusterId);
  }

  #where(isKept: (link: Link) => boolean): SuccessionGraph {
    return new SuccessionGraph(this.links.filter(isKept));
  }
}

function winnerOf(link: Link): string | undefined {
  if (link.state === 'contested') return undefined;
  return isReversed(link) ? link.predecessor : link.successor;
}

function endsOf({ predecessor, successor }: Link): string[] {
  return [predecessor, successor];
}

/** Returns the start, and every cluster that can be reached from it, breadth first. */
function walk(start: Iterable<string>, nextOf: (clusterId: string) => readonly string[]): ReadonlySet<string> {
  const reached = new Set(start);
  for (const clusterId of reached) for (const next of nextOf(clusterId)) reached.add(next);
  return reached;
}
