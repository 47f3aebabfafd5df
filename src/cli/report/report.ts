import { periodOf } from '../../catalog/time.ts';
import { usageError } from '../../errors.ts';
import { buildReport } from '../../runs/report.ts';
import { parsePeriod, readingsOfPeriod } from '../../util/units.ts';
import type { CommandResult, Invocation } from '../command.ts';
import { withBackups } from '../selection.ts';
import type { REPORT_FLAGS } from './flags.ts';
import { reportText } from './text.ts';

const DEFAULT_PERIOD = '90d';

export function report(invocation: Invocation<typeof REPORT_FLAGS>): Promise<CommandResult> {
  const { options, context } = invocation;
  const sinceMs = parseSince(options.since ?? DEFAULT_PERIOD, context.now().getTime());
  return withBackups(invocation, async ({ stores, cluster }) => {
    const built = await buildReport(stores, cluster, sinceMs, context);
    return { json: built, text: reportText(built) };
  });
}

/** @throws WardenError `usage` */
function parseSince(text: string, nowMs: number): number {
  const readings = readingsOfPeriod(text);
  if (readings !== undefined)
    throw usageError(`--since ${text} could mean minutes or months`, `write ${readings.minutes} or ${readings.months}`);
  const agoMs = parsePeriod(text);
  const sinceMs = agoMs === undefined ? periodOf(text)?.fromMs : nowMs - agoMs;
  if (sinceMs === undefined)
    throw usageError(`--since must be a period such as 90d or 1y, or a time such as 2026-01-01, not ${JSON.stringify(text)}`);
  if (sinceMs > nowMs)
    throw usageError(`--since ${text} is in the future`, 'times are in UTC unless they end with an offset such as +01:00');
  return Math.max(0, sinceMs);
}
