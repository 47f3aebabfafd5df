/** Detects members that are missing, dead, superfluous or foreign. Pure. */
import { knownQuorum, labelOf } from '../../etcd/cluster/cluster-view.ts';
import { isUnknown, majority, MAX_LAG, strayOf, unknownText, votersOf } from '../../etcd/cluster/voters.ts';
import { hex } from '../../etcd/ids.ts';
import type { ClusterView, Member, Stray } from '../../etcd/types.ts';
import { remedyWithNote } from '../../telemetry/findings/remedy.ts';
import { memberText } from '../../util/names.ts';
import { count, plural } from '../../util/words.ts';
import { MINUTE_MS } from '../../util/units.ts';
import type { Finding } from '../types.ts';
import { CHANGE_GRACE_MS, type Condition, type MembersObservation, RESTART_GRACE_MS } from './types.ts';

/** Reports failed voters. Without quorum only that is reported, because other findings would distract. */
export function absences({ view }: MembersObservation): Condition[] {
  const voters = votersOf(view);
  const missing = voters.filter((member) => !isPresent(member, view));
  // If quorum is unknown, the gaps of the check name the voters to query.
  if (!view.quorum) return knownQuorum(view) === undefined ? [] : [noQuorum(view)];
  const spare = voters.length - missing.length - majority(voters.length);
  const tolerance = spare > 0 ? `${spare} more may fail` : 'one more failure loses quorum';
  // A majority is healthy, even if it does not respond to this host.
  const left =
    spare < 0
      ? `${respondingText(view)} here, but the cluster has quorum: check the network between this host and the members`
      : `${respondingText(view)}, ${majority(voters.length)} are needed: ${tolerance}`;
  const conditions = missing.filter(({ started }) => !started).map((member) => unstarted(member, left, spare));
  // A member with a foreign etcd at its address has a finding of its own.
  const down = missing.filter((member) => member.started && strayOf(member, view) === undefined);
  if (down.length === 0) return conditions;
  const names = down.map(labelOf).join(', ');
  const [why = '', ...evidence] = down.map(whyMissing);
  return [
    {
      key: `down ${names}`,
      graceMs: RESTART_GRACE_MS,
      finding: {
        code: spare === 0 ? 'no-spare-member' : 'member-down',
        subject: names,
        measured: `${why}; ${left}`,
        cause: [...down.map(causeOfAbsence), spare === 0 ? respondingText(view) : left].join('; '),
        evidence,
        ...(down.every(({ reachable }) => reachable)
          ? remedyWithNote(
              `Check the etcd log on ${names}, and the network connection to the other members.`,
              'Do not restart any other member until this is fixed.',
            )
          : remedyWithNote(
              `Start etcd on ${names}: it keeps its data.`,
              'If it is already running, its log shows why it does not respond: `etcd-warden doctor --log FILE`. Replace a member only if its data or host is lost. Do not restart any other member until this is fixed.',
            )),
      },
    },
    ...conditions,
  ];
}

function noQuorum(view: ClusterView): Condition {
  const voters = votersOf(view);
  const unreachable = voters.filter(({ reachable }) => !reachable);
  const needed = majority(voters.length);
  const measured =
    voters.length - unreachable.length >= needed
      ? `${respondingText(view)}, but they do not agree on a leader: check the network between them`
      : `${respondingText(view)}, and ${needed} ${plural(needed, 'is', 'are')} needed`;
  return {
    key: 'no-quorum',
    graceMs: 0,
    finding: {
      code: 'no-quorum',
      measured,
      cause: [measured, ...unreachable.filter((member) => !isUnknown(member, view)).map(causeOfAbsence)].join('; '),
      evidence: unreachable.map((member) =>
        isUnknown(member, view) ? `${memberText(labelOf(member))} ${unknownText(member)}` : whyMissing(member),
      ),
    },
  };
}

