/**
 * The daemon caches valid certificates for some hours. etcd logs a warning for each connection without a client
 * certificate ("rejected connection on peer endpoint"), and four per hour on each port would flood its log.
 */
import type { Scene } from '../types.ts';
import type { Gathered } from './gather.ts';
import type { SeenCertificate } from './types.ts';

const KEPT_MS = 6 * 60 * 60_000;

type Remembering = Pick<Scene, 'by' | 'memory' | 'view'>;

/** Returns undefined if the ports must be checked: in a manual run, after the cache has expired, and while any member has an error. */
export function recallCertificates({ by, memory, view }: Remembering, nowMs: number): readonly SeenCertificate[] | undefined {
  if (by === 'hand' || view.members.some(({ error }) => error !== undefined)) return undefined;
  const kept = Object(memory.learned.certificates?.value) as {
    readonly atMs?: unknown;
    readonly members?: unknown;
    readonly seen?: unknown;
  };
  const recent = typeof kept.atMs === 'number' && kept.atMs <= nowMs && nowMs - kept.atMs < KEPT_MS;
  return recent && kept.members === idsOf(view) && Array.isArray(kept.seen) && kept.seen.every(isSeen) ? kept.seen : undefined;
}

/** Only a complete result is cached. */
export function rememberCertificates({ by, memory, view }: Remembering, { seen, gaps }: Gathered, nowMs: number): void {
  if (by === 'hand') return;
  if (gaps.length > 0) delete memory.learned.certificates;
  else memory.learned.certificates = { backup: '', value: { atMs: nowMs, members: idsOf(view), seen } };
}

/** A new member has new certificates. */
function idsOf({ members }: Scene['view']): string {
  return members
    .map(({ id }) => String(id))
    .toSorted()
    .join(' ');
}

function isSeen(value: unknown): value is SeenCertificate {
  const { kind, place, subject, issuer, fingerprint, fromMs, untilMs } = Object(value) as Partial<Record<keyof SeenCertificate, unknown>>;
  return (
    ['server', 'peer', 'ca', 'client'].includes(String(kind)) &&
    [place, subject, issuer, fingerprint].every((text) => typeof text === 'string') &&
    [fromMs, untilMs].every(Number.isFinite)
  );
}
