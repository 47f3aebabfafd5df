/** Formats a notification for its kind of receiver, sends it, and interprets the response. */
import { createHmac } from 'node:crypto';
import type { Receiver } from '../config/types.ts';
import { WardenError } from '../errors.ts';
import { stepJson } from '../step.ts';
import { tryParseJson } from '../util/values.ts';
import { clusterText } from '../util/names.ts';
import { type NextStepTexts, nextStepTexts } from './next-step.ts';
import { type OutgoingRequest, post, requireSuccess, TransientFailure } from './post.ts';
import type { Notice } from './types.ts';

/** Sends all notices in one notification. @throws WardenError if the receiver does not accept it */
export async function send(receiver: Receiver, notices: readonly Notice[], nowMs: number, signal: AbortSignal): Promise<void> {
  const { kind, url, secret, labels } = receiver;
  const keys = { url: url.read(), secret: secret?.read() };
  const reply = await post(messageFor(kind, notices, { ...keys, labels, nowMs }), signal);
  requireSuccess(reply, `${kind}: ${new URL(keys.url).host}`);
  const why = rejection(kind, reply.body);
  if (why === undefined) return;
  const message = `${kind} rejected the notification: ${redact(why, keys)}`;
  throw isRateLimited(kind, reply.body)
    ? new TransientFailure('failed', message, { isRateLimit: true })
    : new WardenError('failed', message);
}

/** Redacts secrets from a receiver's response, which may quote the key that it rejects. */
function redact(text: string, { url, secret }: { url: string; secret: string | undefined }): string {
  const { pathname, searchParams } = new URL(url);
  const keys = [secret ?? '', ...pathname.split('/'), ...searchParams.values()].filter((key) => key.length >= 8);
  return keys.reduce((left, key) => left.replaceAll(key, '***'), text);
}

/** WeCom accepts 2048 bytes, the others ten times as many. */
const MAX_TEXT_BYTES = 2_000;
/** A step that leaves less room for its problem is omitted. */
const MIN_PROBLEM_BYTES = 300;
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
  to: { url: string; secret: string | undefined; labels?: Receiver['labels']; nowMs: number },
): OutgoingRequest {
  const { url, secret, labels, nowMs } = to;
  const text = (escape: Escape): string => textOf(notices, escape);
  switch (kind) {
    case 'webhook':
      return {
        url,
        body: { source: 'etcd-warden', text: text(PLAIN), notices: notices.map(fields) },
        ...(secret === undefined ? {} : { token: secret }),
      };
    case 'alertmanager':
      return { url: alertsAddress(url), body: notices.map((notice) => alert(notice, labels, nowMs)) };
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

function isRateLimited(kind: Receiver['kind'], response: string): boolean {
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

/** Formats one line per notice, as many as fit after escaping. Long commands get the room that is left. */
function textOf(notices: readonly Notice[], escape: Escape): string {
  const lines: string[] = [];
  let more: string[] = [];
  for (const [index, notice] of notices.entries()) {
    const line = escaped(noticeLineOf(notice, nextOf(notice)?.short), escape);
    const rest = `and ${notices.length - index} more`;
    if (!fits([...lines, line, rest])) {
      if (index === 0) return truncatedLineOf(notice, escape);
      more = [rest];
      break;
    }
    lines.push(line);
  }
  for (const [index, notice] of notices.slice(0, lines.length).entries()) {
    const longer = (nextOf(notice)?.longer ?? []).map((next) => escaped(noticeLineOf(notice, next), escape));
    lines[index] = longer.find((line) => fits([...lines.with(index, line), ...more])) ?? lines[index]!;
  }
  return [...lines, ...more].join('\n');
}

function fits(lines: readonly string[]): boolean {
  return Buffer.byteLength(lines.join('\n')) <= MAX_TEXT_BYTES;
}

function noticeLineOf(notice: Notice, next: string | undefined): string {
  return oneLine(`${problemOf(notice)} (${notice.code})${next === undefined ? '' : `. Next: ${next}`}`);
}

function problemOf({ cluster, severity, text, resolved }: Notice): string {
  const subject = cluster === undefined ? '' : `${clusterText(cluster)}: `;
  return `[etcd-warden ${resolved ? 'resolved' : severity}] ${subject}${text}`;
}

/** Shortens the problem rather than its step: a command that is cut off may still run, without its last flags. */
function truncatedLineOf(notice: Notice, escape: Escape): string {
  const problem = oneLine(problemOf(notice));
  const next = nextOf(notice)?.short;
  const ending = next === undefined ? '' : escaped(` (${notice.code}). Next: ${oneLine(next)}`, escape);
  const room = MAX_TEXT_BYTES - Buffer.byteLength(ending);
  return room < MIN_PROBLEM_BYTES ? truncate(problem, escape, MAX_TEXT_BYTES) : `${truncate(problem, escape, room)}${ending}`;
}

function nextOf(notice: Notice): NextStepTexts | undefined {
  return notice.resolved ? undefined : nextStepTexts(notice);
}

function escaped(text: string, escape: Escape): string {
  return Array.from(text, (character) => escape[character] ?? character).join('');
}

/** Truncates a line, but never inside a character or its escape sequence. */
function truncate(line: string, escape: Escape, maxBytes: number): string {
  let result = '';
  let bytes = 0;
  for (const character of line) {
    const next = escape[character] ?? character;
    bytes += Buffer.byteLength(next);
    if (bytes > maxBytes - 10) break;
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

function alert(notice: Notice, labels: Receiver['labels'], nowMs: number): Record<string, unknown> {
  const { cluster, code, severity, text, host, sender, resolved, sinceMs, isUnchecked, ttlMs = ALERT_TTL_MS } = notice;
  // An annotation has room for any command.
  const texts = nextOf(notice);
  const next = texts?.longer[0] ?? texts?.short;
  const endsMs = resolved ? nowMs - CLOCK_SKEW_MS : nowMs + ttlMs;
  const name = code.replaceAll(/(?:^|-)(\w)/g, (_all, letter: string) => letter.toUpperCase());
  return {
    labels: { ...labels, alertname: `${ALERT_NAME_PREFIX}${name}`, severity, ...(cluster === undefined ? {} : { cluster }) },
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
