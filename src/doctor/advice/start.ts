/** Advice for starting or restarting etcd on a member. */
import type { Member } from '../../etcd/types.ts';
import { isStopped, labelOf } from '../../etcd/view.ts';
import type { DetectedPlatform } from '../../platform/platform.ts';
import { TABLE } from '../../platform/table.ts';
import type { Step } from '../../step.ts';
import { placeOf } from '../rolling/access.ts';
import { type AdviceFacts } from './types.ts';

/** With these errors, the etcd process may be running but hung. */
const SILENT = new Set(['timeout', 'request-timed-out', 'unreachable']);

export function startStep(member: Member, { machine, warden }: Pick<AdviceFacts, 'machine' | 'warden'>): Step {
  const label = labelOf(member);
  const hangs = SILENT.has(member.error?.code ?? '') && !isStopped(member.error);
  const commands = hangs ? restartCommands(machine) : startCommands(machine);
  const log = logCommand(machine);
  return {
    title: hangs ? `restart etcd on ${label} if its host is up and no defragmentation is blocking it` : `start etcd on ${label}`,
    why: `${label} does not respond: ${member.error?.message ?? 'the reason is unknown'}`,
    where: placeOf(member),
    commands,
    notes: [
      log === undefined
        ? 'the member keeps its data. If it does not stay up, check its log: `etcd-warden doctor --log FILE`'
        : `the member keeps its data. If it does not stay up, check its log\n${log} | ${warden('doctor', '--log', '-')}`,
    ],
    // Only the user knows how this etcd is started.
    ...(commands.length === 0 ? { decision: true } : {}),
  };
}

export function startCommands(machine: DetectedPlatform | undefined): readonly string[] {
  return machine === undefined ? [] : TABLE[machine.platform].revive(machine.unit ?? 'etcd');
}

function restartCommands(machine: DetectedPlatform | undefined): readonly string[] {
  return machine === undefined ? [] : TABLE[machine.platform].restart(machine.unit ?? 'etcd');
}

export function logCommand(machine: DetectedPlatform | undefined): string | undefined {
  return machine && TABLE[machine.platform].log(machine.unit ?? 'etcd');
}
