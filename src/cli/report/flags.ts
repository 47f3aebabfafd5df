export const REPORT_FLAGS = [
  ['--since <time>', 'start of the period, such as 2026-01-01 (UTC), or 30d or 1y before its end (default: 90d, or the first run)'],
  ['--until <time>', 'end of the period, such as 2026-04-01 for its first second, or 7d ago (default: now)'],
  ['--strict', 'exit with 15 if the verdict is not met, and with 1 if it is unknown'],
] as const;

export const VERDICT_LABELS = { ok: 'met', bad: 'not met', warn: 'unknown', unknown: 'unknown' } as const;
