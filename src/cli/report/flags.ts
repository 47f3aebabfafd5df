export const REPORT_FLAGS = [['--since <time>', 'start of the period, such as 30d, 1y or 2026-01-01 (UTC) (default: 90d)']] as const;
