/** Decides from the records which of the running clusters counts. Pure. */
import { type Succession, successionsAround, supersededBy, winnerOf, withChoice } from '../../format/succession.ts';
import type { SuccessionState } from './types.ts';

export type SuccessionVerdict =
  /** `rivals` includes this cluster unless it is superseded by one of them. An operator must choose one. */
  | { readonly kind: 'contested'; readonly rivals: readonly string[] }
  /** `winner` may be this cluster. */
  | { readonly kind: 'settled'; readonly winner: string };

/** Two recoveries of the same cluster that both run are contested too: neither record supersedes the other's successor. */
export function successionVerdictOf({ clusterId, records: recorded, uncertain, sides }: SuccessionState): SuccessionVerdict {
  const records = recorded.map((each): Succession => (uncertain.includes(each.id) ? { ...each, contested: true } : each));
  const undecided = records
    .filter((each) => winnerOf(each) === undefined)
    .flatMap(({ predecessor, successor }) => [predecessor, successor]);
  const winnerFor = (id: string): string => supersededBy(records, id) ?? id;
  const rivals = new Set([...undecided, clusterId, ...sides.map((side) => side.clusterId)].map(winnerFor));
  return rivals.size > 1 ? { kind: 'contested', rivals: [...rivals] } : { kind: 'settled', winner: winnerFor(clusterId) };
}

/** Returns the records with the choices that make this cluster supersede all others. A withdrawal stays final. */
export function withWinner(records: readonly Succession[], winner: string, now: Date, reason?: string): Succession[] {
  const chosen = new Map<string, Succession>();
  const reached = new Set([winner]);
  for (const nearer of reached)
    for (const each of records.filter(({ id, predecessor, successor }) => !chosen.has(id) && [predecessor, successor].includes(nearer))) {
      chosen.set(each.id, each.withdrawn === true || each.choice?.clusterId === nearer ? each : withChoice(each, nearer, now, reason));
      reached.add(each.predecessor).add(each.successor);
    }
  return records.map((each) => chosen.get(each.id) ?? each);
}

/**
 * Returns the clusters whose writes a choice of this one gives up: those that run, and those that have counted so far.
 * @param known.records without that choice
 */
export function overruledBy(
  winner: string,
  known: { readonly records: readonly Succession[]; readonly running: readonly string[] },
): string[] {
  const { records, running } = known;
  const related = new Set(successionsAround(records, winner).flatMap(({ predecessor, successor }) => [predecessor, successor]));
  related.delete(winner);
  return [...related].filter((id) => running.includes(id) || supersededBy(records, id) !== winner);
}
