import { expect, test } from 'vitest';
import { configurationText, testKey, type TestKey } from '../../../test/support/kubernetes/encrypted-values.ts';
import { isLacking, parseConfiguration, withCheckValues } from './configuration.ts';

const [winter, spring, namesake] = [testKey('aescbc', 'winter'), testKey('aescbc', 'spring'), testKey('aescbc', 'winter', 'x')];
const NAMED = { resource: 'secrets', provider: 'aescbc', key: 'winter', values: 1, tried: 1 };

const configured = (keys: readonly TestKey[], resource = 'secrets') =>
  parseConfiguration(configurationText([{ resources: [resource], keys }]));

test.each([
  ['is kept below a new key', configured([spring, winter]), false],
  ['is kept for all resources', configured([winter], '*.*'), false],
  ['is kept below a new key with its name', configured([namesake, winter]), false],
  ['was removed', configured([spring]), true],
  ['was replaced under its name', configured([namesake]), true],
  ['moved to a different provider', configured([{ ...winter, kind: 'aesgcm' }]), true],
  ['is kept only for a different resource', configured([winter], 'configmaps'), true],
])('a needed key that %s', (_, configuration, lacking) => {
  expect(isLacking(withCheckValues(NAMED, configured([winter])), configuration)).toBe(lacking);
});

test('without a check value, and for a KMS plugin, the name decides', () => {
  expect([isLacking(NAMED, configured([namesake])), isLacking(NAMED, configured([spring]))]).toEqual([false, true]);
  const plugin = { resource: 'secrets', provider: 'kms v2', key: 'vault', keyId: 'keys/7', values: 1 };
  const withPlugin = new Map([['secrets', [{ kind: 'kms', version: 'v2', name: 'vault' } as const]]]);
  expect([isLacking(plugin, withPlugin), isLacking(plugin, configured([spring]))]).toEqual([false, true]);
});
