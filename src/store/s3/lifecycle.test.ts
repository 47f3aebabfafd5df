import type { LifecycleRule } from '@aws-sdk/client-s3';
import { expect, test } from 'vitest';
import { expiryOf } from './lifecycle-rules.ts';

const DAY = 86_400_000;
const RULE = { Status: 'Enabled', Expiration: { Days: 30 } } as const;
const SAMPLES = [{ key: 'etcd/prod/2026.db.zst', size: 5000 }];

test.each<Partial<LifecycleRule>>([
  {},
  { Prefix: 'etcd/' },
  { Filter: { Prefix: 'et' } },
  { Filter: { And: { Prefix: 'etcd/prod/', ObjectSizeGreaterThan: 4999 } } },
])('a rule with %j expires backups', (fields) => {
  expect(
    expiryOf(
      [
        { ...RULE, Expiration: { Days: 90 } },
        { ...RULE, ...fields },
      ],
      SAMPLES,
    ),
  ).toEqual({ afterMs: 30 * DAY });
});

test.each<Partial<LifecycleRule>>([
  { Status: 'Disabled' },
  { Prefix: 'logs/' },
  { Filter: { Prefix: 'etcd/staging/' } },
  { Filter: { Tag: { Key: 'a', Value: 'b' } } },
  { Filter: { And: { Tags: [{ Key: 'a', Value: 'b' }] } } },
  { Filter: { ObjectSizeLessThan: 5000 } },
  { Expiration: { ExpiredObjectDeleteMarker: true }, NoncurrentVersionExpiration: { NoncurrentDays: 7 } },
])('a rule with %j does not', (fields) => {
  expect(expiryOf([{ ...RULE, ...fields }], SAMPLES)).toEqual({});
});
