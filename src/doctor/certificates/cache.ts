/**
 * The daemon caches valid certificates for some hours. etcd logs a warning for each connection without a client
 * certificate ("rejected connection on peer endpoint"), and four per hour on each port would flood its log.
 */
import type { CheckContext } from '../types.ts';
import type { PortCertificates } from './gather.ts';
import type { ObservedCertificate } from './types.ts';

const CACHE_TTL_MS = 6 * 60 * 60_000;

type CacheContext = Pick<CheckContext, 'by' | 'state' | 'view'>;

/** Returns undefined if the ports must be checked: in a manual run, after the cache has expired, and while any member has an error. */
export function cachedCertificates({ by, state, view }: CacheContext, nowMs: number): PortCertificates | undefined {
  if (by === 'operator' || view.members.some(({ error }) => error !== undefined)) return undefined;
  const cached = Object(state.learned.certificates?.value) as {
    readonly atMs?: unknown;
    readonly members?: unknown;
    readonly seen?: unknown;
    readonly autoTls?: unknown;
  };
  const recent = typeof cached.atMs === 'number' && cached.atMs <= nowMs && nowMs - cached.atMs < CACHE_TTL_MS;
  if (!recent || cached.members !== idsOf(view)) return undefined;
  const { seen, autoTls } = cached;
  if (!Array.isArray(seen) || !seen.every(isObservedCertificate) || !Array.isArray(autoTls)) return undefined;
  return { seen, gaps: [], autoTls: autoTls.filter((kind) => kind === 'server' || kind === 'peer') };
}

/** Only a complete result is cached. */
export function cacheCertificates({ by, state, view }: CacheContext, { seen, gaps, autoTls }: PortCertificates, nowMs: number): void {
  if (by === 'operator') return;
  if (gaps.length > 0) delete state.learned.certificates;
  else state.learned.certificates = { backup: '', value: { atMs: nowMs, members: idsOf(view), seen, autoTls } };
}

/** A new member has new certificates. */
function idsOf({ members }: CheckContext['view']): string {
  return members
    .map(({ id }) => String(id))
    .toSorted()
    .join(' ');
}

function isObservedCertificate(value: unknown): value is ObservedCertificate {
  const { kind, place, subject, issuer, fingerprint, fromMs, untilMs } = Object(value) as Partial<
    Record<keyof ObservedCertificate, unknown>
  >;
  return (
    ['server', 'peer', 'ca', 'client'].includes(String(kind)) &&
    [place, subject, issuer, fingerprint].every((text) => typeof text === 'string') &&
    [fromMs, untilMs].every(Number.isFinite)
  );
}
