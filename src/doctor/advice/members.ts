/** Advice for members that are missing, foreign or not part of the quorum. */
import { argumentOf, labelOf } from '../../etcd/cluster/cluster-view.ts';
import { isUnknown, majority, strayOf, votersOf } from '../../etcd/cluster/voters.ts';
import { evaluateMemberData } from '../../etcd/hashkv/data-verdict.ts';
import { hex } from '../../etcd/ids.ts';
import type { ClusterView, Member } from '../../etcd/types.ts';
import { gatesFor } from '../../member/gates.ts';
import { refusedBy } from '../../member/rules.ts';
import { hasDocker, withDockerFacts } from '../../platform/instances/docker-facts.ts';
import { shareInstances } from '../../platform/instances/list.ts';
import { isGeneric } from '../../platform/instances/match.ts';
import type { EtcdInstance } from '../../platform/instances/types.ts';
import { asFurtherWay, noteWith, type Step } from '../../step.ts';
import { COMPOSE_TUTORIAL } from '../../util/container.ts';
import { memberText } from '../../util/names.ts';
import { command } from '../../util/quote.ts';
import { plural } from '../../util/words.ts';
import { compareNames } from '../../util/values.ts';
import { locationOf } from '../rolling/command-builders.ts';
import { isUnderDocker, logCommand, restoreSteps, startCommands, startStep } from './recover.ts';
import { replaceSteps } from './replace.ts';
import { type AdviceFacts, type Adviser, type DockerFacts, withoutLock } from './types.ts';

/** Nothing else is possible without quorum, so only the steps that restore it matter. */
export const quorumSteps: Adviser = ({ measured, summary = measured }, facts) => {
  const { view } = facts;
  if (facts.docker?.areAllRunning === true) return reachContainerSteps(facts);
  if (view === undefined)
    return [...reachContainerSteps(facts), withUsualCommand(startAllStep(summary, facts), facts), ...lastResorts(facts)];
  // Only the members that respond are known then, so the size of a majority is unknown.
  if (view.listed === undefined && view.silent.length > 0) return [unreachableEndpointsStep(view), ...lastResorts(facts)];
  const voters = votersOf(view).toSorted(byName);
  const missing = voters.filter((member) => member.started && !member.reachable && !isUnknown(member, view));
  const running = voters.filter(({ reachable, presence }) => reachable || presence === 'connected').length;
  if (running >= majority(voters.length)) return [disagreementStep(voters, facts)];
  const steps = missing.map((member) => (strayOf(member, view) === undefined ? startStep(member, facts) : strayStep(member)));
  const unstarted = voters.filter(({ started, reachable }) => !started && !reachable).map(firstStartStep);
  return [...steps, ...unstarted, ...lastResorts(facts)];
};

/** Hosts that are powered off look like a firewall, so the steps for an outage follow. A rejection has steps of its own. */
export const unreachableSteps: Adviser = ({ measured, summary = measured, isCutOff, steps = [] }, facts) => {
  if (isCutOff !== true) return steps;
  if (facts.docker?.areAllRunning === true) return reachContainerSteps(facts);
  const start = startAllStep(summary, facts);
  const conditional = { ...start, title: `only if it is not running: ${start.title}`, decision: true };
  return [...reachContainerSteps(facts), reachStep(facts), conditional, ...lastResorts(facts)];
};

function lastResorts(facts: AdviceFacts): Step[] {
  return asFurtherWay('if the members cannot be started', restoreSteps(facts));
}

function byName(a: Member, b: Member): number {
  return compareNames(labelOf(a), labelOf(b));
}

function reachStep({ endpoints }: AdviceFacts): Step {
  return {
    title: `check that this host can reach ${endpoints.join(', ')}`,
    why: 'no host refuses the connection, as it would if only etcd were stopped, so the cluster may be healthy',
    commands: [],
    notes: ['check DNS, routes, firewalls, and any tunnel or proxy; correct --endpoints, or run this command on the host of a member'],
    decision: true,
  };
}

/** No member responds, so the member list is unknown. */
function startAllStep(why: string, { endpoints, host }: AdviceFacts): Step {
  const commands = startCommands(host);
  const [only = ''] = endpoints;
  return {
    title: 'start etcd',
    why,
    isRoutine: true,
    where: plural(endpoints.length, `the host of ${only}`, "each member's host"),
    commands,
    notes: [
      'the members keep their data. If etcd already runs, it may hang: run `etcd-warden doctor` on its host',
      ...(endpoints.length === 1
        ? [`only ${only} was queried: if the cluster has other members, list them with --endpoints, and retry`]
        : []),
    ],
    ...(commands.length === 0 ? { decision: true } : {}),
  };
}

/** Without a known way to start etcd, the first command on a screen would be that of a last resort. */
function withUsualCommand(step: Step, facts: AdviceFacts): Step {
  const { platform = 'plain' } = facts.host ?? {};
  if (platform !== 'plain' || isUnderDocker(facts)) return step;
  return { ...step, notes: [noteWith('if systemd runs it', command('systemctl', 'start', 'etcd')), ...(step.notes ?? [])] };
}