/** Returns a summary such as `2 of 3 voters respond`. */
export function respondingText(view: Pick<ClusterView, 'members' | 'quorum' | 'strays'>): string {
  const voters = votersOf(view);
  const unknown = voters.filter((member) => isUnknown(member, view)).length;
  const responding = voters.filter((member) => member.reachable && (!view.quorum || member.error === undefined)).length;
  const rest = unknown === 0 ? '' : `, ${unknown} cannot be queried from this host`;
  return `${responding} of ${count(voters.length, 'voter')} ${plural(responding, 'responds', 'respond')}${rest}`;
}

/** Whether a voter responds, but is not part of a quorum. */
export function isExcluded({ reachable, learner, error, status }: Member): boolean {
  return reachable && !learner && (error !== undefined || status?.leader === 0n);
}

function isPresent(member: Member, view: Pick<ClusterView, 'strays'>): boolean {
  return member.reachable ? member.error === undefined : isUnknown(member, view);
}

function causeOfAbsence(member: Member): string {
  const { started, error, askedAt } = member;
  const isRefused = started && error?.connection === 'refused' && askedAt !== undefined;
  return isRefused ? `${memberText(labelOf(member))} refuses connections at ${askedAt}` : whyMissing(member);
}

function whyMissing(member: Member): string {
  const { reachable, error, askedAt } = member;
  const why = error?.message ?? 'no response';
  if (!member.started) return `${memberText(labelOf(member))} (${member.peerUrls.join(', ')}) was never started`;
  // Most errors name the address.
  const at = askedAt === undefined || why.includes(askedAt) ? '' : ` at ${askedAt}`;
  return `${memberText(labelOf(member))} ${reachable ? `responds${at}, but is not part of the quorum` : `does not respond${at}`}: ${why}`;
}

function unstarted(member: Member, left: string, spare: number): Condition {
  const id = hex(member.id);
  return {
    key: `unstarted ${id}`,
    graceMs: RESTART_GRACE_MS,
    finding: {
      code: spare === 0 && !member.learner ? 'no-spare-member' : 'member-unstarted',
      subject: id,
      measured: `${whyMissing(member)}${member.learner ? '' : `; ${left}`}`,
      remedy: `Start its etcd with --initial-cluster-state=existing and the peer URL ${member.peerUrls.join(',')}, or remove it.`,
    },
  };
}

/** Reports learners that were never promoted, and an even number of voters. */
export function composition({ view }: MembersObservation): Condition[] {
  const learners = view.members.filter(({ learner }) => learner);
  const voters = votersOf(view);
  // A learner with no address reachable from this host was not queried, and may be healthy.
  const known = learners.filter((member) => !isUnknown(member, view));
  const conditions = known.map((member): Condition => {
    if (!member.started) return unstarted(member, '', 0);
    const label = labelOf(member);
    const ready = member.lag !== undefined && member.lag <= MAX_LAG;
    const state =
      member.lag === undefined
        ? `does not respond: ${member.error?.message ?? 'no response'}`
        : ready
          ? 'has caught up'
          : `is ${member.lag} raft entries behind`;
    return {
      key: `learner ${hex(member.id)}`,
      graceMs: CHANGE_GRACE_MS,
      // The learner may still be catching up.
      ...(ready || member.lag === undefined ? {} : { needsTime: true }),
      finding: { code: 'learner-left', subject: label, measured: `${label} is still a learner, and ${state}` },
    };
  });
  // A learner or an unstarted member indicates an unfinished membership change, which has its own finding.
  if (voters.length === 0 || voters.length % 2 === 1 || learners.length > 0 || voters.some(({ started }) => !started)) return conditions;
  const tolerated = voters.length - majority(voters.length);
  const measured =
    voters.length === 2
      ? 'the cluster has 2 voters: if either fails, it accepts no writes'
      : `the cluster has ${voters.length} voters and tolerates ${count(tolerated, 'failure')}, as with ${voters.length - 1}`;
  return [...conditions, { key: 'even', graceMs: CHANGE_GRACE_MS, finding: { code: 'even-voters', measured } }];
}

