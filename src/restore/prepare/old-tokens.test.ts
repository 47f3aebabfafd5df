import { expect, test } from 'vitest';
import { hex } from '../../etcd/ids.ts';
import { newCluster, parseInitialCluster } from '../build/identity.ts';
import type { SnapshotSummary } from '../build/snapshot-source.ts';
import type { KnownRevision } from './bump.ts';
import { hasAuthentication, type PlannedBuild, rejectsOldTokens } from './old-tokens.ts';

const ONE = newCluster(parseInitialCluster('m1=http://a:2380'), 'token');
const TWO = newCluster(parseInitialCluster('m1=http://a:2380,m2=http://b:2380'), 'token');
const BUILD: PlannedBuild = { cluster: TWO, bump: 'auto', revision: 200n, auth: true, isTokenGiven: false };

const bumpedIn = (clusterId: string): KnownRevision[] => [{ kind: 'data', place: 'a backup', clusterId, revision: 1_000_000_150n }];

test.each<[string, Partial<PlannedBuild>, KnownRevision[]]>([
  ['the default bump', {}, []],
  ['a given token of several members', { isTokenGiven: true }, []],
  ['the restore of another host of the same cluster', {}, bumpedIn(hex(TWO.clusterId))],
  ['a second restore with a higher bump', { bump: { by: 2_000_000_000n } }, bumpedIn('a')],
])('clients with a password go on after %s', (_, changes, known) => {
  expect(rejectsOldTokens({ ...BUILD, ...changes }, known)).toBe(true);
});

test.each<[string, Partial<PlannedBuild>, KnownRevision[]]>([
  ['without a bump', { bump: 'none' }, []],
  ['after a small bump', { bump: { by: 1_000_000n } }, []],
  ['if the first pages of the backup are unreadable', { auth: undefined }, []],
  ['if a single member may get its old cluster ID', { cluster: ONE, isTokenGiven: true }, []],
  ['if the log of an earlier restore has started at the same index', {}, bumpedIn('a')],
])('clients with a password need a restart %s', (_, changes, known) => {
  expect(rejectsOldTokens({ ...BUILD, ...changes }, known)).toBe(false);
});

test.each([
  ['an `auth enable` that is only in the WAL', false, true, true],
  ['an `auth disable` that is only in the WAL', true, false, false],
  ['a database whose users cannot be read', true, undefined, true],
  ['data that cannot be read', undefined, undefined, undefined],
])('the authentication of the restored data follows from %s', (_, auth, isEnabled, expected) => {
  const summary = auth === undefined ? undefined : ({ auth } as SnapshotSummary);
  const logins = isEnabled === undefined ? undefined : { isEnabled, revision: 1, users: [], roles: [] };
  expect(hasAuthentication({ summary, logins })).toBe(expected);
});
