/** Reports clusters that run beside each other after a recovery, and keeps other advice away from them. Pure. */
import { type Side, type SuccessionState, successionVerdictOf } from '../../backup/succession/verdict.ts';
import { areLocal } from '../../etcd/cluster/peer-urls.ts';
import { hex } from '../../etcd/ids.ts';
import type { ClusterView } from '../../etcd/types.ts';
import { graphOf, isReversed, isUndone } from '../../format/succession-graph.ts';
import type { Succession } from '../../format/succession.ts';
import { statefulSetOfUrls } from '../../platform/statefulset/pod-urls.ts';
import { memberLocation, type Step } from '../../step.ts';
import { FINDINGS } from '../../telemetry/findings/findings.ts';
import { MEMBER_FINDINGS } from '../../telemetry/findings/members.ts';
import { remedyWithNote } from '../../telemetry/findings/remedy.ts';
import { hostOf } from '../../util/net/host.ts';
import { count } from '../../util/words.ts';
import { command } from '../../util/quote.ts';
import type { Finding } from '../types.ts';
import { disputeFinding, namesOf } from './dispute.ts';

const SELECTION_CODES: ReadonlySet<Finding['code']> = new Set(['no-backup', 'generation-unaccepted', 'writes-left-behind'] as const);

const POD_REMEDY = remedyWithNote(
  'Save what was written to the superseded cluster, then replace or stop its pods.',
  '`etcd-warden doctor` prints the commands: docs/guides/recovery-statefulset.md.',
);

export function evaluateSuccession(state: SuccessionState, hasStore: boolean): Finding[] {
  const { disputes = [] } = state;
  return [...disputes.map(disputeFinding), ...recoveryFindings(state, hasStore)];
}

function recoveryFindings(state: SuccessionState, hasStore: boolean): Finding[] {
  const verdict = successionVerdictOf(state);
  if (verdict.kind === 'contested') return [contested(state, verdict.rivals, hasStore)];
  const losers = state.sides.filter(({ clusterId }) => clusterId !== verdict.winner);
  if (losers.length > 0) return losers.map((side) => superseded(state, side, verdict.winner, hasStore));
  return state.voters === undefined ? [] : [fewerVoters(state, state.voters)];
}

/**
 * The usual advice treats the other cluster as a member that was started by mistake, and would replace it. It would also
 * repair a cluster that must not run.
 */
export function deferToSuccession(findings: readonly Finding[], view: ClusterView, state: SuccessionState | undefined): Finding[] {
  if (state === undefined) return [...findings];
  const verdict = successionVerdictOf(state);
  const { disputes = [] } = state;
  const reported = [...state.sides, ...disputes.map(({ rival }) => rival)];
  const isInDoubt = disputes.length > 0 || verdict.kind === 'contested' || verdict.winner !== state.clusterId;
  return findings.flatMap((finding): Finding[] => {
    const { code, subject } = finding;
    const stray = view.strays.find(({ advertisedBy, endpoint }) => code === 'foreign-member' && (advertisedBy ?? endpoint) === subject);
    const isOtherCluster = stray !== undefined && stray.clusterId !== view.clusterId;
    if (isOtherCluster && reported.some(({ clusterId }) => clusterId === hex(stray.clusterId))) return [];
    if (FINDINGS[code].urgent === true) return [finding];
    const changesMembers = code in MEMBER_FINDINGS || code === 'members-disagree';
    // These judge the host or the stores by the selected cluster. A first backup would even make it the accepted one.
    const trustsSelection = finding.role !== undefined || SELECTION_CODES.has(code);
    if ((isInDoubt && changesMembers) || (disputes.length > 0 && trustsSelection))
      return [
        {
          ...finding,
          ...remedyWithNote('Leave the members as they are until only one cluster runs.', 'See docs/guides/recovery.md.'),
          steps: [],
          isFinal: true,
        },
      ];
    return [isOtherCluster && !state.unrelated.includes(stray.endpoint) ? unidentified(finding, stray.endpoint) : finding];
  });
}

