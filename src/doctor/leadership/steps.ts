/** The first steps against leader changes, with the commands and the timings for this cluster. */
import { labelOf } from '../../etcd/cluster/cluster-view.ts';
import { successorIn } from '../../etcd/cluster/voters.ts';
import { hex } from '../../etcd/ids.ts';
import type { Member } from '../../etcd/types.ts';
import type { Step } from '../../step.ts';
import { command } from '../../util/quote.ts';
import { described, loop } from '../../util/script.ts';
import { etcdctlCommand, locationOf } from '../rolling/command-builders.ts';
import { planRollout, type Setting } from '../rolling/rolling.ts';
import type { CheckContext } from '../types.ts';
import type { InstabilityCause } from './cause.ts';

export interface Remedy {
  /** Member IDs in hex. */
  readonly suspects: readonly string[];
  readonly cause: InstabilityCause;
  readonly timings?: Timings | undefined;
  readonly current: Timings | undefined;
  readonly preVote: boolean;
}

/** @throws only when the signal aborts */
export async function planLeadershipSteps(
  checkContext: CheckContext,
  { suspects, cause, timings, current, preVote }: Remedy,
): Promise<readonly Step[]> {
  if (cause === 'network') {
    const [first = [], ...rest] = timings === undefined ? [] : roundsTo(timings, current ?? DEFAULT_RAFT_TIMINGS);
    return planRollout(checkContext, [preVote ? [{ flag: 'pre-vote', value: 'true' }, ...first] : first, ...rest]);
  }
  if (cause !== 'disk' && cause !== 'process') return [];
  const affected = checkContext.view.members.filter(({ id }) => suspects.includes(hex(id)));
  const [only] = affected;
  const transfer =
    only !== undefined && affected.length === 1 && only.id === checkContext.view.leader ? transferLeadershipSteps(only, checkContext) : [];
  return [...transfer, ...affected.map((member) => (cause === 'disk' ? diskStep(member) : processStep(member)))];
}

/** A slow follower does not block writes, because the other members form a majority. */
function transferLeadershipSteps(leader: Member, checkContext: CheckContext): Step[] {
  const successor = successorIn(checkContext.view, leader);
  if (successor === undefined || checkContext.view.voters < 3) return [];
  return [
    {
      title: `transfer leadership to ${labelOf(successor)} for now: a slow follower delays the others less`,
      commands: [etcdctlCommand(checkContext, leader.endpoint, 'move-leader', hex(successor.id))],
    },
  ];
}

function diskStep(member: Member): Step {
  return { title: 'check which processes write to the disk', where: locationOf(member), commands: [command('iotop', '-obt', '-n', '10')] };
}

/** cgroup v1, as on RHEL 8, has a directory per controller: `4:cpu,cpuacct:/etcd` instead of `0::/etcd`. Most have no cpu.stat. */
const THROTTLED = described(
  'Show how often a CPU limit has throttled etcd.',
  loop(String.raw`for group in $(sed -E 's/^[^:]*:([^:]*):/\1/' /proc/$(pidof -s etcd)/cgroup)`, [
    'grep -s nr_throttled /sys/fs/cgroup/$group/cpu.stat || true',
  ]),
);

function processStep(member: Member): Step {
  return {
    title:
      'check what uses the CPU: `st` is time stolen by the hypervisor, `si` and `so` show swapping, and nr_throttled shows throttling by a CPU limit',
    where: locationOf(member),
    commands: ['vmstat 1 10', THROTTLED],
  };
}

// Computes heartbeat-interval and election-timeout. All members need the same values. Pure.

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
