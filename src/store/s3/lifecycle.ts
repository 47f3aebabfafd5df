/** Reads the lifecycle rules of a bucket, and finds out when they remove our objects. */
import { GetBucketLifecycleConfigurationCommand } from '@aws-sdk/client-s3';
import { DAY_MS } from '../../util/units.ts';
import type { CallOptions, Expiry, SampleObject } from '../types.ts';
import type { Attempt, Bucket } from './bucket.ts';
import { headObject } from './head.ts';
import { watchExtensions } from './lifecycle-extensions.ts';
import { expiryOf, type Rule } from './lifecycle-rules.ts';
import { querySetting } from './query-setting.ts';

export interface Lifecycle {
  readonly rules: readonly Rule[];
  /** Objects below 128 KB move to other storage classes too. Writing the rules resets this, unless the request says otherwise. */
  readonly movesSmallObjects: boolean;
}

export function openLifecycle(bucket: Bucket): (samples: readonly SampleObject[], options: CallOptions) => Promise<Expiry> {
  let rules: Awaited<ReturnType<typeof fetchRules>> | undefined;
  return async (samples, options) => {
    try {
      rules ??= await fetchRules(bucket, options);
    } catch (error) {
      options.signal.throwIfAborted();
      // The rules are unknown. An announced date still counts, but its absence proves nothing: a proxy may drop the header.
      const announced = await fetchAnnouncedExpiry(bucket, samples, options);
      const hasObjects = samples.some(({ size }) => size !== undefined);
      if (hasObjects && announced.afterMs === undefined) throw error;
      return announced;
    }
    if (rules === 'denied') return fetchAnnouncedExpiry(bucket, samples, options);
    return expiryOf(
      rules,
      samples.map((sample) => ({ ...sample, key: bucket.prefix + sample.key })),
    );
  };
}

export function lifecycleRequest({ Bucket }: Bucket): Attempt<Lifecycle> {
  return async (send) => {
    const command = new GetBucketLifecycleConfigurationCommand({ Bucket });
    const addExtensions = watchExtensions(command);
    const { Rules = [], TransitionDefaultMinimumObjectSize } = await send(command);
    return { rules: await addExtensions(Rules), movesSmallObjects: TransitionDefaultMinimumObjectSize === 'varies_by_storage_class' };
  };
}

export async function fetchRules(bucket: Bucket, { signal }: CallOptions): Promise<readonly Rule[] | 'denied'> {
  const response = await querySetting(bucket, 'lifecycle rules', lifecycleRequest(bucket), signal);
  if (response === 'denied') return response;
  return response === 'absent' ? [] : response.rules;
}

/** Whoever may read an object also gets its expiry date. */
async function fetchAnnouncedExpiry(bucket: Bucket, samples: readonly SampleObject[], options: CallOptions): Promise<Expiry> {
  const object = samples.find(({ size }) => size !== undefined);
  const head = object && (await headObject(bucket, object.key, options));
  if (head?.expiresMs === undefined) return {};
  // S3 rounds the date up to the next midnight UTC, so an object from midnight gains a whole day.
  const days = Math.ceil((head.expiresMs - head.modified.getTime()) / DAY_MS) - 1;
  return { afterMs: Math.max(days, 1) * DAY_MS };
}
