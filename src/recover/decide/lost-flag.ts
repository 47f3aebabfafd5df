/** Parses `--lost`, with which the operator declares that members or whole clusters are off. */
import { refused, usageError } from '../../errors.ts';
import { hostOf } from '../../util/net/host.ts';
import { closest } from '../../util/suggestions.ts';
import type { OldCluster, OldMember } from './types.ts';
import { isRunning } from './members.ts';

/** Whether `--lost` names this cluster ID or host. */
export function isNamedIn(lost: readonly string[], word: string): boolean {
  return lost.flatMap(wordsOf).some((each) => each.toLowerCase() === word.toLowerCase());
}

export function isDeclared(member: OldMember, lost: readonly string[]): boolean {
  return lost.includes(member.name) || spellingsOf(member).some((word) => isNamedIn(lost, word));
}

export function wordsOf(text: string): string[] {
  return text.split(/[\s,;，、]+/).filter(Boolean);
}

function spellingsOf({ name, id, peerUrls }: OldMember): string[] {
  return [name, id, ...peerUrls.map(hostOf)].map((each) => each.toLowerCase());
}

/**
 * Accepts names in any letter case, member IDs and hosts, separated by commas, semicolons or spaces. The ID of one of
 * the clusters names no member.
 * @param skipsRunning leaves out the members that are running, instead of refusing
 * @throws WardenError `usage` for an unknown name, `refused` for a member that is running
 */
export function resolveLost(given: readonly string[], clusters: readonly OldCluster[], skipsRunning = false): OldMember[] {
  const members = clusters.flatMap((cluster) => cluster.members);
  const words = given.flatMap((text) => (members.some(({ name }) => name === text) ? text : wordsOf(text)));
  return words.flatMap((word) => {
    if (clusters.some(({ clusterId }) => clusterId === word.toLowerCase())) return [];
    const exact = members.filter(({ name }) => name === word);
    const meant = exact.length > 0 ? exact : members.filter((member) => spellingsOf(member).includes(word.toLowerCase()));
    const names = [...new Set(members.map(({ name }) => name))];
    if (meant.length === 0) {
      const near = closest(word, names);
      throw usageError(
        `the cluster has no member ${JSON.stringify(word)}`,
        near === undefined ? `its members are ${names.join(', ')}` : `did you mean ${near}?`,
      );
    }
    const others = meant.filter(({ state }) => state !== 'self');
    if (others.length === 0) throw usageError(`${word} is the member of this host`, 'name only the members on other hosts that are off');
    if (skipsRunning) return others.filter((other) => !isRunning(other));
    const running = others.find(isRunning);
    if (running !== undefined)
      throw refused(`${running.name} is declared lost, but it is running`, 'leave it out: `recover` prints the command that stops it');
    return others;
  });
}
