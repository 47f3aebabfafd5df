/** Decides from the records which of the running clusters counts. Pure. */
import { type Succession, withChoice } from '../../format/succession.ts';
import { graphOf, isUndone } from '../../format/succession-graph.ts';
import type { SuccessionState } from './types.ts';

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
