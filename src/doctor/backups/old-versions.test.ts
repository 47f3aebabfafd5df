import type { LifecycleRule } from '@aws-sdk/client-s3';
import { describe, expect, test } from 'vitest';
import { lineOf } from '../../step.ts';
import { storeConfig } from '../../../test/support/stores/s3-gateway.ts';
import { evaluateVersioning, removesOldVersions } from './old-versions.ts';

const RULE: LifecycleRule = { ID: 'old', Status: 'Enabled', Filter: { Prefix: '' }, NoncurrentVersionExpiration: { NoncurrentDays: 7 } };
const STORE = { ...storeConfig('', { bucket: 'my-bucket', prefix: 'etcd' }), endpoint: undefined };

test.each<[string, LifecycleRule, boolean]>([
  ['for the whole bucket', RULE, true],
  ['without a filter', { ...RULE, Filter: undefined }, true],
  ['for a prefix that covers the backups', { ...RULE, Filter: { Prefix: 'et' } }, true],
  ['for a different prefix', { ...RULE, Filter: { Prefix: 'logs/' } }, false],
  ['for a different prefix, in the legacy format', { ...RULE, Filter: undefined, Prefix: 'logs/' }, false],
  ['for objects with a tag', { ...RULE, Filter: { Tag: { Key: 'a', Value: 'b' } } }, false],
  ['that is disabled', { ...RULE, Status: 'Disabled' }, false],
  ['that removes only current versions', { ...RULE, NoncurrentVersionExpiration: undefined, Expiration: { Days: 30 } }, false],
])('a rule %s', (_, rule, removes) => {
  expect(removesOldVersions(rule, 'etcd/')).toBe(removes);
});

describe('a bucket that keeps old versions', () => {
  const evaluate = (...rules: LifecycleRule[]) => evaluateVersioning(STORE, { versions: 'kept', lock: 'off', gaps: [], rules })[0]!;

  test('gets a command that keeps its other rules', () => {
    const { title, commands } = evaluate({ ID: 'logs', Status: 'Enabled', Prefix: 'logs/', Expiration: { Days: 3 } }).steps![0]!;
    expect(title).toBe('add a lifecycle rule; the command keeps the existing rules');
    const [, document] = /^aws s3api put-bucket-lifecycle-configuration --bucket my-bucket --lifecycle-configuration '(.*)'$/.exec(
      lineOf(commands[0]!),
    )!;
    expect(JSON.parse(document!)).toMatchObject({
      Rules: [
        { ID: 'logs', Filter: { Prefix: 'logs/' } },
        { ID: 'etcd-warden-old-versions', Filter: { Prefix: 'etcd/' } },
      ],
    });
  });

  test('with many rules gets only the new rule', () => {
    const { title, commands } = evaluate(
      ...Array.from({ length: 11 }, (_, index) => ({ ...RULE, ID: `r${index}`, Filter: { Prefix: 'x' } })),
    ).steps![0]!;
    expect(title).toBe('add this rule to the 11 existing rules of the bucket');
    expect(commands[0]).toMatch(/^\{"ID":"etcd-warden-old-versions"/);
  });

  test('on a server without lifecycle rules can only suspend versioning, but not with Object Lock', () => {
    const remedy = (lock: 'on' | 'off') => evaluateVersioning(STORE, { versions: 'kept', lock, gaps: [] })[0]!;
    expect(remedy('off').steps![0]!.commands).toEqual([
      'aws s3api put-bucket-versioning --bucket my-bucket --versioning-configuration Status=Suspended',
    ]);
    expect(remedy('on').steps).toBeUndefined();
  });
});