export function strayConditions({ view }: MembersObservation): Condition[] {
  return view.strays.map((stray) => {
    const { endpoint, memberId, advertisedBy, removed } = stray;
    const key = `stray ${endpoint}`;
    if (removed)
      return {
        key,
        graceMs: RESTART_GRACE_MS,
        finding: {
          code: 'removed-member',
          subject: endpoint,
          measured: `member ${hex(memberId)} responds at ${endpoint}, but is not in the member list`,
          ...remedyWithNote(
            `Stop etcd at ${endpoint}, and move its data aside.`,
            'Then remove the address from the client configurations.',
          ),
        },
      };
    return {
      key,
      graceMs: 0,
      finding: {
        ...foreignMember(stray, view),
        ...(advertisedBy === undefined
          ? { remedy: `No member advertises ${endpoint}: find out which cluster responds there, and correct the configured endpoints.` }
          : {
              ...remedyWithNote(
                `${advertisedBy} was probably started as a new cluster.`,
                'Replace it: its wrong data is moved aside, and it resyncs from the other members.',
              ),
            }),
      },
    };
  });
}

/** Reports endpoints that belong to no member. While a member is down, such an endpoint may be an alias of that member. */
export function deadEndpoints({ view }: MembersObservation): Condition[] {
  if (view.members.some(({ reachable }) => !reachable)) return [];
  return view.silent.map(({ endpoint, error }) => ({
    key: `silent ${endpoint}`,
    graceMs: RESTART_GRACE_MS,
    finding: {
      code: 'endpoint-silent',
      subject: endpoint,
      measured: `${endpoint} does not respond (${error.message}), and no member advertises it`,
      ...remedyWithNote(
        `Correct or remove the endpoint ${endpoint} in the configuration.`,
        'If a member is being replaced there, finish that instead.',
      ),
    },
  }));
}

/** Clients probably use the same endpoints, so they may have lost etcd although it is healthy. */
export function allEndpointsDead(endpoints: readonly string[]): Finding {
  const subject = endpoints.join(', ');
  return {
    code: 'endpoint-silent',
    subject,
    measured: `no configured endpoint responds (${subject}), although all members do; clients that connect there cannot reach etcd`,
    ...remedyWithNote(
      `Check the load balancer, proxy or DNS name of ${subject}.`,
      'If the address is no longer in use, list the members in `endpoints`. Backups continue through the members that were discovered earlier.',
    ),
  };
}

function foreignMember(stray: Stray, view: ClusterView): Finding {
  return {
    code: 'foreign-member',
    subject: stray.advertisedBy ?? stray.endpoint,
    measured: `${foreignText(stray, view)}; ${respondingText(view)}`,
  };
}

function foreignText({ endpoint, clusterId, advertisedBy }: Stray, view: Pick<ClusterView, 'clusterId'>): string {
  const whose = advertisedBy === undefined ? endpoint : `${endpoint}, which ${advertisedBy} advertises`;
  return clusterId === view.clusterId
    ? `a different etcd with the same cluster ID responds at ${whose}`
    : `a member of cluster ${hex(clusterId)}, not of ${hex(view.clusterId)}, responds at ${whose}`;
}

// Tells a dead voter from one that restarts, from the daemon's probes.

/** Longer than a slow reboot. With the minute between probes and that of `notify.after`, operators hear after 15 to 17 minutes. */
export const DEAD_VOTER_MS: number = 14 * MINUTE_MS;

export const DEAD_VOTER_CODES: ReadonlySet<string> = new Set<Finding['code']>(['member-down', 'no-spare-member']);

/** Returns the voters that are down or cut off from their peers. */
export function missingVotersOf(view: ClusterView): Member[] {
  return votersOf(view).filter((member) => !isPresent(member, view) || isExcluded(member));
}

/** @param absenceMs the longest time for which one voter has been missing without a break */
export function evaluateDeadVoters(view: ClusterView, absenceMs: number): Finding[] {
  if (absenceMs < DEAD_VOTER_MS) return [];
  // A probe without reads sets no error for a voter that has lost its leader.
  const error = { code: 'no-quorum', message: 'it has no leader' } as const;
  const members = view.members.map((member) => (isExcluded(member) ? { ...member, error: member.error ?? error } : member));
  const findings = absences({ view: { ...view, members }, samples: new Map() }).map(({ finding }) => finding);
  return findings.filter(({ code }) => DEAD_VOTER_CODES.has(code));
}