function unreachableEndpointsStep({ silent }: ClusterView): Step {
  return {
    title: `start etcd at ${silent.map(({ endpoint }) => endpoint).join(', ')}`,
    why: 'nothing responds there, and no member returns the member list',
    commands: [],
    notes: ['the members keep their data'],
    decision: true,
  };
}

function disagreementStep(voters: readonly Member[], { etcdctl }: AdviceFacts): Step {
  return {
    title: 'repair the network between the members',
    why: 'a majority of the members is running, but they do not agree on a leader',
    commands: [etcdctl(undefined, 'endpoint', 'status', '--write-out=table')],
    answer: 'the leader and the term that each member reports',
    notes: [peerPortsNote(voters)],
    decision: true,
  };
}

function peerPortsNote(members: readonly Member[]): string {
  const urls = members.flatMap(({ peerUrls }) => peerUrls).toSorted();
  return `the members must reach each other's peer ports: ${urls.join(', ')}. \`etcd-warden doctor\` on the host of a member checks that`;
}

/** A member cannot be replaced without quorum. */
function strayStep(member: Member): Step {
  const label = labelOf(member);
  return {
    title: `start member ${label} with its old data directory`,
    why: `a different cluster responds at the address of ${label}, so its etcd was started with different data`,
    where: locationOf(member),
    commands: [],
    decision: true,
  };
}

/** Advises on voters that are down, are not part of the quorum, or were never started. */
export const absenceSteps: Adviser = ({ subject = '' }, facts) => {
  const { view } = facts;
  if (view === undefined) return [];
  const named = subject.split(', ');
  return view.members
    .filter((member) => named.includes(labelOf(member)))
    .toSorted(byName)
    .flatMap((member) => {
      if (!member.started) return unstartedSteps(member, view, facts);
      const recovery = member.reachable ? excludedStep(member, facts) : startStep(member, facts);
      const [replacement, ...others] = replaceSteps(member, '', facts);
      // Suggest replacing the member only if that is possible now.
      if (replacement === undefined || (replacement.decision === true && others.length === 0))
        return [recovery, ...promotions(member, facts)];
      const last = [replacement, ...others].map((step, index) => ({
        ...step,
        title: index === 0 ? `only if the data or the host of ${memberText(labelOf(member))} is lost: ${step.title}` : `then ${step.title}`,
        why: undefined,
        decision: true,
      }));
      return [recovery, ...asFurtherWay(`if the data or the host of ${memberText(labelOf(member))} is lost`, last)];
    });
};

function excludedStep(member: Member, { host, warden, view }: AdviceFacts): Step {
  const label = labelOf(member);
  const log = logCommand(host);
  return {
    title: `find out why ${label} is not part of the quorum: check its log and its network connection to the other members`,
    why: `${label} is running, but does not serve linearizable reads: ${member.error?.message ?? 'the request timed out'}`,
    isRoutine: true,
    where: locationOf(member),
    commands: log === undefined ? [] : [`${log} | ${warden('doctor', '--log', '-')}`],
    notes: [peerPortsNote(view?.members ?? [member])],
    decision: true,
  };
}

function firstStartStep(member: Member): Step {
  const urls = member.peerUrls.join(',');
  return {
    title: `start etcd with the peer URL ${urls}, --initial-cluster-state=existing and an empty data directory`,
    why: `member ${hex(member.id)} was added, but has never been started`,
    isRoutine: true,
    where: locationOf(member),
    commands: [],
    decision: true,
  };
}

function unstartedSteps(member: Member, view: ClusterView, facts: AdviceFacts): Step[] {
  const id = hex(member.id);
  const start = firstStartStep(member);
  if (refusedBy(gatesFor(view, { kind: 'remove', member })).length > 0) return [start];
  return [
    start,
    {
      title: 'or remove it from the member list, if it should not join',
      commands: [facts.warden('member', 'remove', id, '--yes', ...withoutLock(facts))],
      answer: `"${id} was removed"`,
      decision: true,
    },
  ];
}

/** No member can be replaced while a learner is joining, and no other step would mention the learner. */
export function replaceAfterLearners(member: Member, why: string, facts: AdviceFacts): readonly Step[] {
  return [...stepsOfLearners(member, facts).flat(), ...replaceSteps(member, why, facts)];
}

/**
 * If the missing member's data turns out to be damaged, it can be replaced only after these promotions. A learner that
 * is still catching up is left alone.
 */
function promotions(missing: Member, facts: AdviceFacts): readonly Step[] {
  return stepsOfLearners(missing, facts).flatMap((steps) => (steps[0]?.decision === true ? [] : steps));
}

