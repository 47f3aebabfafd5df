/** The Object Lock suite for S3 servers. */
import {
  CreateBucketCommand,
  PutObjectLegalHoldCommand,
  PutObjectLockConfigurationCommand,
  PutObjectRetentionCommand,
  type ObjectLockRetentionMode,
  type S3Client,
} from '@aws-sdk/client-s3';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { openS3Store } from '../../../src/store/s3/store.ts';
import type { Store } from '../../../src/store/types.ts';
import { silentLogger } from '../../../src/telemetry/logger.ts';
import { type Gateway, storeConfig } from '../../support/stores/s3-gateway.ts';

const BUCKET = 'locked';
const { signal } = new AbortController();

/** @param server must accept the keys and the region of `storeConfig` */
export function describeObjectLock(kind: string, server: () => Pick<Gateway, 'endpoint' | 'client'>): void {
  describe(`a ${kind} bucket with object lock`, () => {
    let client: S3Client;
    let store: Store;
    beforeAll(async () => {
      ({ client } = server());
      store = await openLocked(BUCKET);
    });
    afterAll(() => store?.close());

    async function openLocked(bucket: string): Promise<Store> {
      await client.send(new CreateBucketCommand({ Bucket: bucket, ObjectLockEnabledForBucket: true }));
      return openS3Store(storeConfig(server().endpoint, { bucket, prefix: 'backups' }), { logger: silentLogger });
    }

    async function lock(key: string, mode: ObjectLockRetentionMode, until: Date): Promise<void> {
      await client.send(
        new PutObjectRetentionCommand({ Bucket: BUCKET, Key: `backups/${key}`, Retention: { Mode: mode, RetainUntilDate: until } }),
      );
    }

    test.each(['COMPLIANCE', 'GOVERNANCE'] as const)(
      'in %s mode, an object is kept until its retention date, and stays listed and readable',
      async (mode) => {
        const key = `prod/${mode}`;
        const until = new Date(Math.floor(Date.now() / 1000 + 3600) * 1000);
        await store.put(key, Buffer.from('worm'), { signal });
        await lock(key, mode, until);
        for (const _ of [1, 2]) {
          // oxlint-disable-next-line no-await-in-loop -- the second call must return the same result
          expect(await store.delete(key, { signal })).toEqual({ outcome: 'kept', until, reason: `object lock (${mode})` });
        }
        expect((await store.get(key, { signal })).toString()).toBe('worm');
        const keys: string[] = [];
        for await (const object of store.list('prod/', { signal })) keys.push(object.key);
        expect(keys).toContain(key);
      },
    );

    test('a legal hold keeps an object without a date', async () => {
      await store.put('prod/hold', Buffer.from('hold'), { signal });
      await client.send(new PutObjectLegalHoldCommand({ Bucket: BUCKET, Key: 'backups/prod/hold', LegalHold: { Status: 'ON' } }));
      expect(await store.delete('prod/hold', { signal })).toEqual({ outcome: 'kept', until: undefined, reason: 'legal hold' });
    });

    test('an object is deleted after its retention date', async () => {
      await store.put('prod/short', Buffer.from('short'), { signal });
      const until = new Date(Date.now() + 4_000);
      await lock('prod/short', 'COMPLIANCE', until);
      expect(await store.delete('prod/short', { signal })).toMatchObject({ outcome: 'kept' });
      // There is no event to wait for, only the date itself.
      await new Promise((resolve) => setTimeout(resolve, until.getTime() - Date.now() + 1_100));
      expect(await store.delete('prod/short', { signal })).toEqual({ outcome: 'deleted' });
      expect(await store.head('prod/short', { signal })).toBeUndefined();
      expect(await store.delete('prod/short', { signal })).toEqual({ outcome: 'absent' });
    });

    test("an object under the bucket's default retention is not hidden behind a delete marker", async () => {
      const own = await openLocked('by-default');
      const Rule = { DefaultRetention: { Mode: 'GOVERNANCE', Days: 1 } } as const;
      await client.send(
        new PutObjectLockConfigurationCommand({ Bucket: 'by-default', ObjectLockConfiguration: { ObjectLockEnabled: 'Enabled', Rule } }),
      );
      onTestFinished(() => own.close());
      await own.put('prod/new', Buffer.from('new'), { signal });
      expect(await own.delete('prod/new', { signal })).toMatchObject({ outcome: 'kept' });
      expect(await own.head('prod/new', { signal })).toMatchObject({ size: 3 });
    });

    test('an object without a lock is deleted normally', async () => {
      await store.put('prod/free', Buffer.from('free'), { signal });
      expect(await store.delete('prod/free', { signal })).toEqual({ outcome: 'deleted' });
      expect(await store.delete('prod/free', { signal })).toEqual({ outcome: 'absent' });
    });
  });
}
