/** Advice for starting or restarting etcd on a member. */
import type { Member } from '../../etcd/types.ts';
import { labelOf, mayBeHung } from '../../etcd/cluster/cluster-view.ts';
import { type MemberSetup, setupFor } from '../../platform/platform.ts';
import { PLATFORM_TABLE } from '../../platform/platform-table.ts';
import type { Step } from '../../step.ts';
import { locationOf } from '../rolling/command-builders.ts';
import { type AdviceFacts } from './types.ts';

export function startOrRestart(label: string, setup: MemberSetup | undefined, mayHang: boolean): Pick<Step, 'title' | 'commands'> {
  if (!mayHang) return { title: `start member ${label}`, commands: startCommands(setup) };
  return { title: `restart member ${label} if its host is up and no defragmentation is blocking it`, commands: restartCommands(setup) };
}

export function startStep(member: Member, { host, warden }: Pick<AdviceFacts, 'host' | 'warden'>): Step {
  const label = labelOf(member);
  const setup = host && setupFor(host, member.name);
  const { title, commands } = startOrRestart(label, setup, mayBeHung(member.error));
  const log = logCommand(setup);
  return {
    title,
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
