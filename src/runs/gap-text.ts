/** Says why a gap had no backup, for `report` and the status page. */
import { count } from '../util/words.ts';
import type { Gap } from './gaps.ts';

export const GAP_CAUSES: Readonly<Record<string, string>> = {
  overrun: 'an earlier backup was still running',
  paused: 'the daemon stood by, or its schedule was off',
  stopped: 'the daemon was stopped',
  suspect: 'a suspect backup does not count',
  unaccepted: 'a backup of a cluster that nobody has accepted does not count',
  shortfall: 'a backup with a shortfall does not count',
};

export function gapCauseText({ causes, failedRuns, missedSlots }: Gap): string {
  const codes = causes.filter((cause) => !Object.hasOwn(GAP_CAUSES, cause));
  const explained = causes.filter((cause) => !codes.includes(cause)).map((cause) => GAP_CAUSES[cause]);
  return [
    failedRuns > 0 && `${count(failedRuns, 'failed run')} (${codes.join(', ')})`,
    missedSlots > 0 && `${count(missedSlots, 'slot')} without a run`,
    ...explained,
    causes.length === 0 && (missedSlots > 0 ? 'cause unknown' : 'no run is recorded'),
  ]
    .filter(Boolean)
    .join('; ');
}
