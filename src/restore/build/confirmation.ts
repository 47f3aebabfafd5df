import type { RestoreSource } from './types.ts';

/**
 * Whether a member other than the one that sent the backup had the same data. If so, a CORRUPT alarm, which applies to
 * a single member, does not make the backup suspect.
 */
export function isConfirmed({ backup, proof }: Pick<RestoreSource, 'backup' | 'proof'>): boolean {
  return proof?.members.some((name) => name !== backup?.manifest.member?.name) === true;
}
