/**
 * Checks whether leadership is stable. If it is not, determines which member is at fault, and whether its disk, its CPU or
 * the network is too slow.
 */
import { labelOf } from '../../etcd/cluster/cluster-view.ts';
import { hex } from '../../etcd/ids.ts';
import type { ClusterView } from '../../etcd/types.ts';
import { settingOf } from '../../platform/settings.ts';
import { memberText } from '../../util/names.ts';
import { formatDurationShort } from '../../util/units.ts';
import { evaluateLeadership, type LeadershipEvaluation, type SamplePair, uncheckedByMetrics } from '../leadership/evaluate.ts';
import type { ElectionCount } from '../leadership/leader-changes.ts';
import { planLeadershipSteps } from '../leadership/steps.ts';
import { DEFAULT_RAFT_TIMINGS, type Timings } from '../leadership/timings.ts';
import { sampleFailuresOf } from '../metrics-sample.ts';
import { reportOf } from '../report.ts';
import type { CheckContext, DoctorCheck, Finding } from '../types.ts';
import { readUsedSettings } from '../used-settings.ts';

const NO_LEADER = 'no leader';

export const leadership: DoctorCheck = {
  name: 'leadership',
  async run(checkContext) {
    const { view, by, context, state, probedAtMs } = checkContext;
    const readings = readingsOf(checkContext);
    const missing = view.members.filter(({ id, started }) => started && !readings.some((one) => one.id === hex(id))).map(labelOf);
    const gaps = gapsOf(view, readings);
    const unchecked = uncheckedByMetrics(readings, probedAtMs - (state.firstRunMs ?? probedAtMs));
    if (readings.length === 0) return { ...reportOf('leadership', { measured: leaderText(view), findings: [], gaps }), unchecked };
    const current = await readCurrentTimings(view, context.signal);
    const evaluation = evaluateLeadership(readings, { by, missing, current });
    const findings = await Promise.all(
      evaluation.findings.map(async ({ suspects, cause, timings, ...finding }): Promise<Finding> => {
        const preVote = finding.code !== 'slow-peers' && cause === 'network' && lacksPreVote(view);
        const steps = await planLeadershipSteps(checkContext, { suspects, cause, timings, current, preVote });
        return { ...finding, evidence: [...(finding.evidence ?? []), ...(preVote ? [NO_PRE_VOTE] : [])], steps };
      }),
    );
    // The `members` check reports the lost quorum. Without a leader, the absence of findings proves nothing here.
    const isLeaderless = !view.quorum && view.leader === undefined;
    const wouldBeOk = findings.length === 0 && gaps.length === 0;
    if (isLeaderless && wouldBeOk) return reportOf('leadership', { measured: NO_LEADER, findings, gaps: [NO_LEADER] });
    return { ...reportOf('leadership', { measured: measuredOf(view, evaluation), findings, gaps }), unchecked };
  },
};

/** Pre-vote is disabled by default in 3.4 (embed/config.go). */
function lacksPreVote({ members }: ClusterView): boolean {
  return members.some(({ status }) => status?.version.startsWith('3.4.') === true);
}

const NO_PRE_VOTE =
  'in etcd 3.4, a member that was partitioned forces a leader election when it rejoins, unless all members have --pre-vote=true';

function readingsOf({ view, samples }: Pick<CheckContext, 'view' | 'samples'>): SamplePair[] {
  const sorted = view.members.toSorted((a, b) => (labelOf(a) < labelOf(b) ? -1 : 1));
  return sorted.flatMap((member) => {
    const id = hex(member.id);
    const [before, after] = samples.get(id) ?? [];
    return before === undefined || after === undefined ? [] : [{ id, name: labelOf(member), before, after }];
  });
}

function measuredOf(view: ClusterView, { recent, sinceStart, network }: LeadershipEvaluation): string {
  const changes = [recent, sinceStart].filter(({ ms }) => ms > 0).map(changesText);
  return [leaderText(view), ...(view.members.length > 1 ? [`leader changes: ${changes.join(', ')}`] : []), network]
    .filter((one) => one !== undefined)
    .join('; ');
}

function changesText({ count, ms }: ElectionCount): string {
  return `${count === 0 ? 'none' : count} in ${formatDurationShort(ms)}`;
}

function leaderText({ leader, members }: ClusterView): string {
  const found = members.find(({ id }) => id === leader);
  return found === undefined ? NO_LEADER : `${memberText(labelOf(found))} is the leader`;
}

/** Unreachable members are reported by the `members` check. */
function gapsOf(view: ClusterView, readings: readonly SamplePair[]): string[] {
  const reasons = sampleFailuresOf(view);
  const gaps = view.members.flatMap((member) => {
    const id = hex(member.id);
    if (!member.reachable || readings.some((one) => one.id === id)) return [];
    return [`the metrics of ${memberText(labelOf(member))} cannot be read: ${reasons.get(id) ?? 'no response'}`];
  });
  return gaps.length > 0 || readings.length > 0 ? gaps : ['no member exposes its metrics'];
}

// Reads the heartbeat interval and election timeout of members that run on this host.

/** @returns undefined if no member runs on this host, or its settings cannot be read */
export async function readCurrentTimings(
  view: Pick<ClusterView, 'clusterId' | 'members'>,
  signal: AbortSignal,
  root?: string,
): Promise<Timings | undefined> {
  const used = [...(await readUsedSettings(view, signal, root)).values()].find(({ complete, isRecorded }) => complete || isRecorded);
  return (
    used && {
      heartbeatMs: Number(settingOf(used, 'heartbeat-interval') || DEFAULT_RAFT_TIMINGS.heartbeatMs),
      electionMs: Number(settingOf(used, 'election-timeout') || DEFAULT_RAFT_TIMINGS.electionMs),
    }
  );
}
