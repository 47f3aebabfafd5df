/**
 * Evaluates backups that were taken while members had different data. A backup with the data of a majority of the
 * voters is good. Earlier versions marked such backups as suspect, in the manifest or in a later check. Those objects
 * are not rewritten: the same rule is applied when they are read.
 */
import { divergedWarningOf, hasLoadBalancerWarning, parseLegacyDisagreement } from '../format/stored-texts.ts';
import type { Manifest, Proof } from '../format/types.ts';

export interface Difference {
  /** A note for the operator who restores the backup. The name `remark` is part of the JSON output. */
  readonly remark: string;
  /** The members whose data differs from the majority's. */
  readonly wrong: NonNullable<NonNullable<Manifest['disagreement']>['wrong']>;
}

export function differenceNote(others: readonly string[], holders: readonly string[]): string {
  return `${others.join(', ')} had different data; this backup has the data of the majority (${holders.join(', ')})`;
}

export function memberLabel({ id, name }: NonNullable<Manifest['member']>): string {
  return name || id;
}

/** Returns the members named by the backups of each generation. Older manifests do not record the number of voters. */
export function namedMembers(manifests: readonly Manifest[]): ReadonlyMap<string, ReadonlySet<string>> {
  const named = new Map<string, Set<string>>();
  for (const manifest of manifests) {
    const names = named.get(manifest.lineage) ?? new Set();
    for (const name of holdersOf(manifest)) names.add(name);
    for (const name of othersOf(manifest)) names.add(name);
    named.set(manifest.lineage, names);
  }
  return named;
}

/**
 * @param suspect the reason from the manifest, or from a later check
 * @param proof the proof of the same backup, which may also come from a later check
 * @param voters the number of members that the backups name
 */
export function evaluateDifference(
  manifest: Manifest,
  { suspect, proof }: { readonly suspect: string | undefined; readonly proof: Proof | undefined },
  voters: number,
): { readonly suspect: string | undefined; readonly difference?: Difference } {
  const { disagreement } = manifest;
  if (suspect === undefined ? disagreement?.wrong === undefined : parseLegacyDisagreement(suspect) === undefined) return { suspect };
  const holders = holdersOf(manifest, proof);
  const others = othersOf(manifest, suspect);
  if (suspect !== undefined && holders.length * 2 <= Math.max(voters, holders.length + others.length)) return { suspect };
  const wrong = disagreement?.wrong ?? others.map((name) => ({ name }));
  return { suspect: undefined, difference: { remark: divergedWarningOf(manifest) ?? differenceNote(others, holders), wrong } };
}

/**
 * Members that disagree are queried by every proof, so the newest comparison is up to date. Every backup compares their
 * revisions, even without a proof.
 * @param backups the backups of one generation, oldest first
 */
export function currentDisagreement(
  backups: readonly { readonly manifest: Manifest; readonly difference?: Difference | undefined }[],
): Manifest['disagreement'] {
  const last = backups.findLast(({ manifest }) => manifest.proof !== undefined || manifest.disagreement !== undefined);
  if (last?.manifest.disagreement === undefined) return undefined;
  if (divergedWarningOf(last.manifest) !== undefined && last !== backups.at(-1)) return undefined;
  const wrong = last.difference?.wrong;
  return { ...last.manifest.disagreement, ...(wrong && { wrong }) };
}

/** Returns the members that have the snapshot's data. These include the source member, unless a load balancer chose the source. */
function holdersOf({ member, proof, warnings }: Manifest, later: Proof | undefined = proof): string[] {
  const isBalanced = hasLoadBalancerWarning({ warnings });
  return [...new Set([...(member === undefined || isBalanced ? [] : [memberLabel(member)]), ...(later?.members ?? [])])];
}

/** Returns the members with different data. A check records them only in the text of its reason. */
function othersOf({ disagreement }: Manifest, suspect = ''): readonly string[] {
  return disagreement?.members ?? parseLegacyDisagreement(suspect) ?? [];
}