/** Its key cannot be read, usually because only configured endpoints receive the password. */
function unidentified(finding: Finding, endpoint: string): Finding {
  const pods = statefulSetAt([endpoint]);
  const join =
    pods === undefined
      ? '`etcd-warden recover --join HOST` on the members of this cluster'
      : `\`${command('etcd-warden', 'recover', '--statefulset', pods)}\``;
  const remedy = remedyWithNote(
    `Find out whether the cluster at ${endpoint} was recovered from this one.`,
    `If it was, run ${join}. Replace that member only if it was not.`,
  );
  const step: Step = {
    title: `find out whether the cluster at ${endpoint} was recovered from this one`,
    where: `the host of ${endpoint}`,
    commands: [command('etcd-warden', 'doctor')],
    notes: [
      'its succession record cannot be read from here',
      'if the report there names no superseded cluster, replace that member: docs/guides/members.md',
    ],
    decision: true,
  };
  return { ...finding, ...remedy, steps: [step], isFinal: true };
}

function superseded(state: SuccessionState, side: Side, winner: string, hasStore: boolean): Finding {
  const { clusterId } = side;
  const graph = graphOf(state.records);
  const own = graph.linksTo(clusterId).find(isReversed);
  const lost = (own ?? graph.linksFrom(clusterId).findLast((link) => link.state === 'in-force')!).record;
  const recovery = recoveryText(lost);
  const why = own === undefined ? `since ${recovery}` : `because ${recovery} was ${isUndone(own) ? 'undone' : 'overruled'}`;
  const winning = state.sides.find((each) => each.clusterId === winner);
  const isOwn = clusterId === state.clusterId;
  const pods = statefulSetOf(lost);
  const ownPods = statefulSetAt(side.members.map(({ endpoint }) => endpoint));
  const ways = own === undefined ? joinSteps(state, side, winner, pods) : undoSteps(side, own.record);
  return {
    code: isOwn ? 'cluster-superseded' : 'superseded-running',
    subject: namesOf(side),
    measured: `cluster ${clusterId} runs on ${namesOf(side)}, but is superseded by cluster ${winner} ${why}`,
    ...(pods !== undefined && POD_REMEDY),
    evidence: [clusterId, winner].map((id) => writesText(state, id)),
    steps: [saveStep(side, hasStore), ...ways, ...(isOwn && winning === undefined ? goneSteps(state, winner, ownPods) : [])],
    isFinal: true,
  };
}

function recoveryText({ statefulSet, host, time }: Succession): string {
  return `the recovery ${statefulSet === undefined ? `on ${host}` : `of the StatefulSet ${statefulSet}`} at ${time}`;
}

/** The backups of the cluster that is gone have the newest data, so they come first. */
function goneSteps({ clusterId, stored }: SuccessionState, winner: string, pods: string | undefined): Step[] {
  const newest = stored?.[winner];
  const remaining =
    newest === undefined
      ? 'Its backups may have them: `etcd-warden doctor` checks that if it has the stores'
      : `They remain in backup ${newest.backupId}`;
  const keep: Step = {
    title: `only if cluster ${winner} is permanently gone, or its recovery was undone: keep this cluster instead`,
    commands: [acceptCommand(clusterId)],
    notes: [`that GIVES UP THE WRITES of cluster ${winner}. ${remaining}`],
    decision: true,
  };
  if (newest === undefined) return [keep];
  const title = `only if cluster ${winner} is permanently gone: recover its data from backup ${newest.backupId}`;
  const args = [...newest.args, '--lost', winner];
  const answer = 'what this cluster would lose, then a question';
  if (pods !== undefined) return [{ title, ...recoverInPods(pods, ...args), answer, decision: true }, keep];
  const recover: Step = {
    title: `${title}, on the host of one member`,
    commands: [command('etcd-warden', 'recover', ...args)],
    answer,
    notes: ['make sure that its hosts stay off, and add their members to --lost. For pods, add --statefulset NAMESPACE/NAME'],
    decision: true,
  };
  return [recover, keep];
}

