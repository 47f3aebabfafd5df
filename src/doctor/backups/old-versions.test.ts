import type { LifecycleRule } from '@aws-sdk/client-s3';
import { describe, expect, test } from 'vitest';
import { lineOf } from '../../step.ts';
import { storeConfig } from '../../../test/support/stores/s3-gateway.ts';
import { removesOldVersions, type Rule } from '../../store/s3/lifecycle-rules.ts';
import { evaluateVersioning } from './old-versions.ts';

const RULE: LifecycleRule = { ID: 'old', Status: 'Enabled', Filter: { Prefix: '' }, NoncurrentVersionExpiration: { NoncurrentDays: 7 } };
const STORE = { ...storeConfig('', { bucket: 'my-bucket', prefix: 'etcd' }), endpoint: undefined };

test.each<[string, Rule, boolean]>([
  ['for the whole bucket', RULE, true],
  ['without a filter', { ...RULE, Filter: undefined }, true],
  ['for a prefix that covers the backups', { ...RULE, Filter: { Prefix: 'et' } }, true],
  ['for a different prefix', { ...RULE, Filter: { Prefix: 'logs/' } }, false],
  ['for a different prefix, in the legacy format', { ...RULE, Filter: undefined, Prefix: 'logs/' }, false],
  ['for objects with a tag', { ...RULE, Filter: { Tag: { Key: 'a', Value: 'b' } } }, false],
  ['for a different prefix, beside an empty filter', { ...RULE, Prefix: 'logs/' }, false],
  ['for objects with a tag outside the filter', { ...RULE, needsTag: true }, false],
  ['that excludes the store', { ...RULE, excludedPrefixes: ['et'] }, false],
  ['that excludes a cluster in the store', { ...RULE, excludedPrefixes: ['etcd/main/'] }, false],
  ['that excludes other objects', { ...RULE, excludedPrefixes: ['logs/'] }, true],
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
    expect(title).toMatch(/^add this rule to the existing lifecycle rules/);
    expect(commands[0]).toMatch(/^\{"ID":"etcd-warden-old-versions"/);
  });

  test('keeps the rule that was added for another store', () => {
    const { commands } = evaluate({ ...RULE, ID: 'etcd-warden-old-versions', Filter: { Prefix: 'staging/' } }).steps![0]!;
    expect(commands[0]).toMatch(/"etcd-warden-old-versions",.*"staging\/".*"etcd-warden-old-versions-2",.*"etcd\/"/);
  });

  test('keeps its setting for the transition of small objects', () => {
    const [finding] = evaluateVersioning(STORE, { versions: 'kept', lock: 'off', gaps: [], rules: [], movesSmallObjects: true });
    expect(finding!.steps![0]!.commands[0]).toMatch(/ --transition-default-minimum-object-size varies_by_storage_class$/);
  });

  test('on a server without lifecycle rules can only suspend versioning, but not with Object Lock', () => {
    const remedy = (lock: 'on' | 'off') => evaluateVersioning(STORE, { versions: 'kept', lock, gaps: [] })[0]!;
    expect(remedy('off').steps![0]!.commands).toEqual([
      'aws s3api put-bucket-versioning --bucket my-bucket --versioning-configuration Status=Suspended',
    ]);
    expect(remedy('on').steps).toBeUndefined();
  });
});
