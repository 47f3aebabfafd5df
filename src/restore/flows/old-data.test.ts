import { expect, test } from 'vitest';
import { type ClusterFacts, kindOf, refuseForeignData } from './old-data.ts';

const DEFAULT = 'cdf818194e3a8c32';
const cluster = (clusterId: string | undefined, id = 1n, name = 'm1', url = 'http://a:2379'): ClusterFacts => ({
  clusterId,
  members: [{ id, name, clientUrls: [url] }],
});

test.each([
  ['the same cluster after its members were replaced', cluster('a', 2n), cluster('a'), undefined],
  ['a related cluster', cluster('earlier', 2n), cluster('a'), undefined],
  ['another cluster with the same names', cluster('b', 2n), cluster('a'), 'foreign'],
  ['another cluster without a WAL', cluster(undefined, 2n), cluster('a'), 'foreign'],
  ['unreadable data', { clusterId: undefined, members: [] }, cluster('a'), undefined],
  ['the cluster of a snapshot file', cluster('a'), cluster(undefined), undefined],
  ['another cluster than that of a snapshot file', cluster('b', 2n), cluster(undefined), 'foreign'],
  ['a default etcd with another name', cluster(DEFAULT, 1n, 'gateway'), cluster(DEFAULT), 'foreign'],
  ['a default etcd with another client URL', cluster(DEFAULT, 1n, 'm1', 'http://b:2379'), cluster(undefined), 'foreign'],
  ['a default etcd that looks the same', cluster(DEFAULT), cluster(DEFAULT), 'unproved'],
])('old data is compared with the source: %s', (_, found, source, kind) => {
  expect(kindOf(found, { ...source, relatedIds: ['earlier'] })).toBe(kind);
});

test('the data of a different cluster is replaced only in a named directory, or after a prompt', () => {
  const unproved = { kind: 'unproved', message: 'default IDs' } as const;
  const doubts = [unproved, { kind: 'foreign', message: 'another cluster' }] as const;
  expect(() => refuseForeignData(doubts, { isNamed: false, isPrompted: false })).toThrow('another cluster');
  expect(() => refuseForeignData(doubts, { isNamed: true, isPrompted: false })).not.toThrow();
  expect(() => refuseForeignData(doubts, { isNamed: false, isPrompted: true })).not.toThrow();
  expect(() => refuseForeignData([unproved], { isNamed: false, isPrompted: false })).not.toThrow();
});
