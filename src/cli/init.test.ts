import { expect, test } from 'vitest';
import { newWarningsOf } from './init.ts';

const WARNINGS = [{ code: 'control-plane-keys-missing' }, { code: 'unproved' }];

test('the first backup does not repeat the warning of the plan about the files of the control plane', () => {
  expect(newWarningsOf(WARNINGS, { identity: undefined, etcd: { filesPreset: 'kubeadm' } })).toEqual([{ code: 'unproved' }]);
});

test('the first backup warns about these files if the plan has not', () => {
  expect(newWarningsOf(WARNINGS, { identity: 'elsewhere', etcd: { filesPreset: 'kubeadm' } })).toEqual(WARNINGS);
  expect(newWarningsOf(WARNINGS, { identity: undefined, etcd: { filesPreset: undefined } })).toEqual(WARNINGS);
});
