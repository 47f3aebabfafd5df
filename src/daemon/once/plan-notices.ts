/** Applies the planner to the record of earlier runs, for one receiver, and words what a single run tells it. Pure. */
import type { Receiver } from '../../config/types.ts';
import { isSameAlert, resolvesOtherHost } from '../../notify/firing-alerts.ts';
import { type Host, type SentNotice, titleOf } from '../../notify/sent-notice.ts';
import { planAction, planTakeover, type ProblemState, stateOfAbsent, worsens } from '../../notify/planner.ts';
import type { Condition, IsUnchecked, Notice } from '../../notify/types.ts';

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
  const ofCluster = firing.filter((alert) => alert.cluster === cluster);
  const takenOver = planTakeover(ofCluster, own, isUnchecked);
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
  if (earlier?.severity === severity && actionFor(earlier, 'present', facts) === 'wait')
    return { entry: { ...earlier, host, untilMs, storeIds, receiverId } };
  const sinceMs = Math.min(earlier?.sinceMs ?? nowMs, nowMs);
  const entry = { receiver, code, severity, sinceMs, sentMs: nowMs, host, untilMs, storeIds, receiverId };
  return { notice: { ...condition, sinceMs, resolved: false }, entry };
}

function decideAbsent(entry: SentNotice, facts: NoticeFacts): Decision {
  const { cluster, conditions, firing, nowMs } = facts;
  const { code, severity, host, sentMs, untilMs = nowMs } = entry;
  const problem = { cluster, code, severity, host, sinceMs: Math.min(entry.sinceMs, nowMs) };
  const state = stateOfAbsent(problem, facts.isUnchecked({ ...problem, sentMs }), conditions);
  // The Jobs of a CronJob share one record. The other node may never get a Job again, so its problem does not last for ever.
  const isOfOtherNode = host !== undefined && host !== facts.host.label;
  const action = actionFor(entry, state, facts, state === 'gone' && isOfOtherNode && nowMs < untilMs);
  if (action === 'wait') return { entry };

  const where = host === undefined ? '' : `on ${host}: `;
  if (action === 'fire') {
    const recalled = { ...problem, text: `${where}${titleOf(entry)}`, resolved: false };
    const alert = firing.find((each) => isSameAlert(each, recalled)) ?? recalled;
    return { notice: { ...alert, isUnchecked: true }, entry: { ...entry, untilMs: expiryOf(facts) } };
  }
  const worse = conditions.find((condition) => worsens(condition, problem));
  if (worse !== undefined) return { notice: { ...problem, text: `${where}this problem has become ${worse.code}`, resolved: true } };
  const text = isOfOtherNode
    ? `the latest run, on ${facts.host.label}, does not have this problem; ${host} has not been checked again`
    : `${where}the latest run no longer has this problem`;
  return { notice: { ...problem, text, resolved: true } };
}

/** Each run resends its alerts, because they last only until the next one. */
function actionFor({ sentMs }: SentNotice, state: ProblemState, { receiver, nowMs, repeatMs }: NoticeFacts, isDelayed = false) {
  return planAction({ state, sentAgoMs: nowMs - sentMs, isDelayed, receiver, repeatMs: receiver === 'alertmanager' ? 0 : repeatMs });
}

/** The record holds only integers. */
function expiryOf({ nowMs, ttlMs }: NoticeFacts): number {
  return Math.round(nowMs + ttlMs);
}
