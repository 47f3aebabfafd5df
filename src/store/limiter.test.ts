import { expect, test } from 'vitest';
import { createReadLimiter } from './limiter.ts';

test.each([
  { link: 'far, with a TLS handshake for each read', tookMs: 420, admitted: 109 },
  { link: 'thin, so that reads wait for each other', tookMs: 900, admitted: 9 },
])('with round trips of 100 ms, $admitted reads run at once on a link that is $link', ({ tookMs, admitted }) => {
  const limiter = createReadLimiter(128);
  limiter.recordSuccess(100, limiter.limit);
  for (let read = 0; read < 100; read += 1) limiter.recordSuccess(tookMs, limiter.limit);
  for (let read = 0; read < 200; read += 1) void limiter.enter(new AbortController().signal);
  expect(limiter.active).toBe(admitted);
});
