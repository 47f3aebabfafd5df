import { periodOf, readingsOf, requireSameData } from '../../catalog/find.ts';
import { ERRORS, usageError } from '../../errors.ts';
import { buildReport } from '../../runs/report.ts';
import { parsePeriod, readingsOfPeriod } from '../../util/units.ts';
import type { CommandResult, Invocation } from '../command.ts';
import { withBackups } from '../selection.ts';
import { type REPORT_FLAGS, VERDICT_LABELS } from './flags.ts';
import { headlineOf, reportText } from './text.ts';

const DEFAULT_PERIOD = '90d';
const STATES = { met: 'ok', 'not-met': 'bad', unknown: 'unknown' } as const;
const STRICT_EXIT_CODES = { met: 0, 'not-met': ERRORS.sick.exit, unknown: ERRORS.failed.exit };

export function report(invocation: Invocation<typeof REPORT_FLAGS>): Promise<CommandResult> {
  const { options, context } = invocation;
  const nowMs = context.now().getTime();
  const untilMs = options.until === undefined ? undefined : parseTime('--until', options.until, nowMs, nowMs);
  const sinceMs = parseTime('--since', options.since ?? DEFAULT_PERIOD, untilMs ?? nowMs, nowMs);
  if (untilMs !== undefined && sinceMs >= untilMs)
    throw usageError(
      `--since ${options.since ?? DEFAULT_PERIOD} is not before --until ${options.until}`,
      'a date means the start of that day',
    );
  return withBackups(invocation, async ({ stores, cluster }) => {
    const built = await buildReport(stores, cluster, { sinceMs, untilMs, isSinceDefault: options.since === undefined }, context);
    const summary = { state: STATES[built.verdict], line: headlineOf(built), details: reportText(built) };
    return {
      exitCode: options.strict === true ? STRICT_EXIT_CODES[built.verdict] : 0,
      json: built,
      text: [`${cluster}: ${VERDICT_LABELS[summary.state]}: ${summary.line}`, '', summary.details],
      summary,
    };
  });
}

/**
 * @param endMs the time from which a period counts back
 * @throws WardenError `usage`, `time-zone-missing`
 */
function parseTime(flag: string, text: string, endMs: number, nowMs: number): number {
  const readings = readingsOfPeriod(text);
  if (readings !== undefined)
    throw usageError(`${flag} ${text} could mean minutes or months`, `write ${readings.minutes} or ${readings.months}`);
  const agoMs = parsePeriod(text);
  const timeMs = agoMs === undefined ? periodOf(text)?.fromMs : endMs - agoMs;
  if (timeMs === undefined)
    throw usageError(`${flag} must be a period such as 90d or 1y, or a time such as 2026-01-01, not ${JSON.stringify(text)}`);
  // A date is a day of UTC, as in the record.
  const zoned = text.includes(':') ? readingsOf(text, new Date(nowMs)) : undefined;
  if (zoned !== undefined) requireSameData(text, { utc: `${flag} ${zoned.utc}`, local: `${flag} ${zoned.local}` });
  if (timeMs > nowMs)
    throw usageError(`${flag} ${text} is in the future`, 'times are in UTC unless they end with an offset such as +01:00');
  return Math.max(0, timeMs);
}
