/** Confirms and runs the repair of this host's member, in a cluster that has a quorum. */
import { lineOf } from '../../step.ts';
import { labelOf } from '../../etcd/cluster/cluster-view.ts';
import { isHealthy } from '../../etcd/cluster/voters.ts';
import { hex } from '../../etcd/ids.ts';
import type { ReplaceTask } from '../../member/replace/replace.ts';
import type { RepairDecision } from '../../recover/decide/types.ts';
import { finishedNotes, finishedRebuildOf } from '../../recover/earlier-attempts.ts';
import { serviceOf } from '../../recover/host/service.ts';
import { describeWritesLeftBehind } from '../../recover/left-behind.ts';
import { gathered } from '../../recover/plan.ts';
import { prepareRepair } from '../../recover/run/repair.ts';
import type { CommandResult } from '../command.ts';
import { confirmAndReplace } from '../member/replace.ts';
import { printNote } from '../output/terminal.ts';
import { type Call, healthyResult, ignoreHangup, remoteFlagsOf } from './call.ts';
import { memberText } from '../../util/names.ts';

export async function repair(call: Call, { startMaySuffice }: RepairDecision): Promise<CommandResult> {
  const { invocation, context, member } = call;
  const { request, task, warnings } = await prepareRepair(call);
  const { start } = serviceOf(member).commands;
  if (startMaySuffice)
    printNote(invocation.output, `this host's data is intact, and etcd is only stopped. Starting it may be enough: \`${lineOf(start)}\``);
  for (const warning of warnings) printNote(invocation.output, warning, 'warning');
  const confirmed: ReplaceTask = {
    ...task,
    run(events) {
      ignoreHangup();
      return task.run(events);
    },
  };
  const { json, ...result } = await confirmAndReplace({ ...invocation, context }, request, confirmed);
  const { outcome, dryRun, cluster, loss } = json as Readonly<Record<string, unknown>>;
  const { name, platform, dataDir } = member;
  return { ...result, json: { action: 'repair', outcome, dryRun, cluster, member: { name, platform, dataDir }, loss, replacement: json } };
}

export async function nothingBroken(call: Call): Promise<CommandResult> {
  const situation = gathered(call.readings, 'situation');
  const quorum = gathered(situation, 'quorum');
  const { members, clusterId, alarms } = quorum.view;
  const others = members.filter((each) => !situation.probe.isSelf(each));
  const broken = others.filter((each) => (each.learner ? !each.reachable : !isHealthy(each))).map(labelOf);
  const leftBehind = await describeWritesLeftBehind({ quorum }, call.context);
  return healthyResult(
    call,
    `nothing is broken on this host: ${memberText(call.member.name)} works, and cluster ${hex(clusterId)} has a quorum`,
    [
      ...finishedNotes(finishedRebuildOf(call.journal, call.member), members.length, remoteFlagsOf(call.invocation)),
      ...broken.map((name) => `${name} does not work: run \`etcd-warden recover\` there`),
      ...(alarms.length === 0 ? [] : ['an alarm is active: run `etcd-warden doctor`']),
      ...leftBehind,
      'to go back in time, name the source: a backup ID, --latest or --at',
    ],
  );
}
