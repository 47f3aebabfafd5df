/**
 * Texts and names that are stored, and parsed when they are read. They are part of the stored formats
 * (docs/reference/formats.md), so do not reword any string in this file. No other module may depend on the wording of a stored
 * text. Pure.
 */
import type { Manifest } from './types.ts';

const BACKUP_PURPOSE = 'backup of ';

/** The `purpose` of the cluster lock during a backup. `status` recognizes a backup by it. */
export function backupLockPurpose(cluster: string): string {
  return `${BACKUP_PURPOSE}${cluster}`;
}

export function isBackupLockPurpose(purpose: string): boolean {
  return purpose.startsWith(BACKUP_PURPOSE);
}

const LOAD_BALANCER = 'is a load balancer';

/**
 * The start of the `second-rate-member` warning for a snapshot taken through a load balancer. Nothing else in
 * a manifest shows that another member may have sent the snapshot.
 */
export function loadBalancerWarningPrefix(endpoint: string): string {
  return `${endpoint} ${LOAD_BALANCER}`;
}

export function hasLoadBalancerWarning({ warnings }: Pick<Manifest, 'warnings'>): boolean {
  return warnings.some(({ code, message }) => code === 'second-rate-member' && message.includes(LOAD_BALANCER));
}

/** The code of the warning in a backup whose `disagreement` comes from the revisions of the members, not from hashes. */
export const DIVERGED_WARNING = 'members-diverged';

export function divergedWarningOf({ warnings }: Pick<Manifest, 'warnings'>): string | undefined {
  return warnings.find(({ code }) => code === DIVERGED_WARNING)?.message;
}

/** Only read, never written. It is followed by `m1 has other data than m2 at revisions 5 and 7; this file agrees with m2`. */
const DISAGREEMENT = 'members disagree, so one of them is corrupt: ';

/**
 * Parses the reason of an older manifest or check that calls a backup suspect, although it may have the majority's data.
 * @returns the members with different data; undefined for any other reason
 */
export function parseLegacyDisagreement(suspect: string): readonly string[] | undefined {
  if (!suspect.startsWith(DISAGREEMENT)) return undefined;
  return [...suspect.slice(DISAGREEMENT.length).matchAll(/(?:^|; )(.+?) has other data than /g)].map(([, name = '']) => name);
}

// Stored objects call the ID of a generation `lineage`. These functions convert between that name and `generationId`.

interface OfGeneration {
  readonly generationId: string | undefined;
}

export type WithStoredNames<T extends OfGeneration> = Omit<T, 'generationId'> & { readonly lineage: T['generationId'] };

export function toStoredNames<T extends OfGeneration>({ generationId, ...rest }: T): WithStoredNames<T> {
  return { lineage: generationId, ...rest };
}

export function fromStoredNames<T extends { readonly lineage: string }>({
  lineage,
  ...rest
}: T): Omit<T, 'lineage'> & { readonly generationId: string } {
  return { generationId: lineage, ...rest };
}
