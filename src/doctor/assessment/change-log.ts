/** Assesses the change log: whether it reaches the stores, and whether it has gaps. */
import type { RecoveryWindowJson } from '../../changes/recovery-window.ts';
import { formatDurationShort } from '../../util/units.ts';
import type { Finding } from '../types.ts';
import { count } from '../../util/plural.ts';
import type { RecordingFacts } from './facts.ts';

/** The lag that is tolerated on top of `changes.every`. */
const LAG_TOLERANCE_MS = 5 * 60_000;

export function evaluateLag(recording: RecordingFacts | undefined, nowMs: number): Finding[] {
  if (recording === undefined) return [];
  const { everyMs, sinceMs, report } = recording;
  if (report?.refusal !== undefined) return [{ code: 'changes-behind', measured: `recording has failed: ${report.refusal}` }];
  const storedMs = report?.storedMs ?? sinceMs;
  // After a start, the recorder gets the same amount of time to catch up.
  if (nowMs - Math.max(storedMs, sinceMs) <= 2 * everyMs + LAG_TOLERANCE_MS) return [];
  const lag = `changes of the last ${formatDurationShort(nowMs - storedMs)} have not reached any store`;
  const why = report?.problem ?? (report?.need === undefined ? undefined : 'they are waiting for a full backup');
  return [{ code: 'changes-behind', measured: why === undefined ? lag : `${lag}: ${why}` }];
}

export function evaluateGaps(window: RecoveryWindowJson | undefined, keepMs: number | undefined, nowMs: number): Finding[] {
  if (window === undefined || keepMs === undefined) return [];
  // A restore of the cluster also leaves a gap, but the operator knows about that one.
  const gaps = window.gaps.filter(({ before, reason }) => reason !== 'other-history' && Date.parse(before.time) >= nowMs - keepMs);
  const last = gaps.at(-1);
  if (last === undefined) return [];
  const more = gaps.length > 1 ? `, or in ${count(gaps.length - 1, 'earlier gap')}` : '';
  return [
    { code: 'changes-gap', measured: `point-in-time recovery is not possible between ${last.after.time} and ${last.before.time}${more}` },
  ];
}
