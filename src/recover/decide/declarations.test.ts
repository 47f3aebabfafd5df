import { expect, test } from 'vitest';
import { advising, clusterOf, rebuildRun, saying } from '../../../test/support/recovery-facts.ts';
import { isDeclared, resolveLost } from './lost-flag.ts';
import { lostAfterResume } from './members.ts';
import { findUndeclared } from './quorum.ts';
import { findNewerMember } from './data.ts';

const cluster = clusterOf(['self', 'stopped', 'unknown', 'responds']);

test('--lost takes a name as it is before it splits it or ignores its case', () => {
  const members = ['node a', 'b', 'B'].map((name) => ({ ...cluster.members[1]!, name }));
  expect(resolveLost(['node a', 'B'], [{ ...cluster, members }]).map(({ name }) => name)).toEqual(['node a', 'B']);
  expect(isDeclared(members[0]!, ['node a'])).toBe(true);
});

test('--lost may name the cluster, and in a resume a member that has started since', () => {
  expect(resolveLost(['C1', 'n4'], [cluster], true)).toEqual([]);
});

test('--lost with an unknown name lists the members', () => {
  expect(() => resolveLost(['database'], [cluster])).toThrow(expect.objectContaining({ hint: 'its members are n1, n2, n3, n4' }));
});

test('half a declaration names what is missing, and --survivor for a stopped member', () => {
  const needed = cluster.members.slice(1, 3);
  expect(findUndeclared(needed, needed.slice(1))).toMatchObject({ ...saying('n2 is not declared'), ...advising('--survivor') });
});

test('a lost member that returns is awaited, unless the new cluster has served', () => {
  const rebuild = { clusters: [cluster], lost: ['n3', 'n4'] };
  expect(lostAfterResume(rebuildRun({}, rebuild), ['n2'])).toEqual(['n3', 'n2']);
  expect(lostAfterResume(rebuildRun({ mayHaveServed: true }, rebuild), [])).toEqual(['n3', 'n4']);
});

test('a running member is preferred to a backup only if its revision is higher', () => {
  const running = [{ name: 'n2', endpoint: 'https://10.0.0.2:2379', revision: 10n, raftTerm: 2n, raftIndex: 20n }];
  expect(findNewerMember(running, 9n)).toMatchObject({ rule: 'newer-elsewhere' });
  expect(findNewerMember(running, 10n)).toBeUndefined();
});
