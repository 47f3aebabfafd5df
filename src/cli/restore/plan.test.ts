import { expect, test } from 'vitest';
import { clusterViewOf, memberView } from '../../../test/support/etcd/membership.ts';
import { parseSurvivorArg, survivorsIn } from '../../restore/candidates/collect.ts';
import { remoteDataJson } from './plan.ts';

const now = new Date('2026-11-22T13:00:00.000Z');

test('a plan for a member on another host has the size and the version that the member reports', () => {
  const member = memberView(1n, { is: 'deaf' });
  const [best] = survivorsIn(clusterViewOf([member, memberView(2n, { is: 'down' }), memberView(3n, { is: 'down' })]));
  const { dbSize, version } = member.status!;
  expect(remoteDataJson({ best, cluster: 'prod', now })).toMatchObject({
    source: { kind: 'member', time: now.toISOString(), cluster: 'prod', storedBytes: dbSize, etcdVersion: version },
    preview: { ageMs: 0, compared: null },
  });
});

test('a plan for a disk on another host has null for what is unknown', () => {
  const best = parseSurvivorArg('name=m1,place=x,host=y,term=5,index=9,revision=7');
  expect(remoteDataJson({ best, cluster: undefined, now })).toEqual({
    source: { kind: 'disk', name: 'm1', time: null, cluster: null, revision: '7', storedBytes: null, etcdVersion: null },
    preview: { time: null, ageMs: null, revision: '7', compared: null, logins: null, newer: [] },
  });
});
