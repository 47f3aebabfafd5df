/** The first steps against leader changes, with the commands and the timings for this cluster. */
import { labelOf } from '../../etcd/cluster/cluster-view.ts';
import { successorIn } from '../../etcd/cluster/voters.ts';
import { hex } from '../../etcd/ids.ts';
import type { Member } from '../../etcd/types.ts';
import type { Step } from '../../step.ts';
import { command } from '../../util/quote.ts';
import { described, loop } from '../../util/script.ts';
import { etcdctlCommand, locationOf } from '../rolling/command-builders.ts';
import { planRollout } from '../rolling/rolling.ts';
import type { CheckContext } from '../types.ts';
import type { InstabilityCause } from './cause.ts';
import { DEFAULT_RAFT_TIMINGS, roundsTo, type Timings } from './timings.ts';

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
