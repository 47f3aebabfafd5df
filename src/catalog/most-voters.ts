/**
 * Judges backups that were taken while members had different data. One with the data of most voters is good.
 * Earlier versions marked such backups as suspect, in the manifest or in a later check. These objects stay as
 * they are: the same rule counts when they are read.
 */
import { hasLoadBalancerWarning, parseLegacyDisagreement } from '../format/released-texts.ts';
import type { Manifest, Proof } from '../format/types.ts';

export interface Difference {
  /** For people who restore the backup. */
  readonly remark: string;
  /** Members with other data than most voters. */
  readonly wrong: NonNullable<NonNullable<Manifest['disagreement']>['wrong']>;
}

export function differenceRemark(others: readonly string[], holders: readonly string[]): string {
  return `${others.join(', ')} had other data; this backup has the data of most members (${holders.join(', ')})`;
}

export function memberLabel({ id, name }: NonNullable<Manifest['member']>): string {
  return name || id;
}

/** The members that the backups of each lineage name. Earlier versions did not record the number of voters. */
export function namedMembers(manifests: readonly Manifest[]): ReadonlyMap<string, ReadonlySet<string>> {
  const lineages = Map.groupBy(manifests, ({ lineage }) => lineage);
  return new Map(Array.from(lineages, ([lineage, own]) => [lineage, new Set(own.flatMap((one) => [...holdersOf(one), ...othersOf(one)]))]));
}

/**
 * @param suspect from the manifest, or from a later check
 * @param proof of the same backup, which may be a later one too
 * @param voters those that backups name
 */
export function judgeDifference(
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
  return { suspect: undefined, difference: { remark: differenceRemark(others, holders), wrong } };
}

/** The file is the source's own data, unless a load balancer chose the source. */
function holdersOf({ member, proof, warnings }: Manifest, later: Proof | undefined = proof): string[] {
  const isBalanced = hasLoadBalancerWarning({ warnings });
  return [...new Set([...(member === undefined || isBalanced ? [] : [memberLabel(member)]), ...(later?.members ?? [])])];
}

/** A check has only the text. */
function othersOf({ disagreement }: Manifest, suspect = ''): readonly string[] {
  return disagreement?.members ?? parseLegacyDisagreement(suspect) ?? [];
}
