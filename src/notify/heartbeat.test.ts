import { expect, onTestFinished, test } from 'vitest';
import { startReceiver } from '../../test/support/network/receiver.ts';
import { sendHeartbeat } from './heartbeat.ts';

const { signal } = new AbortController();

async function ping(...responses: string[]) {
  const receiver = await startReceiver((response) => void response.end(responses.shift()));
  onTestFinished(() => receiver.close());
  const error = await sendHeartbeat({ origin: 'test', read: () => `${receiver.url}/secret` }, signal);
  return { error, calls: receiver.heard.length };
}

test('a ping that the service ignores is a failure, although the status is 200', async () => {
  const { error, calls } = await ping('OK (not found)');
  expect(error).toMatchObject({ code: 'failed', message: expect.stringMatching(/^127\.0\.0\.1:\d+ ignored the ping: not found$/) });
  expect(calls).toBe(1);
});

test('a rate-limited ping is retried', async () => {
  expect(await ping('OK (rate limited)', 'OK')).toEqual({ error: undefined, calls: 2 });
});
