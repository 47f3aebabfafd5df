import { createHmac } from 'node:crypto';
import { describe, expect, test } from 'vitest';
import { NOTIFY_KINDS } from '../config/options/daemon.ts';
import { messageFor, rejection } from './send.ts';
import type { Notice } from './types.ts';

const NOW = Date.parse('2026-11-22T12:00:00Z');
const notice = (part: Partial<Notice> = {}): Notice => ({
  cluster: 'prod',
  code: 'too-old',
  severity: 'critical',
  text: 'the newest backup is old',
  resolved: false,
  sinceMs: NOW - 60_000,
  ...part,
});
const to = { url: 'https://example.org/hook?access_token=abc', secret: undefined, nowMs: NOW };

describe('messages', () => {
  test('state the cluster, the severity, the problem, and whether it is resolved', () => {
    const { body } = messageFor('wecom', [notice(), notice({ cluster: undefined, code: 'clock-not-set', resolved: true })], to);
    expect(body).toEqual({
      msgtype: 'text',
      text: {
        content:
          '[etcd-warden critical] prod: the newest backup is old (too-old)\n[etcd-warden resolved] the newest backup is old (clock-not-set)',
      },
    });
  });

  test('include the next step until the problem is resolved', () => {
    const steps = [{ title: 'start member m2', where: 'm2 (10.0.0.2)', commands: ['systemctl start etcd'] }];
    const { body } = messageFor('slack', [notice({ steps }), notice({ steps, resolved: true })], to);
    expect(body).toMatchObject({
      text: expect.stringMatching(/\(too-old\)\. Next: start member m2, on m2 \(10\.0\.0\.2\): systemctl start etcd\n.*\(too-old\)$/),
    });
    expect(messageFor('webhook', [notice({ steps })], to).body).toMatchObject({
      notices: [{ steps: [{ title: 'start member m2', commands: ['systemctl start etcd'], decision: false }] }],
    });
  });

  test('name all commands or settings of that step, or say where they are', () => {
    const textWith = (...commands: string[]): string => {
      const { body } = messageFor('slack', [notice({ steps: [{ title: 'use these settings', commands }] })], to);
      return (body as { text: string }).text.split('Next: ')[1]!;
    };
    expect(textWith('--quota-backend-bytes=8', 'ETCD_QUOTA_BACKEND_BYTES=8')).toBe(
      'use these settings: `--quota-backend-bytes=8`, `ETCD_QUOTA_BACKEND_BYTES=8`',
    );
    for (const command of ['rm -r /a'.repeat(300), 'etcd:\n  quota: 8'])
      expect(textWith(command)).toBe('use these settings; `etcd-warden doctor --cluster prod` prints this step in full');
  });

  test.each(NOTIFY_KINDS)('%s: names and errors cannot add markup, mentions or lines', (kind) => {
    const text = '<!channel> <at user_id="all">x</at> <@all>\u202E\n=cmd()\u0007 & <b>';
    const sent = JSON.stringify(messageFor(kind, [notice({ text })], to).body);
    expect(sent).not.toMatch(/\\u202e|\\u0007|\u202E/i);
    expect(sent).toContain('=cmd()');
    // Clients that consume the JSON escape the text themselves.
    if (kind !== 'webhook' && kind !== 'alertmanager') expect(sent).not.toMatch(/<[!@ab]/);
  });

  test('a thousand problems fit into one notification that every chat bot accepts', () => {
    const many = Array.from({ length: 1000 }, (_, index) => notice({ cluster: `c${index}`, text: 'é'.repeat(50) }));
    const { text } = messageFor('wecom', many, to).body as { text: { content: string } };
    expect(Buffer.byteLength(text.content)).toBeLessThanOrEqual(2048);
    expect(text.content).toMatch(/\nand 9\d\d more$/);
    const { text: one } = messageFor('wecom', [notice({ text: '数'.repeat(5000) })], to).body as { text: { content: string } };
    expect(Buffer.byteLength(one.content)).toBeLessThanOrEqual(2048);
    expect(one.content).not.toContain('\uFFFD');
  });

  test.each([
    ['one long problem', [notice({ text: '<'.repeat(1_900) })]],
    ['many problems', Array.from({ length: 40 }, () => notice({ text: '<'.repeat(60) }))],
  ])('text that grows when escaped still fits: %s', (_, notices) => {
    const { text } = messageFor('wecom', notices, to).body as { text: { content: string } };
    expect(Buffer.byteLength(text.content)).toBeLessThanOrEqual(2048);
    expect(text.content).toMatch(/( \.\.\.|and \d+ more)$/);
    const slack = messageFor('slack', notices, to).body as { text: string };
    expect(slack.text.replaceAll('&lt;', '')).not.toContain('&');
  });

  test('DingTalk and Feishu notifications have the signature that each service expects', () => {
    const dingtalk = new URL(messageFor('dingtalk', [notice()], { ...to, secret: 'SEC1' }).url);
    expect(Object.fromEntries(dingtalk.searchParams)).toEqual({
      access_token: 'abc',
      timestamp: String(NOW),
      sign: createHmac('sha256', 'SEC1').update(`${NOW}\nSEC1`).digest('base64'),
    });
    const { body } = messageFor('feishu', [notice()], { ...to, secret: 'key' });
    const seconds = String(NOW / 1000);
    expect(body).toMatchObject({ timestamp: seconds, sign: createHmac('sha256', `${seconds}\nkey`).update('').digest('base64') });
  });

  test('a response with status 200 may contain an error code', () => {
    expect(rejection('dingtalk', '{"errcode":0,"errmsg":"ok"}')).toBeUndefined();
    expect(rejection('dingtalk', '{"errcode":310000,"errmsg":"sign not match"}')).toBe('code 310000: sign not match');
    expect(rejection('feishu', '{"code":19021,"msg":"sign match fail"}')).toBe('code 19021: sign match fail');
    expect(rejection('feishu', '{"StatusCode":0,"StatusMessage":"success"}')).toBeUndefined();
    expect(rejection('wecom', '<html>')).toBe('the response is not JSON');
    expect(rejection('wecom', 'null')).toMatch(/^code undefined/);
    expect(rejection('slack', 'ok')).toBeUndefined();
  });
});