function contested(state: SuccessionState, rivals: readonly string[], hasStore: boolean): Finding {
  const graph = graphOf(state.records);
  const link = graph.links.findLast((each) => each.state === 'contested' || state.uncertain.includes(each.record.id));
  const disputed = link?.record;
  const kept = link?.state === 'contested' ? 'kept' : 'may have kept';
  const cause =
    disputed === undefined
      ? `clusters ${rivals.join(' and ')} both come from recoveries of the same cluster`
      : `cluster ${disputed.predecessor} ${kept} its quorum during ${recoveryText(disputed)}`;
  const running = state.sides.filter(({ clusterId }) => rivals.includes(clusterId));
  // Retention sees only the records, so it does not know of an uncertain contest or of two running successors.
  const isProtected = graph.linksIn('contested').length > 0;
  const hold: Step = {
    title: 'hold these backups, because retention continues',
    commands: [],
    notes: ['run `etcd-warden hold ID` for each'],
    decision: true,
  };
  return {
    code: 'recovery-contested',
    measured: [cause, ...rivals.map((id) => writesText(state, id))].join('; '),
    steps: [
      ...running.map((side) => saveStep(side, hasStore)),
      ...(isProtected || !hasStore ? [] : [hold]),
      ...rivals.map((id): Step => {
        const side = running.find(({ clusterId }) => clusterId === id);
        return {
          title: `only if you decide to keep cluster ${id}${side === undefined ? '' : ` (${namesOf(side)})`}: accept it`,
          commands: [acceptCommand(id)],
          answer: '"is accepted"',
          decision: true,
        };
      }),
    ],
    isFinal: true,
  };
}

function fewerVoters({ clusterId, records }: SuccessionState, { now, before }: NonNullable<SuccessionState['voters']>): Finding {
  const own = records.findLast(({ successor }) => successor === clusterId);
  return {
    code: 'fewer-voters',
    measured: `the cluster has ${count(now, 'voter')}, but had ${before} before it was ${own === undefined ? 'restored' : 'recovered'}`,
    steps: [
      growStep(own, before),
      {
        title: 'only if the smaller cluster is intended: accept its size',
        commands: [command('etcd-warden', 'accept-cluster', '--voters', String(now))],
        answer: '"is accepted"',
        decision: true,
      },
    ],
    isFinal: true,
  };
}

function growStep(own: Succession | undefined, voters: number): Step {
  const step = { title: `add members until the cluster has ${voters} voters`, commands: [], decision: true };
  const pods = own && statefulSetOf(own);
  if (pods !== undefined)
    return {
      ...step,
      ...recoverInPods(pods),
      notes: ['it adds an existing pod that is no member. For more pods, follow the scaling procedure of your chart'],
    };
  const join = own === undefined ? [] : [`on each old member that comes back:\n${command('etcd-warden', 'recover', '--join', own.host)}`];
  return { ...step, where: 'the other hosts', notes: [...join, 'for a new host, see docs/guides/members.md'] };
}

function saveStep({ clusterId, members }: Side, hasStore: boolean): Step {
  const endpoints = members.map(({ endpoint }) => endpoint).join(',');
  const to = hasStore ? [] : ['--to', `./cluster-${clusterId}`];
  return {
    title: `save what was written to cluster ${clusterId}`,
    commands: [command('etcd-warden', 'backup', '--endpoints', endpoints, ...to)],
    notes: ['`diff` compares this backup with the other cluster, and `get --put` copies keys from it'],
  };
}

function joinSteps({ sides, records }: SuccessionState, side: Side, winner: string, pods: string | undefined): Step[] {
  if (pods !== undefined) return rejoinPodsSteps(side, winner, pods);
  const [member] = sides.find(({ clusterId }) => clusterId === winner)?.members ?? [];
  const isOneHost = areLocal([...side.members, ...(member === undefined ? [] : [member])].map(({ endpoint }) => endpoint));
  // A member that this host reaches on the loopback address has another address for the other hosts.
  const addressOf = ({ name, endpoint }: Side['members'][number]): string => {
    const recorded = records.flatMap(({ members }) => members).findLast((each) => each.name === name)?.peerUrls ?? [];
    if (!areLocal([endpoint]) || isOneHost) return hostOf(endpoint);
    return recorded.length > 0 ? hostOf(recorded[0]!) : (records.findLast(({ successor }) => successor === winner)?.host ?? 'HOST');
  };
  const targetFor = (endpoint: string): string => {
    if (member === undefined) return records.findLast(({ successor }) => successor === winner)?.host ?? 'HOST';
    // With only a host, `--join` assumes the port of the old member.
    return URL.parse(member.endpoint)?.port === URL.parse(endpoint)?.port ? addressOf(member) : member.endpoint;
  };
  return side.members.map(({ name, endpoint }) => ({
    title: `join ${name} to cluster ${winner}`,
    where: memberLocation(name, addressOf({ name, endpoint })),
    commands: [command('etcd-warden', 'recover', '--join', targetFor(endpoint))],
  }));
}

