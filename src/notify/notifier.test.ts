import { describe, expect, test } from 'vitest';
import { recordingLogger, settle } from '../../test/support/daemon-fakes.ts';
import type { Config, Receiver } from '../config/types.ts';
import { createMetrics } from '../telemetry/metrics.ts';
import { Notifier } from './notifier.ts';
import type { Condition, Notice } from './types.ts';

const MINUTE = 60_000;
const HOUR = 60 * MINUTE;
const receiver = (kind: Receiver['kind'], url = 'http://a', secret = 'x'): Receiver => ({
  kind,
  url: { origin: 'test', read: () => url },
  secret: { origin: 'test', read: () => secret },
});
const config = (...kinds: Receiver['kind'][]): Config['notify'] => ({
  receivers: kinds.map((kind) => receiver(kind)),
  afterMs: MINUTE,
  repeatMs: 24 * HOUR,
});
const failed = (part: Partial<Condition> = {}): Condition => ({
  cluster: 'prod',
  code: 'backup-failed',
  severity: 'warning',
  text: 'it failed',
  ...part,
});

interface Circumstances {
  readonly role?: 'active' | 'standby';
  readonly unchecked?: readonly string[];
}

function notifier(notify = config('webhook')) {
  let nowMs = 0;
  const sent: string[] = [];
  const broken = new Set<string>();
  const firing: Notice[] = [];
  const stop = new AbortController();
  const { logger, lines } = recordingLogger();
  const subject = new Notifier(notify, {
    clock: { now: () => nowMs, monotonicMs: () => nowMs },
    logger,
    metrics: createMetrics(),
    signal: stop.signal,
    sender: 'host a',
    fetchFiringAlerts: () => Promise.resolve(firing),
    send: async ({ kind }, notices) => {
      if (broken.has(kind)) throw new Error('500');
      const labels = notices.map(({ code, resolved, cluster }) => `${resolved ? 'resolved ' : ''}${cluster} ${code}`);
      sent.push(`${kind}: ${labels.join(', ')}`);
      return Promise.resolve();
    },
  });
  return {
    subject,
    sent,
    broken,
    firing,
    lines,
    stop,
    /** Updates every half minute, as the daemon does. */
    async pass(ms: number, conditions: readonly Condition[], { role = 'active', unchecked = [] }: Circumstances = {}) {
      const roles = new Map(['prod', ...conditions.flatMap(({ cluster }) => cluster ?? [])].map((cluster) => [cluster, role]));
      for (const end = nowMs + ms; nowMs < end;) {
        nowMs += MINUTE / 2;
        subject.update({
          conditions,
          roles,
          isCheckedByStandby: (code) => code === 'no-quorum',
          isUnchecked: ({ code }) => unchecked.includes(code),
        });
        await settle();
      }
      return sent.splice(0);
    },
  };
}

test('a problem that cannot be checked is neither resolved nor repeated until it can be checked again', async () => {
  const { pass } = notifier();
  const unreachable = failed({ code: 'cluster-unreachable' });
  expect(await pass(5 * MINUTE, [failed({ code: 'member-down' })])).toEqual(['webhook: prod member-down']);
  expect(await pass(25 * HOUR, [unreachable], { unchecked: ['member-down'] })).toEqual([
    'webhook: prod cluster-unreachable',
    'webhook: prod cluster-unreachable',
  ]);
  expect(await pass(5 * MINUTE, [])).toEqual(['webhook: resolved prod cluster-unreachable, resolved prod member-down']);
});

test('a cause precedes its symptom in a notification, even if the symptom was found first', async () => {
  const { pass } = notifier();
  await pass(MINUTE / 2, [failed()]);
  await pass(MINUTE / 2, [failed({ code: 'cause' }), failed()]);
  expect(await pass(MINUTE / 2, [failed({ code: 'cause', urgent: true }), failed()])).toEqual(['webhook: prod cause, prod backup-failed']);
});

