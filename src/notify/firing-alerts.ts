/**
 * Reads back the alerts that fire in Alertmanager. A restarted daemon, a new active daemon and the pod of a CronJob do
 * not know what was sent before them, and Alertmanager resolves an alert that nobody sends again.
 */
import { isDeepStrictEqual } from 'node:util';
import type { Receiver } from '../config/types.ts';
import { WardenError } from '../errors.ts';
import { isRecord, tryParseJson } from '../util/values.ts';
import { ALERT_NAME_PREFIX, alertsAddress } from './send.ts';
import { post, requireSuccess } from './post.ts';
import type { Condition, Notice } from './types.ts';

/** Enough for several thousand alerts. */
const MAX_REPLY_BYTES = 4 * 1024 * 1024;

/** @throws WardenError if the receiver does not list alerts, for example behind a proxy that allows only POST */
export async function fetchFiringAlerts({ url, labels = {} }: Receiver, signal: AbortSignal): Promise<Notice[]> {
  const address = new URL(alertsAddress(url.read()));
  address.searchParams.append('filter', `alertname=~"${ALERT_NAME_PREFIX}.+"`);
  const reply = await post({ url: address.href, body: undefined, maxReplyBytes: MAX_REPLY_BYTES }, signal);
  requireSuccess(reply, address.host);
  const alerts = tryParseJson(reply.body);
  if (!Array.isArray(alerts)) throw new WardenError('failed', `${address.host} did not respond with a list of alerts`);
  return alerts.flatMap((alert) => noticeOf(alert, labels) ?? []);
}

/** Returns undefined unless etcd-warden sent the alert with these labels. The Prometheus rules use some of the same names. */
function noticeOf(alert: unknown, labels: Receiver['labels']): Notice | undefined {
  if (!isRecord(alert) || !isRecord(alert['labels']) || !isRecord(alert['annotations'])) return undefined;
  const { alertname, severity, cluster, ...otherLabels } = alert['labels'];
  const { summary, next, host, sender } = alert['annotations'];
  const sinceMs = Date.parse(String(alert['startsAt']));
  const isFromRule = (alert['generatorURL'] ?? '') !== '';
  if (isFromRule || !isDeepStrictEqual(otherLabels, labels)) return undefined;
  if (typeof alertname !== 'string' || !alertname.startsWith(ALERT_NAME_PREFIX)) return undefined;
  if ((severity !== 'critical' && severity !== 'warning') || typeof summary !== 'string' || Number.isNaN(sinceMs)) return undefined;
  const words = alertname.slice(ALERT_NAME_PREFIX.length).split(/(?=[A-Z])/);
  return {
    cluster: typeof cluster === 'string' ? cluster : undefined,
    code: words.join('-').toLowerCase(),
    severity,
    text: summary,
    steps: typeof next === 'string' ? [{ title: next, commands: [] }] : [],
    host: typeof host === 'string' ? host : undefined,
    sender: typeof sender === 'string' ? sender : undefined,
    sinceMs,
    resolved: false,
  };
}

/** These are the labels of an alert. */
export function isSameAlert(a: Condition, b: Condition): boolean {
  return a.cluster === b.cluster && a.code === b.code && a.severity === b.severity;
}

/** All hosts share one alert. If another host sent it last, that host still has the problem, and will resolve it itself. */
export function resolvesOtherHost(notice: Notice, firing: readonly Notice[]): boolean {
  if (!notice.resolved || notice.host === undefined) return false;
  return firing.some((alert) => isSameAlert(alert, notice) && alert.host !== undefined && alert.host !== notice.host);
}

/** @param firing undefined if Alertmanager does not list its alerts */
export function mayBeSentByOther(notice: Notice, sender: string, firing: readonly Notice[] | undefined): boolean {
  return firing === undefined || firing.some((alert) => isSameAlert(alert, notice) && alert.sender !== sender);
}
