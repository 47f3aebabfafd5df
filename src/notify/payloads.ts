/** Formats notifications for each kind of receiver, and interprets the receiver's response. */
import { createHmac } from 'node:crypto';
import type { Receiver } from '../config/types.ts';
import { stepJson } from '../step.ts';
import { tryParseJson } from '../util/fallback.ts';
import { nextStepText } from './next-step.ts';
import type { OutgoingRequest } from './post.ts';
import type { Notice } from './types.ts';
import { clusterText } from '../util/names.ts';

/** WeCom accepts 2048 bytes, the others ten times as many. */
const MAX_TEXT_BYTES = 2_000;
/** Alertmanager resolves an alert that is not resent within this time. */
export const ALERT_TTL_MS = 15 * 60_000;

/** Alertmanager ignores a resolution whose end is in its own future, so the end allows for a clock that is this far ahead. */
const CLOCK_SKEW_MS = 60_000;

export const ALERT_NAME_PREFIX = 'EtcdWarden';

type Escape = Readonly<Record<string, string>>;

const PLAIN: Escape = {};
/** Chat services would treat `<at …>`, `<@…>` and `<!channel>` as mentions. */
const NO_MENTIONS: Escape = { '<': '<\u200b' };
const FOR_SLACK: Escape = { '&': '&amp;', '<': '&lt;', '>': '&gt;' };

export function messageFor(
  kind: Receiver['kind'],
  notices: readonly Notice[],
  to: { url: string; secret: string | undefined; nowMs: number },
): OutgoingRequest {
  const { url, secret, nowMs } = to;
  const text = (escape: Escape): string => textOf(notices, escape);
  switch (kind) {
    case 'webhook':
      return {
        url,
        body: { source: 'etcd-warden', text: text(PLAIN), notices: notices.map(fields) },
        ...(secret === undefined ? {} : { token: secret }),
      };
    case 'alertmanager':
      return { url: alertsAddress(url), body: notices.map((notice) => alert(notice, nowMs)) };
    case 'slack':
      return { url, body: { text: text(FOR_SLACK), mrkdwn: false } };
    case 'dingtalk': {
      const address = new URL(url);
      if (secret !== undefined) {
        address.searchParams.set('timestamp', String(nowMs));
        address.searchParams.set('sign', hmac(secret, `${nowMs}\n${secret}`));
      }
      return { url: address.href, body: { msgtype: 'text', text: { content: text(NO_MENTIONS) } } };
    }
    case 'feishu': {
      const timestamp = String(Math.floor(nowMs / 1000));
      const signed = secret === undefined ? {} : { timestamp, sign: hmac(`${timestamp}\n${secret}`, '') };
      return { url, body: { ...signed, msg_type: 'text', content: { text: text(NO_MENTIONS) } } };
    }
    case 'wecom':
      return { url, body: { msgtype: 'text', text: { content: text(NO_MENTIONS) } } };
  }
}

/** With these codes, a chat service says that its rate limit is exceeded. */
const RATE_LIMIT_CODES = { dingtalk: [130_101, 410_100], feishu: [11_232], wecom: [45_009] };

export function isRateLimited(kind: Receiver['kind'], response: string): boolean {
  if (kind !== 'dingtalk' && kind !== 'feishu' && kind !== 'wecom') return false;
  return RATE_LIMIT_CODES[kind].includes(Number(codeOf(tryParseJson(response))));
}

function codeOf(parsed: unknown): unknown {
  const reply = Object(parsed) as Record<string, unknown>;
  return reply['errcode'] ?? reply['code'] ?? reply['StatusCode'];
}

/** Some receivers respond with status 200 and an error code. @returns the error, or undefined on success */
export function rejection(kind: Receiver['kind'], response: string): string | undefined {
  if (kind !== 'dingtalk' && kind !== 'feishu' && kind !== 'wecom') return undefined;
  const parsed = tryParseJson(response);
  if (parsed === undefined) return 'the response is not JSON';
  const reply = Object(parsed) as Record<string, unknown>;
  const code = codeOf(parsed);
  const detail = reply['errmsg'] ?? reply['msg'] ?? reply['StatusMessage'];
  return code !== undefined && Number(code) === 0 ? undefined : `code ${oneLine(String(code))}: ${oneLine(String(detail))}`.slice(0, 300);
}

