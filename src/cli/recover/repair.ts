/** Implements `recover` without a source, in a cluster that has a quorum. */
import { labelOf } from '../../etcd/cluster/cluster-view.ts';
import { isHealthy } from '../../etcd/cluster/voters.ts';
import { hex } from '../../etcd/ids.ts';
import type { ReplacePreview } from '../../member/replace/replace.ts';
import { refuseEmptied } from '../../recover/assess.ts';
import { checkHost } from '../../recover/host/local-member.ts';
import { hasStoppedHost, newJournal, retireJournal } from '../../recover/journal.ts';
import { openLocalReplace } from '../../recover/repair.ts';
import type { Situation } from '../../recover/situation.ts';
import { refused } from '../../restore/errors.ts';
import type { CommandResult } from '../command.ts';
import { confirmAndReplace } from '../member/replace.ts';
import { printNote } from '../output/terminal.ts';
import { type Call, healthyResult } from './call.ts';

/** @returns `healthy` if this member works; `alone` if it is broken, and no other voter has its data */
export async function repair(call: Call, situation: Situation): Promise<CommandResult | 'healthy' | 'alone'> {
  const { invocation, context, member, journal: last } = call;
  const { view, access } = situation.quorum!;
  if (hasStoppedHost(last))
    throw refused(
      `the cluster has a quorum, and an unfinished \`recover\` keeps ${member.name} stopped`,
      'run `etcd-warden recover --undo` to start it again',
    );
  refuseEmptied(situation);
  const own = view.members.find((each) => situation.probe.isSelf(each));
  const journal = await newJournal(member, { earlier: [] }, context.now());
  const { request, task } = await openLocalReplace(
    journal,
    {
      endpoints: access.endpoints,
      // A member that is not listed, or has never started, has no old entry to remove.
      isListed: own?.started === true,
      degraded: invocation.options['degraded'] === true,
      // etcd keeps running on deleted files.
      healthy: !member.hasData,
    },
    context,
  );
  const verdict = own === undefined ? undefined : verdictOf(task.preview, { hasData: member.hasData, voters: view.voters });
  try {
    const databaseBytes = Math.max(...view.members.map(({ status }) => status?.dbSize ?? 0));
    const warnings = verdict === undefined ? await checkHost(member, { joins: true, databaseBytes }, context) : [];
    for (const warning of warnings) printNote(invocation.output, warning, 'warning');
  } catch (error) {
    await task.close();
    throw error;
  }
  if (verdict !== undefined) return task.close().then(() => verdict);
  const { json, ...result } = await confirmAndReplace({ ...invocation, context }, request, task);
  const { outcome, dryRun, cluster } = json as Readonly<Record<string, unknown>>;
  // Its member is gone, so it cannot be undone any more.
  if (outcome === 'done' && last !== undefined) await retireJournal(last);
  const { name, platform, dataDir } = member;
  return { ...result, json: { action: 'repair', outcome, dryRun, cluster, member: { name, platform, dataDir }, replacement: json } };
}

function verdictOf(
  { memberId, symptoms, underWay }: ReplacePreview,
  { hasData, voters }: { readonly hasData: boolean; readonly voters: number },
): 'healthy' | 'alone' | undefined {
  if (memberId === undefined || underWay) return undefined;
  if (symptoms.length === 0 && hasData) return 'healthy';
  return voters === 1 && !symptoms.some(({ code }) => code === 'down') ? 'alone' : undefined;
}

export function nothingBroken(call: Call, { quorum, probe }: Situation): CommandResult {
  const { members, clusterId, alarms } = quorum!.view;
  const broken = members.filter((each) => !probe.isSelf(each) && (each.learner ? !each.reachable : !isHealthy(each))).map(labelOf);
  return healthyResult(call, `nothing is broken on this host: ${call.member.name} works, and cluster ${hex(clusterId)} has a quorum`, [
    ...(broken.length === 0 ? [] : [`${broken.join(', ')} does not work: run \`etcd-warden recover\` there`]),
    ...(alarms.length === 0 ? [] : ['an alarm is active: run `etcd-warden doctor`']),
    'to go back in time, name the source: a backup ID, --latest or --at',
  ]);
}
