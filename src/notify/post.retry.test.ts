import { expect, onTestFinished, test } from 'vitest';
import { startReceiver } from '../../test/support/network/receiver.ts';
import type { Receiver } from '../config/types.ts';
import { asError } from '../errors.ts';
import { pauseAfter, withRetries } from './post.ts';
import { send } from './send.ts';

type Response = readonly [status: number, body?: string, retryAfter?: string];

const { signal } = new AbortController();

async function receiverWith(kind: Receiver['kind'], ...responses: Response[]) {
  const server = await startReceiver((response) => {
    const [status, body = '', retryAfter] = responses.shift() ?? [200];
    response.writeHead(status, retryAfter === undefined ? {} : { 'Retry-After': retryAfter }).end(body);
  });
  onTestFinished(() => server.close());
  const receiver = { kind, url: { origin: 'test', read: () => server.url }, secret: undefined };
  return { server, deliver: () => send(receiver, [], 0, signal) };
}

test.each<[Receiver['kind'], Response, (number | undefined)[]]>([
  ['slack', [429], [2_000, 15_000, 45_000]],
  ['slack', [429, '', '7'], [7_000, 7_000, 7_000]],
  ['slack', [429, '', 'soon'], [2_000, 15_000, 45_000]],
  ['dingtalk', [200, '{"errcode":130101}'], [2_000, 15_000, 45_000]],
  ['feishu', [200, '{"code":11232}'], [2_000, 15_000, 45_000]],
  ['wecom', [200, '{"errcode":45009}'], [2_000, 15_000, 45_000]],
  ['webhook', [503], [1_000, 5_000]],
  ['webhook', [403], []],
  ['wecom', [200, '{"errcode":93000}'], []],
])('after %s responds with %j, a run pauses for %j ms', async (kind, response, pauses) => {
  const { deliver } = await receiverWith(kind, response);
  const error = await deliver().catch(asError);
  expect([0, 1, 2, 3].flatMap((attempt) => pauseAfter(error, attempt) ?? [])).toEqual(pauses);
});

test('Retry-After may be a date, and a refused connection is retried', async () => {
  const { deliver, server } = await receiverWith('slack', [503, '', new Date(Date.now() + 60_000).toUTCString()]);
  expect(pauseAfter(await deliver().catch(asError), 0)).toBeGreaterThan(30_000);
  await server.close();
  expect(pauseAfter(await deliver().catch(asError), 0)).toBe(1_000);
});

test('a notification arrives after a rate limit, unless the wait is longer than the run has', async () => {
  const { deliver, server } = await receiverWith('slack', [429, '', '0.01'], [200], [429, '', '3600']);
  await withRetries(deliver, performance.now() + 60_000, signal);
  expect(server.heard).toHaveLength(2);
  await expect(withRetries(deliver, performance.now() + 60_000, signal)).rejects.toThrow('status 429');
});
