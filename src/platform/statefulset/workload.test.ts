import { expect, test } from 'vitest';
import { parseReference } from './workload.ts';

test.each([
  ['statefulset', 'etcd', undefined],
  ['statefulset', 'statefulset.apps/etcd', undefined],
  ['statefulset', ' Shop/sts/Etcd ', 'shop'],
  ['cronjob', 'shop/etcd', 'shop'],
  ['cronjob', 'shop/cronjob.batch/etcd', 'shop'],
] as const)('--%s accepts %j', (type, text, namespace) => {
  expect(parseReference(type, text)).toEqual({ type, namespace, name: 'etcd' });
});

test.each(['', 'shop/', '/etcd', 'shop/sts/etcd', '--all'])('%j is no CronJob', (text) => {
  expect(() => parseReference('cronjob', text)).toThrow('--cronjob must be NAMESPACE/NAME');
});
