/** Reports that the newest backup is stored, but falls short of its configuration. Pure. */
import type { Shortfall } from '../../backup/shortcomings.ts';
import { timeOfId } from '../../format/ids.ts';
import type { Finding } from '../types.ts';
import type { BackupFacts } from './facts.ts';

const UNTRUSTED = 'it has no signature from a key in signing.trusted, so restores ignore it';

/** Any newer backup without a shortfall ends the finding, from any host. */
export function evaluateShortfall({ newest, lastShortfall, inventory }: BackupFacts, nowMs: number): Finding[] {
  // The listing leaves out a backup without a trusted signature. One that is dated in the future would hide all others.
  const untrusted = inventory?.unsigned?.findLast((id) => (timeOfId(id) ?? Infinity) <= nowMs);
  // The daemon's own result comes first, because it also has what failed after the manifest was written.
  const candidates: (Shortfall | undefined)[] = [
    lastShortfall,
    newest && { id: newest.id, reasons: newest.shortfalls?.map(({ message }) => message) ?? [] },
    untrusted === undefined ? undefined : { id: untrusted, reasons: [UNTRUSTED] },
  ];
  const known = candidates.filter((each) => each !== undefined);
  const last = known.find(({ id }) => known.every((other) => other.id <= id));
  if (last === undefined || last.reasons.length === 0) return [];
  return [
    { code: 'backup-failed', isShortfall: true, measured: `backup ${last.id} is stored, but falls short: ${last.reasons.join('; ')}` },
  ];
}
