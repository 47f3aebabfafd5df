import { describe, expect, test } from 'vitest';
import { resolveLost } from './lost-flag.ts';
import { lostHostsOf } from './members.ts';
import { findUndeclared, mustBeDeclared } from './quorum.ts';
import { hasNewerLog } from './data.ts';
import type { OldCluster, OldMember } from './types.ts';

function clusterOf(...states: (OldMember['state'] | 'learner')[]): OldCluster {
  const members = states.map((state, index) => ({
    id: `a${index + 1}`,
    name: `n${index + 1}`,
    peerUrls: [`https://10.0.0.${index + 1}:2380`],
    clientUrls: [],
    learner: state === 'learner',
    state: state === 'learner' ? ('unknown' as const) : state,
  }));
  return { clusterId: 'c1', members };
}

const names = (members: readonly OldMember[]) => members.map(({ name }) => name).join();

describe('the members that have to be declared off', () => {
  test.each([
    ['n2,n3', clusterOf('self', 'unknown', 'unknown')],
    ['n2,n3', clusterOf('self', 'stopped', 'stopped')],
    ['', clusterOf('self', 'responds', 'unknown')],
    ['', clusterOf('self', 'replaced', 'unknown')],
    ['', clusterOf('self', 'unknown')],
    ['', clusterOf('self', 'learner', 'learner')],
    ['n1', clusterOf('unknown')],
    ['n3,n4,n5', clusterOf('self', 'responds', 'unknown', 'stopped', 'unknown')],
    ['', clusterOf('self', 'responds', 'listens', 'unknown', 'unknown')],
  ])('are all unreachable voters, if they could form a quorum (%# is "%s")', (expected, cluster) => {
    expect(names(mustBeDeclared([cluster]))).toBe(expected);
  });

  test('exclude a member that --join has stopped, unless its host has become unreachable', () => {
    expect(names(mustBeDeclared([clusterOf('self', 'stopped', 'unknown')], ['a2']))).toBe('');
    expect(names(mustBeDeclared([clusterOf('self', 'unknown', 'unknown')], ['a2']))).toBe('n2,n3');
  });

  test('must all be named', () => {
    const needed = mustBeDeclared([clusterOf('self', 'unknown', 'unknown')]);
    expect(findUndeclared(needed, needed)).toBeUndefined();
    expect(findUndeclared(needed, needed.slice(1))).toMatchObject({ code: 'refused', hint: expect.stringContaining('--lost n2,n3') });
  });
});

test('a host is lost if it does not respond, was declared off, or is listed only by the source', () => {
  const clusters = [clusterOf('self', 'responds', 'stopped', 'stopped', 'unknown', 'unknown')];
  const rebuild = { clusters, running: ['n6'], lost: ['n4'], sourceHosts: ['10.0.0.2', '10.0.0.9'] };
  expect(lostHostsOf(rebuild)).toEqual(['10.0.0.4', '10.0.0.5', '10.0.0.9']);
});

describe('--lost', () => {
  const clusters = [clusterOf('self', 'unknown', 'stopped', 'responds')];

  test.each([[['n2,n3']], [['n2', 'n3']], [[' N2; N3,']], [['n2\r\nn3']], [['n2，n3']], [['a2 10.0.0.3']]])('accepts %j', (given) => {
    expect(names(resolveLost(given, clusters))).toBe('n2,n3');
  });

  test.each([
    ['n9', 'usage'],
    ['n1', 'usage'],
    ['n4', 'refused'],
  ])('rejects %s with the code %s', (name, code) => {
    expect(() => resolveLost([name], clusters)).toThrow(expect.objectContaining({ code }));
  });
});

describe('a running member has a newer log', () => {
  const local = { term: 4n, index: 100n, commit: 90n };

  test('if it has committed beyond the end of the local log', () => {
    expect(hasNewerLog({ raftTerm: 4n, raftIndex: 101n }, local)).toBe(true);
    expect(hasNewerLog({ raftTerm: 4n, raftIndex: 100n }, local)).toBe(false);
  });

  test('if a later term may have overwritten the uncommitted end of the local log', () => {
    expect(hasNewerLog({ raftTerm: 5n, raftIndex: 95n }, local)).toBe(true);
  });

  test('never because of failed elections alone, which would send the operator back and forth', () => {
    expect(hasNewerLog({ raftTerm: 70n, raftIndex: 90n }, local)).toBe(false);
  });
});