function stepsOfLearners({ id: own }: Member, facts: AdviceFacts): (readonly Step[])[] {
  const learners = facts.view?.members.filter(({ id, learner }) => learner && id !== own) ?? [];
  return learners.map((one) => learnerSteps({ code: 'learner-left', subject: labelOf(one), measured: '' }, facts));
}

/** Advises on a member that was started as a new cluster, or on a different etcd at its address. */
export const foreignMemberSteps: Adviser = ({ subject, measured }, facts) => {
  const member = facts.view?.members.find((one) => labelOf(one) === subject);
  if (member !== undefined) return replaceAfterLearners(member, measured, facts);
  return [
    {
      title: `find out which cluster responds at ${subject ?? 'the address'}, and correct the configured endpoints`,
      notes: ['that etcd may have the only copy of its data: save a snapshot before you change it'],
      why: measured,
      commands: [],
      decision: true,
    },
  ];
};

export const learnerSteps: Adviser = ({ subject }, facts) => {
  const { view, warden } = facts;
  const member = view?.members.find((one) => labelOf(one) === subject);
  if (view === undefined || member === undefined) return [];
  const label = labelOf(member);
  const isAllowed = (kind: 'promote' | 'remove'): boolean => refusedBy(gatesFor(view, { kind, member })).length === 0;
  // The command finishes by comparing all members, and would report the known difference again.
  const { kind: known } = evaluateMemberData({ view, hashes: facts.hashes, recorded: facts.recorded });
  const noWaitFlags = known === 'named' ? ['--no-wait'] : [];
  const remove: Step = {
    title: `remove ${label}${isAllowed('promote') ? ', if it should not become a voter' : ''}`,
    commands: [warden('member', 'remove', argumentOf(member), '--yes', ...withoutLock(facts))],
    answer: '"was removed"',
    decision: true,
  };
  const promote = {
    title: `promote ${label} to voter`,
    why: 'it has caught up, but does not count toward quorum',
    commands: [warden('member', 'promote', argumentOf(member), ...noWaitFlags, ...withoutLock(facts))],
    answer: `"${label} is a voter"`,
  };
  return [...(isAllowed('promote') ? [promote] : []), ...(isAllowed('remove') ? [remove] : [])];
};

// Advice for an etcd under Docker, which the host may not reach.

const NEIGHBOR_NOTE = `if that is another project's etcd, do not send it your credentials. Yours is then down: start it, or restore it (docs/guides/recovery.md; under Compose, ${COMPOSE_TUTORIAL})`;

/**
 * Call this only if no member responds.
 * @param root replaces `/` in tests
 * @returns undefined unless this is a Docker host, and the endpoints may mean one of its containers
 */
export async function readDockerFacts(endpoints: readonly string[], signal: AbortSignal, root = '/'): Promise<DockerFacts | undefined> {
  if (!(await hasDocker(root))) return undefined;
  const instances = await withDockerFacts(await shareInstances(signal, root), undefined, signal, root);
  const isDefault = endpoints.every((url) => isGeneric(url) && url.endsWith(':2379'));
  const meant = instances.filter(({ effective }) => isDefault || effective.clientUrls.some((url) => endpoints.includes(url)));
  // With TLS, this is rather a kubeadm node that has Docker installed, and has lost etcd's manifest.
  const mayBeRemoved = isDefault && !endpoints.some((url) => url.startsWith('https:'));
  const mayMeanContainer = (mayBeRemoved || meant.length > 0) && meant.every(({ platform }) => platform === 'docker');
  if (!mayMeanContainer) return undefined;
  const unreached = meant.filter(
    ({ pid, container }) => pid !== undefined && container !== undefined && !endpoints.includes(container.endpoint ?? ''),
  );
  return { unreached, areAllRunning: unreached.length > 0 && unreached.length === meant.length };
}

export function reachContainerSteps(facts: AdviceFacts): Step[] {
  const projects = Map.groupBy(facts.docker?.unreached ?? [], ({ container, unit }) => container?.project ?? unit);
  return [...projects.values()].map((members) => reachContainerStep(members, facts));
}

function reachContainerStep(members: readonly EtcdInstance[], { endpoints, warden }: AdviceFacts): Step {
  const addresses = members.flatMap(({ container }) => container?.endpoint ?? []);
  const isPublished = members.every(({ container }) => container?.published !== undefined);
  const obstacle =
    addresses.length === 0
      ? 'no listener of that etcd is known outside its container: check its --listen-client-urls'
      : "a container's IP can change, so do not save it";
  const howToReach = `${obstacle}. Publish the client port on 127.0.0.1, or run etcd-warden in etcd's network: ${COMPOSE_TUTORIAL}`;
  return {
    title: `connect to ${members.map(({ label }) => label).join(', ')}`,
    why: `etcd is running there, but this host does not reach it at ${endpoints.join(', ')}`,
    commands: addresses.length === 0 ? [] : [warden('status', '--endpoints', addresses.join(','))],
    notes: isPublished ? [NEIGHBOR_NOTE] : [NEIGHBOR_NOTE, howToReach],
    decision: true,
  };
}
