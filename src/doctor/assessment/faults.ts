/** Selects the reasons why `status` fails. Other findings are warnings. */
import { knownQuorum, QUORUM_UNKNOWN } from '../../etcd/cluster/cluster-view.ts';
import type { ClusterView, Member } from '../../etcd/types.ts';
import { CERTIFICATE_FAULT_CODES } from '../../telemetry/findings/certificates.ts';
import { FINDINGS, type FindingCode } from '../../telemetry/findings/findings.ts';
import { RECOVERY_FINDINGS } from '../../telemetry/findings/members.ts';
import { REPLICATION_FAULT_CODES } from '../members/evaluate.ts';
import type { Finding } from '../types.ts';
import { type Assessment, endsProtection } from './assess.ts';
import { alarmFinding } from './alarms.ts';
import { evaluateRejections } from '../backups/evaluate.ts';

/** A reason for exit code 1. */
export interface Fault {
  /** The findings that explain this fault. */
  readonly codes: readonly FindingCode[];
  /** The message to print if none of those findings is present. */
  readonly otherwise: string;
}

const ALWAYS_FAILING: ReadonlySet<FindingCode> = new Set([
  ...REPLICATION_FAULT_CODES,
  'backups-hidden',
  'identity-mismatch',
  'writes-left-behind',
]);
/** With a recent backup in another store, these only mean that one store is behind, unless it has been for too long. */
const ONE_STORE_CODES: ReadonlySet<FindingCode> = new Set(['no-backup', 'backups-unknown', 'too-old', 'store-missing']);
/** The finding for a member can be more specific than "unhealthy". */
const UNHEALTHY_CODES = ['member-down', 'no-spare-member', 'foreign-member', 'removed-member', 'endpoint-silent'] as const;
/** These explain a probe that reached no member. */
const UNPROBED_CODES = [...CERTIFICATE_FAULT_CODES, 'cluster-unreachable', 'no-quorum'] as const;

/** @param unhealthy the names of the members whose probe failed */
export function clusterFaults({ findings }: Assessment, view: ClusterView | undefined, unhealthy: readonly string[]): Fault[] {
  const faults = findings.filter(failsCluster).map(faultOf);
  if (view === undefined) return [...faults, { codes: UNPROBED_CODES, otherwise: 'the members cannot be queried' }];

  const quorum = knownQuorum(view);
  if (quorum === undefined) faults.push({ codes: [], otherwise: QUORUM_UNKNOWN });
  if (quorum === false) faults.push({ codes: ['no-quorum'], otherwise: 'no quorum' });

  const alarms = new Set(view.alarms.map(({ type }) => type));
  if (alarms.has('CORRUPT')) faults.push(faultOf(alarmFinding('CORRUPT')));
  if (alarms.has('NOSPACE')) faults.push(faultOf(alarmFinding('NOSPACE')));
  return [...faults, ...memberFaults(view, unhealthy)];
}

export function backupFaults({ findings, backups }: Assessment, nowMs: number): Fault[] {
  if (backups === undefined) return [];
  const verified = backups.inventory?.newestVerified;
  const hasRecentCopy = verified !== undefined && nowMs - verified.timeMs <= backups.maxAgeMs;
  const isOnlyBehind = hasRecentCopy && evaluateRejections(backups, nowMs).length === 0;
  const failing = findings.filter(endsProtection).filter(({ code }) => !isOnlyBehind || !ONE_STORE_CODES.has(code));
  const shortfalls = findings.filter(({ isShortfall }) => isShortfall);
  const faults = [...failing, ...shortfalls].map(faultOf);
  if (backups.foreign !== undefined) faults.push({ codes: [], otherwise: 'the backups do not belong to this cluster' });
  return faults;
}

function failsCluster({ code, role }: Finding): boolean {
  const hasRival = code in RECOVERY_FINDINGS && FINDINGS[code].verdict === 'bad';
  return role === 'cause' || hasRival || ALWAYS_FAILING.has(code);
}

/** A member that its peers are connected to is up, even if this host cannot reach it. */
function memberFaults({ members }: ClusterView, unhealthy: readonly string[]): Fault[] {
  const presenceOf = (name: string): Member['presence'] => members.find((member) => member.name === name)?.presence;
  const unreached = unhealthy.filter((name) => presenceOf(name) === 'unknown');
  const down = unhealthy.filter((name) => presenceOf(name) !== 'unknown' && presenceOf(name) !== 'connected');
  const faults: Fault[] = [];
  if (unreached.length > 0) faults.push({ codes: [], otherwise: `${unreached.join(', ')} cannot be queried from this host` });
  if (down.length > 0) faults.push({ codes: UNHEALTHY_CODES, otherwise: `unhealthy members: ${down.join(', ')}` });
  return faults;
}

function faultOf({ code, measured }: Finding): Fault {
  return { codes: [code], otherwise: measured };
}