describe('Alertmanager', () => {
  const alert = 'alertmanager: prod backup-failed';

  test('gets a problem that cannot be checked also at a new address', async () => {
    const { pass, subject } = notifier(config('alertmanager'));
    await pass(2 * MINUTE, [failed()]);
    subject.configure({ ...config(), receivers: [receiver('alertmanager', 'http://b')] });
    expect(await pass(MINUTE, [], { unchecked: ['backup-failed'] })).toEqual([alert]);
  });

  test('gets a problem at once with the labels of a reload', async () => {
    const { pass, subject } = notifier(config('alertmanager'));
    await pass(2 * MINUTE, [failed()]);
    subject.configure({ ...config(), receivers: [{ ...receiver('alertmanager'), labels: { site: 'paris' } }] });
    expect(await pass(MINUTE, [failed()])).toEqual([alert]);
  });

  test('keeps getting a problem of this host from a daemon that has become a standby, and then its end', async () => {
    const { pass } = notifier(config('alertmanager'));
    const local = failed({ isLocal: true });
    expect(await pass(10 * MINUTE, [local], { role: 'standby' })).toEqual([]);
    await pass(2 * MINUTE, [local]);
    expect(await pass(10 * MINUTE, [local], { role: 'standby' })).toEqual([alert, alert]);
    expect(await pass(2 * MINUTE, [], { role: 'standby' })).toEqual(['alertmanager: resolved prod backup-failed']);
  });

  test('gets a resolution again for five minutes', async () => {
    const { pass } = notifier(config('alertmanager'));
    await pass(2 * MINUTE, [failed()]);
    expect(await pass(HOUR, [])).toEqual(Array.from({ length: 6 }, () => 'alertmanager: resolved prod backup-failed'));
  });

  test('gets no resolution again once the problem is back, here or on another host', async () => {
    const { pass, firing } = notifier(config('alertmanager'));
    await pass(2 * MINUTE, [failed()]);
    await pass(2 * MINUTE, []);
    expect(await pass(4 * MINUTE, [failed()])).toEqual([alert]);
    await pass(2 * MINUTE, []);
    firing.push({ ...failed(), sender: 'host b', sinceMs: 0, resolved: false });
    expect(await pass(HOUR, [])).toEqual([]);
  });

  test.each([
    ['host a', ['alertmanager: resolved prod no-quorum']],
    ['host b', []],
    [undefined, []],
  ])('is told by a standby to resolve an alert only if that standby sent it last: %s', async (sender, expected) => {
    const { pass, firing } = notifier(config('alertmanager'));
    const outage = failed({ code: 'no-quorum' });
    await pass(2 * MINUTE, [outage]);
    firing.push({ ...outage, sender, sinceMs: 0, resolved: false });
    expect(await pass(2 * MINUTE, [], { role: 'standby' })).toEqual(expected);
  });

  test('is not told to resolve an alert that another host sent last', async () => {
    const { pass, firing } = notifier(config('alertmanager'));
    await pass(2 * MINUTE, [failed({ host: 'host a' })]);
    firing.push({ ...failed({ host: 'host b' }), sinceMs: 0, resolved: false });
    expect(await pass(10 * MINUTE, [])).toEqual([]);
  });
});

describe('the notifier', () => {
  test('sends a problem once after a minute, and once when it is resolved', async () => {
    const { pass } = notifier();
    expect(await pass(MINUTE, [failed()])).toEqual([]);
    expect(await pass(5 * HOUR, [failed()])).toEqual(['webhook: prod backup-failed']);
    expect(await pass(MINUTE, [])).toEqual([]);
    expect(await pass(HOUR, [])).toEqual(['webhook: resolved prod backup-failed']);
    expect(await pass(2 * MINUTE, [failed()])).toEqual(['webhook: prod backup-failed']);
  });

  test('sends nothing about a brief problem, and one notification about a flapping problem', async () => {
    const { pass } = notifier();
    for (let turn = 0; turn < 10; turn++) expect([...(await pass(MINUTE, [failed()])), ...(await pass(MINUTE, []))]).toEqual([]);
    await pass(2 * MINUTE, [failed()]);
    for (let turn = 0; turn < 10; turn++) expect([...(await pass(MINUTE, [])), ...(await pass(MINUTE, [failed()]))]).toEqual([]);
  });

  test('repeats a problem daily, and to Alertmanager every five minutes', async () => {
    const { pass } = notifier(config('webhook', 'alertmanager'));
    const sent = await pass(24 * HOUR + 5 * MINUTE, [failed()]);
    expect(sent.filter((line) => line.startsWith('webhook'))).toHaveLength(2);
    expect(sent.filter((line) => line.startsWith('alertmanager')).length).toBeGreaterThan(250);
  });

  test('waits an hour before it reports refused maintenance', async () => {
    const { pass } = notifier();
    const refused = failed({ code: 'maintenance-refused', transient: true });
    expect(await pass(HOUR, [refused])).toEqual([]);
    expect(await pass(MINUTE, [refused])).toEqual(['webhook: prod maintenance-refused']);
  });

  test('sends one notification about a hundred clusters', async () => {
    const { pass } = notifier();
    const all = Array.from({ length: 100 }, (_, index) => failed({ cluster: `c${index}` }));
    expect(await pass(HOUR, all)).toHaveLength(1);
  });

  test('retries a failing receiver with backoff and with the current problems, without delaying other receivers', async () => {
    const { pass, broken, lines } = notifier(config('webhook', 'slack'));
    broken.add('webhook');
    expect(await pass(10 * HOUR, [failed()])).toEqual(['slack: prod backup-failed']);
    expect(lines.filter(({ message }) => message.includes('cannot send')).length).toBeLessThan(20);
    broken.clear();
    expect(await pass(HOUR, [failed({ code: 'too-old' })])).toContain('webhook: prod too-old');
  });

  test('sends nothing on a standby, and does not resolve what only the active daemon can check', async () => {
    const { pass } = notifier();
    expect(await pass(HOUR, [failed()], { role: 'standby' })).toEqual([]);
    await pass(HOUR, [failed()]);
    expect(await pass(HOUR, [], { role: 'standby' })).toEqual([]);
    expect(await pass(HOUR, [])).toEqual([]);
  });

  test('resolves its own notification as a standby, once it has checked the problem again', async () => {
    const { pass } = notifier();
    const outage = failed({ code: 'no-quorum' });
    await pass(2 * MINUTE, [outage]);
    expect(await pass(25 * HOUR, [outage], { role: 'standby' })).toEqual([]);
    expect(await pass(HOUR, [], { role: 'standby', unchecked: ['no-quorum'] })).toEqual([]);
    expect(await pass(HOUR, [], { role: 'standby' })).toEqual(['webhook: resolved prod no-quorum']);
  });

  test('repeats no notification after a reload', async () => {
    const { pass, subject } = notifier();
    await pass(HOUR, [failed()]);
    subject.configure(config('webhook', 'slack'));
    expect(await pass(HOUR, [failed()])).toEqual(['slack: prod backup-failed']);
  });

  test.each([
    ['address', receiver('webhook', 'http://b')],
    ['secret', receiver('webhook', 'http://a', 'y')],
  ])('a corrected %s resets the backoff', async (_, corrected) => {
    const { pass, subject, broken } = notifier();
    broken.add('webhook');
    await pass(10 * HOUR, [failed()]);
    broken.clear();
    subject.configure({ ...config(), receivers: [corrected] });
    expect(await pass(MINUTE, [failed()])).toEqual(['webhook: prod backup-failed']);
  });

  test('current problems are resent to a new address, but not after a new secret', async () => {
    const { pass, subject } = notifier();
    await pass(HOUR, [failed()]);
    subject.configure({ ...config(), receivers: [receiver('webhook', 'http://a', 'y')] });
    expect(await pass(HOUR, [failed()])).toEqual([]);
    subject.configure({ ...config(), receivers: [receiver('webhook', 'http://b', 'y')] });
    expect(await pass(HOUR, [failed()])).toEqual(['webhook: prod backup-failed']);
  });
});

