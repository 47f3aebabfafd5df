/** Builds the findings for etcd's alarms. Their text says as much as the observer knows. */
import { labelOf } from '../../etcd/cluster/cluster-view.ts';
import type { ClusterView } from '../../etcd/types.ts';
import type { Finding } from '../types.ts';
import type { MaintenanceFacts } from './facts.ts';

const ALARM_CODES = { CORRUPT: 'corrupt-alarm', NOSPACE: 'no-space' } as const;
type Alarm = keyof typeof ALARM_CODES;

/** @param detail continues the sentence */
export function alarmFinding(alarm: Alarm, detail = ''): Finding {
  return { code: ALARM_CODES[alarm], measured: `the ${alarm} alarm is active${detail}` };
}

/** A probe shows which members raised the alarm. */
export function probedAlarm(alarm: Alarm, { alarms, members }: ClusterView): Finding[] {
  const ids = alarms.filter(({ type }) => type === alarm).map(({ memberId }) => memberId);
  if (ids.length === 0) return [];
  const nameOf = (id: bigint): string => labelOf(members.find((member) => member.id === id) ?? { id, name: '' });
  if (alarm === 'NOSPACE') {
    const subject = ids.map(nameOf).join(', ');
    return [{ ...alarmFinding(alarm, ` for ${subject}`), subject, cause: `the database of ${subject} exceeded its quota` }];
  }
  const names = ids.filter((id) => id !== 0n).map(nameOf);
  const cause = `etcd has found different data on its members, and names ${names.join(', ') || 'none of them'}`;
  return [{ ...alarmFinding(alarm, names.length === 0 ? ', but names no member' : ` for ${names.join(', ')}`), cause }];
}

/** A daemon knows what its maintenance does about an alarm. */
export function monitoredAlarms(maintenance: MaintenanceFacts): Finding[] {
  const { corrupt, noSpace } = maintenance.signals ?? {};
  const suspended = 'maintenance is suspended until an operator has repaired the cluster';
  const findings: Finding[] = [];
  if (corrupt === true) findings.push(alarmFinding('CORRUPT', `: members have different data, so ${suspended}`));
  if (noSpace === true) findings.push(alarmFinding('NOSPACE', `: etcd accepts no writes${whyNotRecovered(maintenance)}`));
  return findings;
}

function whyNotRecovered({ enabled, overdue, last, error }: MaintenanceFacts): string {
  if (!enabled) return '; maintenance is disabled';
  if (overdue !== undefined) return `; not recovered yet: ${overdue}`;
  const recovery = last?.noSpace === true ? last : undefined;
  const obstacle = error ?? recovery?.failure ?? recovery?.refusals[0];
  return obstacle === undefined ? '' : `; not recovered yet: ${obstacle.message}`;
}
