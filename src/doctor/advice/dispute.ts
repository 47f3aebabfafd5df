/** Advice for two clusters that no recovery relates. Only evidence leads to a step that changes a member. */
import { majority } from '../../etcd/cluster/voters.ts';
import { setupFor } from '../../platform/platform.ts';
import { memberLocation, type Step } from '../../step.ts';
import type { Dispute, Party, RivalVoter } from '../../backup/succession/verdict.ts';
import { hostOf } from '../../util/net/host.ts';
import { namesOf } from '../members/dispute.ts';
import { restoreSteps, startOrRestart } from './recover.ts';
import type { AdviceFacts, Adviser } from './types.ts';

export const disputeSteps: Adviser = ({ dispute }, facts) => {
  if (dispute === undefined) return [];
  if (dispute.evidence === undefined) return [compareStep(dispute)];
  return [...survivorSteps(dispute, facts), ...acceptSteps(dispute, facts)];
};

function compareStep({ selected, rival }: Dispute): Step {
  return {
    title: 'find out which cluster has the real data; change no member until then',
    commands: [],
    notes: [
      ...[selected, rival].map((party) => `cluster ${party.clusterId} responds at ${endpointsOf(party)}`),
      'save each with `etcdctl --endpoints MEMBER snapshot save FILE`, and compare the files with `etcd-warden diff`',
      'then follow "Two clusters run" in docs/guides/troubleshooting.md',
    ],
    decision: true,
  };
}

/** Once the real cluster has a quorum and most of the endpoints, the usual advice replaces the other members. */
function survivorSteps(dispute: Dispute, facts: AdviceFacts): Step[] {
  const { rival, rivalVoters } = dispute;
  const remaining = rivalVoters.filter(({ state }) => state !== 'taken');
  if (remaining.length < majority(rivalVoters.length)) return rebuildSteps(dispute, facts);
  const absent = remaining.filter(({ state }) => state === 'absent');
  const examine: Step = {
    title: `only if this finding remains: examine cluster ${rival.clusterId} alone`,
    commands: [facts.warden('doctor', '--endpoints', endpointsOf(rival))],
    decision: true,
  };
  return [...absent.map((voter) => startStep(voter, rival, facts)), examine];
}

function startStep(voter: RivalVoter, rival: Party, { host }: AdviceFacts): Step {
  const { title, commands } = startOrRestart(voter.name, host && setupFor(host, voter.name), voter.mayHang);
  return {
    title,
    where: locationOf(voter),
    commands,
    notes: [`the member keeps its data, and cluster ${rival.clusterId} needs it for a quorum. Leave ${namesOf(rival)} running`],
    ...(commands.length === 0 ? { decision: true } : {}),
  };
}

/** Too few members are left for a quorum, so the cluster is rebuilt from the survivor. */
function rebuildSteps({ selected, rival, rivalVoters }: Dispute, facts: AdviceFacts): Step[] {
  const taken = rivalVoters.filter(({ state }) => state === 'taken');
  const stops = taken.map((voter): Step => ({
    title: `stop member ${voter.name} and rename its data directory; do not delete anything`,
    where: locationOf(voter),
    commands: [],
    notes: [
      `that directory keeps what clients wrote to cluster ${selected.clusterId}`,
      'if its old data still exists, such as on a disk that is not mounted, start it with that data, and skip the recovery',
    ],
    decision: true,
  }));
  const survivor = rivalVoters.find(({ name }) => name === rival.members[0]?.name);
  // The view and the newest data describe the wrong cluster.
  return [...stops, ...restoreSteps({ ...facts, view: undefined, newest: undefined }, survivor && locationOf(survivor))];
}

function acceptSteps({ selected, rival, evidence }: Dispute, { warden }: AdviceFacts): Step[] {
  if (evidence !== 'stores') return [];
  const accept: Step = {
    title: `only if you created cluster ${selected.clusterId} on purpose: accept it instead`,
    commands: [warden('backup', '--accept-cluster')],
    notes: [`that GIVES UP THE DATA of cluster ${rival.clusterId}`],
    decision: true,
  };
  return [accept];
}

function locationOf({ name, peerUrls: [url = ''] }: RivalVoter): string {
  return memberLocation(name, hostOf(url));
}

function endpointsOf({ members }: Party): string {
  return members.map(({ endpoint }) => endpoint).join(',');
}
