import { describe, expect, test } from 'vitest';
import type { NeededKey } from '../../format/types.ts';
import { describeFaults, describeNeeds, mergeNeededKeys } from './needed-keys.ts';

const configuration = { host: 'cp-1', path: '/etc/kubernetes/enc.yaml', stored: 'yes' } as const;
const needed = (fields: Partial<NeededKey> = {}): NeededKey => ({
  resource: 'secrets',
  provider: 'aescbc',
  key: 'key1',
  values: 240,
  tried: 240,
  ...fields,
});

describe('descriptions of needed keys', () => {
  test.each<[string, Partial<NeededKey>]>([
    ['240 secrets need the aescbc key key1', {}],
    ['240 secrets still need the aescbc key key1: do not remove it', { old: true }],
    ['1 secret needs the aescbc key key1 (number 2 of the keys with this name)', { values: 1, places: [2] }],
    ['1 ingress.networking.k8s.io needs the aescbc key key1', { values: 1, resource: 'ingresses.networking.k8s.io' }],
    ['240 secrets are not encrypted, and need the identity provider', { provider: 'identity', key: undefined as never }],
    [
      '240 secrets need the KMS v2 plugin vault with its key k/7, which was not tried',
      { provider: 'kms v2', key: 'vault', keyId: 'k/7', tried: undefined as never },
    ],
    ['240 secrets need the aescbc key key1, which /etc/kubernetes/enc.yaml does not have for them', { unreadable: 240, fault: 'missing' }],
    ['12 secrets need a different aescbc key key1 than the one in /etc/kubernetes/enc.yaml', { unreadable: 12, fault: 'wrong' }],
    [
      'at least 12 secrets need a different aescbc key key1 than the one in /etc/kubernetes/enc.yaml',
      { values: 50_000, unreadable: 12, fault: 'wrong' },
    ],
    [
      '1 secret is not encrypted, but /etc/kubernetes/enc.yaml has no identity provider for it',
      { provider: 'identity', values: 1, tried: 1, unreadable: 1, fault: 'missing' },
    ],
  ])('%s', (text, fields) => {
    const keys = [needed(fields)];
    expect(describeNeeds({ configuration, keys })).toEqual([text]);
    expect(describeFaults({ configuration, keys })).toEqual(fields.fault === undefined ? [] : [text]);
  });
});

test('many resources with the same key become one entry, and missing keys stay first', () => {
  const resources = Array.from({ length: 60 }, (_, index) => needed({ resource: `r${index}`, values: 2, tried: 2 }));
  const missing = needed({ unreadable: 240, fault: 'missing' });
  expect(mergeNeededKeys([missing, ...resources], 8)).toEqual([missing, needed({ resource: '60 resources', values: 120, tried: 120 })]);
  const keys = Array.from({ length: 30 }, (_, index) => needed({ key: `key${index}`, values: 1, tried: 1 }));
  const few = mergeNeededKeys([missing, ...keys], 8);
  expect(few).toHaveLength(8);
  expect(few[0]).toBe(missing);
  expect(few.at(-1)).toEqual({ resource: 'others', provider: 'several', values: 24, tried: 24 });
  expect(describeNeeds({ keys: few }).at(-1)).toBe('24 values of other resources need several other keys');
});