describe('a problem that gets worse', () => {
  const full = failed({ code: 'full-of-data', transient: true });
  const near = failed({ code: 'quota-near', severity: 'critical', transient: true });

  test('is sent at once, and no form of it ends before the last one', async () => {
    const { pass } = notifier();
    expect(await pass(2 * HOUR, [full])).toEqual(['webhook: prod full-of-data']);
    expect(await pass(MINUTE / 2, [near])).toEqual(['webhook: prod quota-near']);
    expect(await pass(3 * HOUR, [near])).toEqual([]);
    expect(await pass(2 * MINUTE, [])).toEqual(['webhook: resolved prod quota-near, resolved prod full-of-data']);
  });

  test('stays open in its milder form when it gets better again', async () => {
    const { pass } = notifier();
    await pass(2 * HOUR, [full]);
    await pass(HOUR, [near]);
    expect(await pass(2 * HOUR, [full])).toEqual(['webhook: resolved prod quota-near']);
  });

  test('waits only for the rest of its first delay, however often it changes its form', async () => {
    const { pass } = notifier();
    for (const form of [full, near, full]) expect(await pass(19 * MINUTE, [form])).toEqual([]);
    expect(await pass(4 * MINUTE, [near])).toEqual(['webhook: prod quota-near']);
    expect(await pass(HOUR, [])).toEqual(['webhook: resolved prod quota-near']);
  });

  test('says nothing about another cluster', async () => {
    const { pass } = notifier();
    await pass(2 * HOUR, [full]);
    expect(await pass(10 * MINUTE, [{ ...near, cluster: 'test' }])).toEqual(['webhook: resolved prod full-of-data']);
  });

  test('leaves Alertmanager only after the worse form has arrived', async () => {
    const { pass, broken } = notifier(config('alertmanager'));
    await pass(2 * HOUR, [full]);
    broken.add('alertmanager');
    await pass(5 * MINUTE, [near]);
    broken.clear();
    const [first, second] = await pass(2 * MINUTE, [near]);
    expect([first, second]).toEqual(['alertmanager: prod quota-near', 'alertmanager: resolved prod full-of-data']);
  });

  test('is taken over from Alertmanager in its worse form after a restart', async () => {
    const { pass, firing } = notifier(config('alertmanager'));
    firing.push({ ...full, sinceMs: 0, resolved: false });
    expect(await pass(MINUTE, [near])).toEqual(['alertmanager: prod quota-near']);
  });

  test('is sent by a standby that has sent the milder form about its own host', async () => {
    const { pass } = notifier();
    await pass(2 * MINUTE, [failed({ code: 'member-disk-filling', isLocal: true })]);
    const low = failed({ code: 'member-disk-low', isLocal: true });
    expect(await pass(HOUR, [low], { role: 'standby' })).toEqual(['webhook: prod member-disk-low']);
  });
});
