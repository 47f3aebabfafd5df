import { expect, onTestFinished, test } from 'vitest';
import { startReceiver } from '../../test/support/receiver.ts';
import { heartbeat } from './heartbeat.ts';

const { signal } = new AbortController();

async function called(...answers: string[]) {
  const receiver = await startReceiver((response) => void response.end(answers.shift()));
  onTestFinished(() => receiver.close());
  const error = await heartbeat({ origin: 'test', read: () => `${receiver.url}/secret` }, signal);
  return { error, calls: receiver.heard.length };
}

test('a ping that the service ignores is a failure, although the status is 200', async () => {
  const { error, calls } = await called('OK (not found)');
  expect(error?.message).toMatch(/^127\.0\.0\.1:\d+ ignored the ping: not found$/);
  expect(calls).toBe(1);
});

test('a rate-limited ping is retried', async () => {
  expect(await called('OK (rate limited)', 'OK')).toEqual({ error: undefined, calls: 2 });
});
