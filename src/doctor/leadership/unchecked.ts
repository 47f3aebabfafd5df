/** Says which findings the metrics cannot rule out. A restart of the daemon or of a member discards the evidence. Pure. */
import type { FindingCode } from '../../telemetry/findings/findings.ts';
import { LEADERSHIP_FINDINGS } from '../../telemetry/findings/leadership.ts';
import { MINUTE_MS } from '../../util/units.ts';
import { MIN_FSYNCS, type SamplePair } from './evaluate.ts';
import { spanBetween, spanSinceStart } from './span.ts';

/** Stalls and elections come in bursts, which a few seconds can miss. */
const MIN_OBSERVED_MS = MINUTE_MS;
const ALL_CODES = Object.keys(LEADERSHIP_FINDINGS) as FindingCode[];

/** @param observedMs the time since the first doctor run of this process */
export function uncheckedByMetrics(pairs: readonly SamplePair[], observedMs: number): readonly FindingCode[] {
  const hasRestarted = pairs.some(({ before, after }) => spanBetween(before, after).restarted);
  if (pairs.length === 0 || hasRestarted || observedMs < MIN_OBSERVED_MS) return ALL_CODES;
  const hasFewFsyncs = pairs.some(({ after }) => spanSinceStart(after).fsync.count < MIN_FSYNCS);
  return hasFewFsyncs ? ['slow-disk'] : [];
}
