const MONTH_IN_HALF_A_YEAR = ((new Date().getUTCMonth() + 6) % 12) + 1;

/** A schedule that is neither due nor just missed, whatever today's date is. */
export const DISTANT_SCHEDULE = `0 0 1 ${MONTH_IN_HALF_A_YEAR} *`;
