/** Describes backups that were taken while members had different data. A backup with the data of a majority of the voters is good. */
import { divergedWarningOf, hasLoadBalancerWarning } from '../format/stored-texts.ts';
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

/**
 * @param proof the proof of the same backup, which may also come from a later check
 * @param others the members with different data
 */
export function differenceOf(manifest: Manifest, proof: Proof | undefined, others: readonly string[]): Difference {
  const remark = divergedWarningOf(manifest) ?? differenceNote(others, holdersOf(manifest, proof));
  return { remark, wrong: manifest.disagreement?.wrong ?? others.map((name) => ({ name })) };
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
export function holdersOf({ member, warnings }: Manifest, proof: Proof | undefined): string[] {
  const isBalanced = hasLoadBalancerWarning({ warnings });
  return [...new Set([...(member === undefined || isBalanced ? [] : [memberLabel(member)]), ...(proof?.members ?? [])])];
}