/** Formats one line per notice, as many as fit after escaping. */
function textOf(notices: readonly Notice[], escape: Escape): string {
  const lines = notices.map((notice) => {
    const { cluster, code, severity, text, resolved } = notice;
    const next = nextOf(notice);
    const subject = cluster === undefined ? '' : `${clusterText(cluster)}: `;
    return oneLine(
      `[etcd-warden ${resolved ? 'resolved' : severity}] ${subject}${text} (${code})${next === undefined ? '' : `. Next: ${next}`}`,
    );
  });
  let result = '';
  for (const [index, plain] of lines.entries()) {
    const more = `and ${lines.length - index} more`;
    const line = escaped(plain, escape);
    if (Buffer.byteLength(`${result}\n${line}\n${more}`) > MAX_TEXT_BYTES)
      return result === '' ? truncate(plain, escape) : `${result}\n${more}`;
    result = result === '' ? line : `${result}\n${line}`;
  }
  return result;
}

function nextOf({ cluster, resolved, steps = [] }: Notice): string | undefined {
  return resolved ? undefined : nextStepText(steps, cluster);
}

function escaped(text: string, escape: Escape): string {
  return Array.from(text, (character) => escape[character] ?? character).join('');
}

/** Truncates a line, but never inside a character or its escape sequence. */
function truncate(line: string, escape: Escape): string {
  let result = '';
  let bytes = 0;
  for (const character of line) {
    const next = escape[character] ?? character;
    bytes += Buffer.byteLength(next);
    if (bytes > MAX_TEXT_BYTES - 10) break;
    result += next;
  }
  return `${result} ...`;
}

/** Removes line breaks, control characters and characters that reverse the reading direction. */
function oneLine(text: string): string {
  return text.replaceAll(/[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]+/gu, ' ').trim();
}

function fields({ cluster, code, severity, text, resolved, sinceMs, steps = [] }: Notice): Record<string, unknown> {
  const since = new Date(sinceMs).toISOString();
  const status = resolved ? 'resolved' : 'firing';
  return { cluster: cluster ?? null, code, severity, status, since, text: oneLine(text), steps: resolved ? [] : steps.map(stepJson) };
}

function alert(notice: Notice, nowMs: number): Record<string, unknown> {
  const { cluster, code, severity, text, host, sender, resolved, sinceMs, isUnchecked, ttlMs = ALERT_TTL_MS } = notice;
  const next = nextOf(notice);
  const endsMs = resolved ? nowMs - CLOCK_SKEW_MS : nowMs + ttlMs;
  const name = code.replaceAll(/(?:^|-)(\w)/g, (_all, letter: string) => letter.toUpperCase());
  return {
    labels: { alertname: `${ALERT_NAME_PREFIX}${name}`, severity, ...(cluster === undefined ? {} : { cluster }) },
    annotations: {
      summary: oneLine(text),
      ...(next !== undefined && { next: oneLine(next) }),
      ...(host !== undefined && { host }),
      ...(sender !== undefined && { sender }),
      ...(isUnchecked === true && { note: 'this cannot be checked now; the summary is the last known state' }),
    },
    // Alertmanager rejects an alert that ends before it starts.
    startsAt: new Date(Math.min(sinceMs, endsMs)).toISOString(),
    endsAt: new Date(endsMs).toISOString(),
  };
}

export function alertsAddress(url: string): string {
  const address = new URL(url);
  if (!/\/api\/v2\/alerts\/?$/.test(address.pathname)) address.pathname = `${address.pathname.replace(/\/+$/, '')}/api/v2/alerts`;
  return address.href;
}

function hmac(key: string, text: string): string {
  return createHmac('sha256', key).update(text).digest('base64');
}
