import { describe, expect, test } from 'vitest';
import type { KubernetesNeeds, NeededKey } from '../../format/types.ts';
import { evaluateEncryptionKeys } from './evaluate.ts';

const configuration = { host: 'cp-1', path: '/etc/kubernetes/enc.yaml', stored: 'yes' } as const;
const missing: NeededKey = {
  resource: 'secrets',
  provider: 'aescbc',
  key: 'one',
  values: 240,
  tried: 240,
  unreadable: 240,
  fault: 'missing',
};

function evaluate(kubernetes: KubernetesNeeds, readable?: string) {
  return evaluateEncryptionKeys({ id: 'b2', kubernetes }, readable, 'prod');
}

describe('API server encryption keys', () => {
  test('that decrypt all data yield no finding', () => {
    const { unreadable: _, fault: _fault, ...key } = missing;
    expect(evaluate({ configuration, keys: [key], files: [{ path: '/ca.crt', what: 'ca', outcome: 'same' }] })).toEqual([]);
    expect(evaluateEncryptionKeys({ id: 'b2' }, undefined, undefined)).toEqual([]);
  });

  test('that are missing are named, with the last backup that stored them', () => {
    const [finding, ...others] = evaluate(
      { configuration, keys: [missing, { ...missing, resource: 'configmaps', values: 1, tried: 1, unreadable: 1 }] },
      'b1',
    );
    expect(others).toEqual([]);
    expect(finding).toMatchObject({
      code: 'encryption-key-missing',
      measured: '240 secrets need the aescbc key one, which /etc/kubernetes/enc.yaml does not have for them (backup b2)',
      evidence: ['1 configmap needs the aescbc key one, which /etc/kubernetes/enc.yaml does not have for it'],
    });
    expect(finding!.steps?.[1]).toMatchObject({ title: 'put the missing keys back into /etc/kubernetes/enc.yaml' });
    expect(finding!.steps?.flatMap(({ commands }) => commands)).toEqual([
      'etcd-warden export b1 --files ./host-files --cluster prod',
      'etcd-warden backup --cluster prod',
    ]);
  });

  test('that could not be tested are a warning', () => {
    const { tried: _, unreadable: _unreadable, fault: _fault, ...key } = missing;
    expect(evaluate({ untried: '/enc.yaml cannot be read: permission denied', keys: [key] })).toMatchObject([
      {
        code: 'encryption-keys-untried',
        measured: 'the encryption keys were not tested on backup b2: /enc.yaml cannot be read: permission denied',
      },
    ]);
  });

  test.each([
    ['ca', /has a different CA$/],
    ['service-account-key', /a different key signed the tokens/],
  ] as const)('stored files of a different cluster are named: %s', (what, text) => {
    expect(evaluate({ files: [{ path: '/pki/x', what, outcome: 'other' }] })).toMatchObject([
      { code: 'files-of-other-cluster', subject: '/pki/x', measured: expect.stringMatching(text) as string },
    ]);
  });
});
