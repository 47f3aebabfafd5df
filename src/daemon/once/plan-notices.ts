/** Decides what a single run tells one receiver, from what earlier runs told it. Pure. */
import type { Receiver } from '../../config/types.ts';
import { isSameAlert, resolvesOtherHost } from '../../notify/firing-alerts.ts';
import type { Host } from '../../notify/host.ts';
import { type SentNotice, titleOf } from '../../notify/sent-notice.ts';
import type { Condition, IsUnchecked, Notice } from '../../notify/types.ts';
import { isWorseForm } from '../../telemetry/findings/worse-forms.ts';

interface NoticeFacts {
  readonly cluster: string;
  readonly receiver: Receiver['kind'];
  readonly receiverId: string | undefined;
  readonly conditions: readonly Condition[];
  readonly isUnchecked: IsUnchecked;
  readonly host: Host;
  readonly storeIds: readonly string[];
  /** What this receiver was told by earlier runs. */
  readonly before: readonly SentNotice[];
  /** The alerts that Alertmanager lists. Empty for other receivers. */
  readonly firing: readonly Notice[];
  readonly nowMs: number;
  readonly repeatMs: number;
  /** The next run is expected within this time. */
  readonly ttlMs: number;
}

/** What to send about one problem, and what to record. */
interface Decision {
  readonly notice?: Notice;
  readonly entry?: SentNotice;
}

/** @returns the notices to send, and the receiver's record once it has accepted them */
export function planNotices(facts: NoticeFacts): { readonly due: Notice[]; readonly after: SentNotice[] } {
  const { cluster, conditions, before, firing, isUnchecked } = facts;
  const absent = before.filter((entry) => !conditions.some(({ code }) => code === entry.code));
  const decisions = [...conditions.map((each) => decidePresent(each, facts)), ...absent.map((each) => decideAbsent(each, facts))];
  const own = decisions.flatMap(({ notice }) => notice ?? []);
  // The record may be out of reach. These are not recorded, because the run resends them only while they fire.
  const unrecorded = firing.filter((alert) => alert.cluster === cluster && !own.some(({ code }) => code === alert.code));
  const takenOver = unrecorded.filter(isUnchecked).map((alert) => ({ ...alert, isUnchecked: true }));
  return {
    due: [...own.filter((notice) => !resolvesOtherHost(notice, firing)), ...takenOver],
    after: decisions.flatMap(({ entry }) => entry ?? []),
  };
}

function decidePresent(condition: Condition, facts: NoticeFacts): Decision {
  const { receiver, before, nowMs, storeIds, receiverId } = facts;
  const { code, severity, host } = condition;
  const earlier = before.find((entry) => entry.code === code);
  const untilMs = receiver === 'alertmanager' || host !== undefined ? expiryOf(facts) : undefined;
  if (earlier?.severity === severity && !isRepeatDue(earlier, facts)) return { entry: { ...earlier, host, untilMs, storeIds, receiverId } };
  const sinceMs = Math.min(earlier?.sinceMs ?? nowMs, nowMs);
  const entry = { receiver, code, severity, sinceMs, sentMs: nowMs, host, untilMs, storeIds, receiverId };
  return { notice: { ...condition, sinceMs, resolved: false }, entry };
}

function decideAbsent(entry: SentNotice, facts: NoticeFacts): Decision {
  const { cluster, receiver, firing, nowMs } = facts;
  const { code, severity, host, untilMs = nowMs } = entry;
  const problem = { cluster, code, severity, host, sinceMs: Math.min(entry.sinceMs, nowMs) };
  const where = host === undefined ? '' : `on ${host}: `;

  if (facts.isUnchecked({ ...problem, sentMs: entry.sentMs })) {
    if (receiver !== 'alertmanager') return { entry };
    const recalled = { ...problem, text: `${where}${titleOf(entry)}`, resolved: false };
    const alert = firing.find((each) => isSameAlert(each, recalled)) ?? recalled;
    return { notice: { ...alert, isUnchecked: true }, entry: { ...entry, untilMs: expiryOf(facts) } };
  }

  const worse = facts.conditions.find((condition) => isWorseForm(condition.code, code));
  if (worse !== undefined) {
    // Alertmanager would page for both forms. Other receivers get the ending with that of the worse form.
    if (receiver !== 'alertmanager') return { entry };
    return { notice: { ...problem, text: `${where}this problem has become ${worse.code}`, resolved: true } };
  }

  // The Jobs of a CronJob share one record. The other node may never get a Job again, so its problem does not last for ever.
  const isOfOtherNode = host !== undefined && host !== facts.host.label;
  if (isOfOtherNode && nowMs < untilMs) return { entry };
  const text = isOfOtherNode
    ? `the latest run, on ${facts.host.label}, does not have this problem; ${host} has not been checked again`
    : `${where}the latest run no longer has this problem`;
  return { notice: { ...problem, text, resolved: true } };
}

function isRepeatDue({ sentMs }: SentNotice, { receiver, nowMs, repeatMs }: NoticeFacts): boolean {
  // Alertmanager suppresses repeats itself, and resolves an alert that is not sent again.
  if (receiver === 'alertmanager') return true;
  const isFromWrongClock = sentMs > nowMs;
  return isFromWrongClock || nowMs - sentMs >= repeatMs;
}

/** The record holds only integers. */
function expiryOf({ nowMs, ttlMs }: NoticeFacts): number {
  return Math.round(nowMs + ttlMs);
}