function undoSteps(side: Side, record: Succession): Step[] {
  const title = `undo the recovery that created cluster ${side.clusterId}`;
  const pods = statefulSetOf(record);
  if (pods !== undefined) return [{ title, ...recoverInPods(pods, '--undo') }];
  const { host } = record;
  const where = side.members.length > 1 ? `each host of ${namesOf(side)}, and on ${host} last` : host;
  return [{ title, where, commands: [command('etcd-warden', 'recover', '--undo')] }];
}

/** The count includes the few keys that etcd-warden writes itself. */
function writesText({ sides, records, stored }: SuccessionState, clusterId: string): string {
  const side = sides.find((each) => each.clusterId === clusterId);
  if (side === undefined) {
    const newest = stored?.[clusterId];
    const inStores =
      newest === undefined ? '' : `; the stores have its writes up to revision ${newest.revision} (backup ${newest.backupId})`;
    return `cluster ${clusterId} does not respond to this host${inStores}`;
  }
  const start =
    records.findLast(({ predecessor }) => predecessor === clusterId)?.source.revision ??
    records.findLast(({ successor }) => successor === clusterId)?.revision;
  const name = `cluster ${clusterId} (${namesOf(side)}${side.quorum === false ? '; no quorum' : ''})`;
  if (side.revision === undefined || start === undefined) return `${name} does not report its revision`;
  const writes = side.revision - BigInt(start);
  if (writes <= 0n) return `${name} has no write after revision ${start}`;
  return `${name} has ${count(writes, 'write')} of its own, after revision ${start}`;
}

function acceptCommand(clusterId: string): string {
  return command('etcd-warden', 'accept-cluster', '--cluster-id', clusterId);
}

// The steps after a recovery in a StatefulSet. Pods have no `--join`, and the host in the record is only a workstation.

const WORKSTATION = 'a host with kubectl and etcd-warden';

/** Returns `NAMESPACE/NAME`, or undefined for a recovery on hosts. Older records lack `statefulSet`, so only their addresses show pods. */
function statefulSetOf({ statefulSet, members }: Succession): string | undefined {
  return statefulSet ?? statefulSetAt(members.flatMap(({ peerUrls }) => peerUrls));
}

function statefulSetAt(urls: readonly string[]): string | undefined {
  const pods = statefulSetOfUrls(urls);
  return pods && `${pods.namespace ?? 'NAMESPACE'}/${pods.name}`;
}

function recoverInPods(statefulSet: string, ...args: readonly string[]): Pick<Step, 'where' | 'commands'> {
  return { where: WORKSTATION, commands: [command('etcd-warden', 'recover', '--statefulset', statefulSet, ...args)] };
}

/** Names do not show whether both clusters share a StatefulSet: another Kubernetes cluster can have the same ones. */
function rejoinPodsSteps(side: Side, winner: string, statefulSet: string): Step[] {
  return [
    {
      title: `if cluster ${winner} runs in the same StatefulSet: replace ${namesOf(side)}`,
      ...recoverInPods(statefulSet),
      answer: 'what each PVC has, what it would do and what is lost, then a question',
      decision: true,
    },
    {
      title: `if cluster ${winner} runs elsewhere: point the clients to it, and stop ${namesOf(side)}`,
      commands: [],
      notes: ['before you scale a StatefulSet to 0, check that it does not have `whenScaled: Delete`, which would delete its PVCs'],
      decision: true,
    },
  ];
}
