/** The first steps against leader changes, with commands for this cluster. */
import { hex } from '../../etcd/ids.ts';
import type { Member } from '../../etcd/types.ts';
import { labelOf } from '../../etcd/view.ts';
import { successorIn } from '../../etcd/voters.ts';
import { command } from '../../quote.ts';
import type { Step } from '../../step.ts';
import { rollOut } from '../rolling.ts';
import { etcdctlCommand, placeOf } from '../rolling/access.ts';
import type { Scene } from '../types.ts';
import type { Cause } from './cause.ts';
import { DEFAULT_TIMINGS, roundsTo, type Timings } from './timings.ts';

export interface Remedy {
  /** Member IDs in hex. */
  readonly suspects: readonly string[];
  readonly cause: Cause;
  /** The timings to set on all members. */
  readonly timings?: Timings | undefined;
  readonly current: Timings | undefined;
  readonly preVote: boolean;
}

/** @throws only when the signal aborts */
export async function stepsFor(scene: Scene, { suspects, cause, timings, current, preVote }: Remedy): Promise<readonly Step[]> {
  if (cause === 'network') {
    const [first = [], ...rest] = timings === undefined ? [] : roundsTo(timings, current ?? DEFAULT_TIMINGS);
    return rollOut(scene, [preVote ? [{ flag: 'pre-vote', value: 'true' }, ...first] : first, ...rest]);
  }
  if (cause !== 'disk' && cause !== 'process') return [];
  const concerned = scene.view.members.filter(({ id }) => suspects.includes(hex(id)));
  const [only] = concerned;
  const relief = only !== undefined && concerned.length === 1 && only.id === scene.view.leader ? reliefFrom(only, scene) : [];
  return [...relief, ...concerned.map((member) => (cause === 'disk' ? diskStep(member) : processStep(member)))];
}

/** A slow follower does not block writes, because the other members form a majority. */
function reliefFrom(leader: Member, scene: Scene): Step[] {
  const successor = successorIn(scene.view, leader);
  if (successor === undefined || scene.view.voters < 3) return [];
  return [
    {
      title: `transfer leadership to ${labelOf(successor)} for now: a slow follower delays the others less`,
      commands: [etcdctlCommand(scene, leader.endpoint, 'move-leader', hex(successor.id))],
    },
  ];
}

function diskStep(member: Member): Step {
  return { title: 'check which processes write to the disk', where: placeOf(member), commands: [command('iotop', '-obt', '-n', '10')] };
}

/** cgroup v1, as on RHEL 8, has a directory per controller: `4:cpu,cpuacct:/etcd` instead of `0::/etcd`. */
const THROTTLED = String.raw`for group in $(sed -E 's/^[^:]*:([^:]*):/\1/' /proc/$(pidof -s etcd)/cgroup); do grep -s nr_throttled /sys/fs/cgroup/$group/cpu.stat; done`;

function processStep(member: Member): Step {
  return {
    title:
      'check what uses the CPU: `st` is time stolen by the hypervisor, `si` and `so` show swapping, and nr_throttled shows throttling by a CPU limit',
    where: placeOf(member),
    commands: ['vmstat 1 10', THROTTLED],
  };
}
