/** Computes heartbeat-interval and election-timeout. All members need the same values. Pure. */
import type { Setting } from '../rolling/rolling.ts';

export interface Timings {
  readonly heartbeatMs: number;
  readonly electionMs: number;
}

/** The defaults from server/embed/config.go, which are the same in 3.4 to 3.7. */
export const DEFAULT_RAFT_TIMINGS: Timings = { heartbeatMs: 100, electionMs: 1_000 };

/** maxElectionMs in the same file. etcd does not start with a higher value. */
const MAX_ELECTION_TIMEOUT_MS = 50_000;
const ELECTION_HEARTBEATS = 10;
/** Finer values would only suggest false precision. */
const STEP_MS = 50;

/** @param roundTripSeconds the slowest round trip between two members */
export function timingsFor(roundTripSeconds: number): Timings {
  const rounded = Math.ceil((roundTripSeconds * 1000) / STEP_MS) * STEP_MS;
  const heartbeatMs = Math.min(MAX_ELECTION_TIMEOUT_MS / ELECTION_HEARTBEATS, Math.max(DEFAULT_RAFT_TIMINGS.heartbeatMs, rounded));
  return { heartbeatMs, electionMs: heartbeatMs * ELECTION_HEARTBEATS };
}

/**
 * During a change, the longest heartbeat interval must stay well below the shortest election timeout of any member.
 * etcd itself rejects a timeout of fewer than five heartbeats.
 */
export function roundsTo(wanted: Timings, current: Timings): readonly (readonly Setting[])[] {
  const heartbeat = wanted.heartbeatMs === current.heartbeatMs ? [] : [{ flag: 'heartbeat-interval', value: String(wanted.heartbeatMs) }];
  const election = wanted.electionMs === current.electionMs ? [] : [{ flag: 'election-timeout', value: String(wanted.electionMs) }];
  const rounds = wanted.electionMs >= current.electionMs ? [election, heartbeat] : [heartbeat, election];
  return rounds.filter((round) => round.length > 0);
}

export function timingsText({ heartbeatMs, electionMs }: Timings): string {
  return `heartbeat-interval ${heartbeatMs} and election-timeout ${electionMs}`;
}
