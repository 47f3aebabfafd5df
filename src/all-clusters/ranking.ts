/** Decides which of several clusters is the worst. */

/**
 * Exit codes, the worst first. An interruption leaves the result incomplete. Then come proven damage, work that was not
 * done, and work that was partly done.
 */
export const EXIT_CODES_WORST_FIRST: readonly number[] = [130, 13, 15, 1, 14, 12, 2, 11, 10, 3, 0];

const STATES_WORST_FIRST = ['bad', 'warn', 'unknown', 'ok'] as const;

/** A cluster can need attention although its command succeeds. */
export type ClusterState = (typeof STATES_WORST_FIRST)[number];

interface Ranked {
  readonly exitCode: number;
  readonly state: ClusterState;
}

export function worstExitCode(codes: readonly number[]): number {
  return codes.toSorted((a, b) => rankOf(a) - rankOf(b))[0] ?? 0;
}

/** Equal clusters keep the order of the configuration. */
export function worstFirst<Row extends Ranked>(rows: readonly Row[]): Row[] {
  const stateRankOf = ({ state }: Ranked): number => STATES_WORST_FIRST.indexOf(state);
  return rows.toSorted((a, b) => rankOf(a.exitCode) - rankOf(b.exitCode) || stateRankOf(a) - stateRankOf(b));
}

/** Any other code ranks as a failure. */
function rankOf(exitCode: number): number {
  return EXIT_CODES_WORST_FIRST.indexOf(EXIT_CODES_WORST_FIRST.includes(exitCode) ? exitCode : 1);
}
