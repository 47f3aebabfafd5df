/** Pings a monitoring service after a backup. The service alerts when the pings stop: https://healthchecks.io/docs/http_api. */
import { setTimeout as delay } from 'node:timers/promises';
import type { Secret } from '../config/types.ts';
import { asError, WardenError } from '../errors.ts';
import { post, requireSuccess, retryAfterOf } from './post.ts';

const RETRY_DELAYS_MS = [1_000, 5_000];
const MAX_RETRY_AFTER_MS = 30_000;
/** healthchecks.io responds with status 200 and this body to a ping that it ignores. */
const IGNORED_RESPONSE = /^\s*OK \((not found|rate limited)\)/i;

/** Never rejects. @returns the error of the last attempt */
export async function sendHeartbeat(url: Secret, signal: AbortSignal): Promise<Error | undefined> {
  for (let attempt = 0; ; attempt++) {
    try {
      const address = url.read();
      // oxlint-disable-next-line no-await-in-loop
      const reply = await post({ url: address, body: undefined }, signal);
      const { host } = new URL(address);
      requireSuccess(reply, host);
      const refusal = IGNORED_RESPONSE.exec(reply.body)?.[1]?.toLowerCase();
      if (refusal === undefined) return undefined;
      const ignored = `${host} ignored the ping: ${refusal}`;
      if (refusal === 'not found')
        return new WardenError('failed', ignored, { hint: 'copy the ping URL again: the check may have been deleted' });
      throw new WardenError('failed', ignored);
    } catch (error) {
      const delayMs = RETRY_DELAYS_MS[attempt];
      if (delayMs === undefined || signal.aborted) return asError(error);
      const askedMs = Math.min(retryAfterOf(error) ?? 0, MAX_RETRY_AFTER_MS);
      // oxlint-disable-next-line no-await-in-loop
      await delay(Math.max(delayMs, askedMs), undefined, { signal }).catch(() => undefined);
    }
  }
}
