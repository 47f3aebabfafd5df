/** Advice for starting or restarting etcd on a member. */
import type { Member } from '../../etcd/types.ts';
import { isStopped, labelOf } from '../../etcd/cluster/cluster-view.ts';
import { type MemberSetup, setupFor } from '../../platform/platform.ts';
import { PLATFORM_TABLE } from '../../platform/platform-table.ts';
import type { Step } from '../../step.ts';
import { locationOf } from '../rolling/command-builders.ts';
import { type AdviceFacts } from './types.ts';

/** With these errors, the etcd process may be running but hung. */
const UNRESPONSIVE_CODES = new Set(['timeout', 'request-timed-out', 'unreachable']);

export function startStep(member: Member, { host, warden }: Pick<AdviceFacts, 'host' | 'warden'>): Step {
  const label = labelOf(member);
  const hangs = UNRESPONSIVE_CODES.has(member.error?.code ?? '') && !isStopped(member.error);
  const setup = host && setupFor(host, member.name);
  const commands = hangs ? restartCommands(setup) : startCommands(setup);
  const log = logCommand(setup);
  return {
    title: hangs ? `restart member ${label} if its host is up and no defragmentation is blocking it` : `start member ${label}`,
    why: `${label} does not respond: ${member.error?.message ?? 'the reason is unknown'}`,
    where: locationOf(member),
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

/** A unit is usually called etcd, but a container of that name may be another project's. */
function isKnown(setup: MemberSetup | undefined): setup is MemberSetup {
  return setup !== undefined && (setup.platform !== 'docker' || setup.unit !== undefined);
}

export function startCommands(platform: MemberSetup | undefined): readonly string[] {
  return !isKnown(platform) ? [] : PLATFORM_TABLE[platform.platform].revive(platform.unit ?? 'etcd');
}

function restartCommands(platform: MemberSetup | undefined): readonly string[] {
  return !isKnown(platform) ? [] : PLATFORM_TABLE[platform.platform].restart(platform.unit ?? 'etcd');
}

export function logCommand(platform: MemberSetup | undefined): string | undefined {
  return platform && PLATFORM_TABLE[platform.platform].log(platform.unit ?? 'etcd');
}
