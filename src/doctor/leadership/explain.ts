/** Explains leader changes: their cost, the suspect, the evidence, and the causes that are ruled out. Pure. */
import { plural, times } from '../../util/plural.ts';
import { formatDurationShort } from '../../util/units.ts';
import type { Finding } from '../types.ts';
import { type InstabilityCause, type Diagnosis, hasSlowDisk, isStarved, slowLinks, type MemberStats } from './cause.ts';
import type { ElectionCount } from './leader-changes.ts';
import { DEFAULT_RAFT_TIMINGS, type Timings, timingsText } from './timings.ts';
import { busyText, fsyncText, lateText, linksText, namesOf, networkText } from './messages.ts';

export interface Incident {
  readonly elections: ElectionCount;
  readonly failedWrites: number;
  readonly diagnosis: Diagnosis;
  /** The members, with the stats that led to the diagnosis. */
  readonly members: readonly MemberStats[];
  /** The names of members without metrics. */
  readonly missing: readonly string[];
  /** Undefined if the current timings are unknown. */
  readonly current: Timings | undefined;
  readonly wanted: Timings;
}

/** Members wait between one and two election timeouts, and then elect a leader almost immediately. */
const TIMEOUTS_PER_ELECTION = 1.5;

export function explain(code: 'leader-changes' | 'leader-changed', incident: Incident): Finding {
  const { diagnosis } = incident;
  const known = diagnosis.atFault.length > 0 && diagnosis.atFault.length < incident.members.length;
  return {
    code,
    subject: known ? namesOf(diagnosis.atFault) : undefined,
    measured: costText(incident),
    evidence: [suspectText(incident), ...EVIDENCE[diagnosis.cause](incident), timingsAdvice(incident)].filter((one) => one !== undefined),
    remedy: REMEDIES[diagnosis.cause](incident),
  };
}

/** The timings are wrong only if the network between the members needs more time than they allow. */
export function needsTimings({
  diagnosis,
  wanted,
  current = DEFAULT_RAFT_TIMINGS,
}: Pick<Incident, 'diagnosis' | 'wanted' | 'current'>): boolean {
  return diagnosis.cause === 'network' && wanted.electionMs > current.electionMs;
}

function costText({ elections: { count, ms }, failedWrites: failed, current = DEFAULT_RAFT_TIMINGS }: Incident): string {
  const stopped = Math.min(ms, count * current.electionMs * TIMEOUTS_PER_ELECTION);
  const writes = failed === 0 ? '' : `, and ${failed} ${plural(failed, 'write')} failed`;
  return `the leader changed ${times(count)} in ${formatDurationShort(ms)}: about ${formatDurationShort(stopped)} without writes${writes}`;
}

const CAUSE_TEXTS: Readonly<Record<InstabilityCause, string>> = {
  restarts: 'etcd was restarted',
  disk: 'the disk is too slow',
  process: 'etcd stalls repeatedly, because it is paused or starved of CPU',
  network: 'the network is slow or loses packets',
  unclear: '',
};

function suspectText({ diagnosis: { cause, atFault }, members }: Incident): string {
  if (cause === 'unclear') return 'the metrics do not show the cause';
  if (atFault.length === 1) return `the suspect is ${namesOf(atFault)}: ${CAUSE_TEXTS[cause]}`;
  if (cause === 'network')
    return atFault.length === 0 || atFault.length === members.length
      ? 'the suspect is not a single member, but the shared network: it is slow or loses packets'
      : `the suspect is the network between ${namesOf(atFault)}`;
  return `the suspect is not a single member, but something that ${namesOf(atFault)} share: on each of them, ${CAUSE_TEXTS[cause]}`;
}

const EVIDENCE: Readonly<Record<InstabilityCause, (incident: Incident) => readonly (string | undefined)[]>> = {
  restarts: ({ diagnosis: { atFault } }) =>
    atFault.map(({ name, span }) => `${name} was started ${formatDurationShort(span.ageMs ?? 0)} ago`),
  disk: ({ members, diagnosis: { atFault } }) => [
    fsyncText(atFault),
    fsyncText(members.filter((one) => !atFault.includes(one))),
    lateText(members),
    ruledOut('the network', networkText(members)),
  ],
  process: ({ members, diagnosis: { atFault } }) => [
    lateText(members),
    ...atFault.filter((one) => isStarved(one, members)).map((one) => busyText(one, members)),
    // A process that is starved of CPU is late to notice that an fsync has completed.
    atFault.some(hasSlowDisk) ? undefined : ruledOut("the disk, which etcd's log blames", fsyncText(atFault)),
    atFault.some(({ span }) => span.lateHeartbeats > 0) ? 'not the network: a heartbeat counts as late before it is sent' : undefined,
  ],
  network: ({ members }) => {
    const slow = slowLinks(members);
    return [
      slow.length > 0 ? linksText(slow, members) : undefined,
      ruledOut('a disk', fsyncText(members)),
      `not the CPU: ${members.some(({ span }) => span.lateHeartbeats > 0) ? 'few' : 'no'} heartbeats were sent late`,
    ];
  },
  unclear: ({ members, missing }) => [
    missing.length > 0 ? `${missing.join(', ')} returned no metrics, and may be the cause` : undefined,
    lateText(members),
    fsyncText(members),
    networkText(members),
  ],
};

function ruledOut(what: string, why: string | undefined): string | undefined {
  return why && `not ${what}: ${why}`;
}

function timingsAdvice(incident: Incident): string | undefined {
  const { diagnosis, wanted, current } = incident;
  const assumed =
    current === undefined ? `, if they have etcd's defaults (${timingsText(DEFAULT_RAFT_TIMINGS)})` : ` from ${timingsText(current)}`;
  if (needsTimings(incident)) return `the usual round trips need ${timingsText(wanted)}: raise them on all members${assumed}`;
  switch (diagnosis.cause) {
    case 'disk':
      return `do not raise the timings: that would only hide the slow disk. The network needs no more than ${timingsText(wanted)}`;
    case 'process':
      return `do not raise the timings: that would only hide the pauses. The network needs no more than ${timingsText(wanted)}`;
    case 'network':
      return `the timings are not the cause: the round trips need no more than ${timingsText(wanted)}`;
    default:
      return undefined;
  }
}

const REMEDIES: Readonly<Record<InstabilityCause, (incident: Incident) => string>> = {
  restarts: ({ diagnosis: { atFault } }) => `Check the etcd log on ${namesOf(atFault)} to find out why etcd exited.`,
  disk: ({ diagnosis: { atFault } }) =>
    `Find out what else writes to the disk of ${namesOf(atFault)}. Move that workload to a different disk, or etcd to a faster one.`,
  process: ({ diagnosis: { atFault } }) =>
    atFault.length === 1
      ? `Find out what starves etcd of CPU on ${namesOf(atFault)}: a CPU limit, a busy host, swapping, or a hypervisor that suspends the VM.`
      : `Check what the hosts of ${namesOf(atFault)} share: a hypervisor, storage, a CPU limit or a job that runs on all of them.`,
  network: (incident) =>
    needsTimings(incident)
      ? 'If the distance between the members is the cause, raise the timings in the order below. Otherwise fix the network first.'
      : 'Find out where packets between the members are lost or delayed.',
  unclear: () => 'Rerun this check while the leader is changing, or pass the etcd log to `etcd-warden doctor --log FILE`.',
};
