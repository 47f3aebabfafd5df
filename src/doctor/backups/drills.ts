import { formatDurationShort } from '../../util/units.ts';
import { failedDrill, overdueMs } from '../../verify/drill-summary.ts';
import type { Finding } from '../types.ts';
import type { DrillFacts } from './facts.ts';

/** A failed drill counts even without a schedule, but only a schedule can make drills overdue. */
export function evaluateDrills({ enabled, maxAgeMs, stores }: DrillFacts, nowMs: number): Finding[] {
  return stores.flatMap((entry): Finding[] => {
    const { store, last, sound: lastSuccess } = entry;
    const failed = failedDrill(entry);
    if (failed !== undefined) {
      const measured = `a restore from ${store} would not reproduce the data of ${failed.id ?? 'its newest backup'}: ${failed.reason ?? 'no reason was recorded'}`;
      return [{ code: 'drill-failed', subject: store, measured }];
    }
    const ageMs = enabled ? overdueMs(entry, maxAgeMs, nowMs) : undefined;
    if (ageMs === undefined) return [];
    const age = lastSuccess === undefined ? 'no drill has succeeded yet' : `the last successful drill is ${formatDurationShort(ageMs)} old`;
    const why = last?.outcome === 'inconclusive' ? `; the last drill could not run: ${last.reason ?? 'no reason was recorded'}` : '';
    return [
      { code: 'drill-overdue', subject: store, measured: `store ${store}: ${age}, the limit is ${formatDurationShort(maxAgeMs)}${why}` },
    ];
  });
}
