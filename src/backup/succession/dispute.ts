/**
 * Decides which of two clusters is the real one if no recovery relates them. Neither a quorum nor a majority of the
 * endpoints shows that: hosts that lost their data form a new cluster that has both. Pure.
 */
import { chosenClusterIds } from '../../catalog/generations/chosen-clusters.ts';
import type { Dispute, Party } from './verdict.ts';

/**
 * @param acceptedIds the clusters that the stores have accepted, oldest first
 * @returns undefined if the selected cluster is the real one
 */
export function disputeOf(found: Omit<Dispute, 'evidence'>, acceptedIds: readonly string[]): Dispute | undefined {
  const { selected, rival, rivalVoters } = found;
  const hasLostHosts = rivalVoters.some(({ state }) => state === 'taken');
  const lastAccepted = acceptedIds.findLast((id) => id === selected.clusterId || id === rival.clusterId);
  if (!hasLostHosts && lastAccepted !== rival.clusterId) return undefined;

  // A manual restore leaves no record, and may go back to a lower revision on purpose.
  const mayBeEmptied = hasLostHosts && !selected.isRestored;
  if (lastAccepted === rival.clusterId) return { ...found, evidence: mayBeEmptied ? 'stores' : undefined };

  const seemsEmptied = mayBeEmptied && isBehind(selected, rival);
  if (lastAccepted === undefined) return { ...found, evidence: seemsEmptied ? 'revision' : undefined };

  const isChosen = chosenClusterIds(acceptedIds).includes(selected.clusterId);
  return seemsEmptied && !isChosen ? { ...found, evidence: undefined } : undefined;
}

function isBehind(party: Party, other: Party): boolean {
  if (party.revision === undefined || other.revision === undefined) return false;
  return BigInt(party.revision) < BigInt(other.revision);
}
