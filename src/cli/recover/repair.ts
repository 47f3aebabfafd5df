/** Confirms and runs the repair of this host's member, in a cluster that has a quorum. */
import { errorDetails } from '../../errors.ts';
import { labelOf } from '../../etcd/cluster/cluster-view.ts';
import { isHealthy } from '../../etcd/cluster/voters.ts';
import { hex } from '../../etcd/ids.ts';
import type { ReplaceTask } from '../../member/replace/replace.ts';
import type { RepairDecision } from '../../recover/decide/types.ts';
import { checkHost } from '../../recover/host/local-member.ts';
import { serviceOf } from '../../recover/host/service.ts';
import { retireJournal } from '../../recover/journal.ts';
import { describeEtcdState, despiteHangup, HostStateError } from '../../recover/steps.ts';
import type { CommandResult } from '../command.ts';
import { confirmAndReplace } from '../member/replace.ts';
import { printNote } from '../output/terminal.ts';
import { type Call, healthyResult, ignoreHangup } from './call.ts';

export async function repair(call: Call, { startMaySuffice }: RepairDecision): Promise<CommandResult> {
  const { invocation, context, member, journal: last } = call;
  const { request, task } = call.findings.replacement!;
  let warnings: string[];
  try {
    const databaseBytes = Math.max(...call.findings.situation!.quorum!.view.members.map(({ status }) => status?.dbSize ?? 0));
    warnings = await checkHost(member, { joins: true, databaseBytes, sightings: call.findings.situation!.sightings }, context);
  } catch (error) {
    await task.close();
    throw error;
  }
  const { start } = serviceOf(member).commands;
  if (startMaySuffice)
    printNote(invocation.output, `this host's data is intact, and etcd is only stopped. Starting it may be enough: \`${start}\``);
  for (const warning of warnings) printNote(invocation.output, warning, 'warning');
  const confirmed: ReplaceTask = {
    ...task,
    run(events) {
      ignoreHangup();
      return despiteHangup(() => task.run(events), context.signal).catch(async (error: unknown) => {
        // A member that was removed cannot return, so a repair has no undo.
        const { code, message, hint = 'run the same command again to continue' } = errorDetails(error);
        throw new HostStateError(code, `${message}; ${await describeEtcdState(member)}`, { hint, cause: error });
      });
    },
  };
  const { json, ...result } = await confirmAndReplace({ ...invocation, context }, request, confirmed);
  const { outcome, dryRun, cluster } = json as Readonly<Record<string, unknown>>;
  // Its member is gone, so it cannot be undone any more.
  if (outcome === 'done' && last !== undefined) await retireJournal(last);
  const { name, platform, dataDir } = member;
  return { ...result, json: { action: 'repair', outcome, dryRun, cluster, member: { name, platform, dataDir }, replacement: json } };
}

export function nothingBroken(call: Call): CommandResult {
  const { quorum, probe } = call.findings.situation!;
  const { members, clusterId, alarms } = quorum!.view;
  const broken = members.filter((each) => !probe.isSelf(each) && (each.learner ? !each.reachable : !isHealthy(each))).map(labelOf);
  return healthyResult(call, `nothing is broken on this host: ${call.member.name} works, and cluster ${hex(clusterId)} has a quorum`, [
    ...(broken.length === 0 ? [] : [`${broken.join(', ')} does not work: run \`etcd-warden recover\` there`]),
    ...(alarms.length === 0 ? [] : ['an alarm is active: run `etcd-warden doctor`']),
    'to go back in time, name the source: a backup ID, --latest or --at',
  ]);
}
