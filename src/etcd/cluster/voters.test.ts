import { expect, test } from 'vitest';
import { isLeftBehind } from './voters.ts';

const led = (raftTerm: bigint) => ({ raftTerm, hasLeader: true });
const leaderless = (raftTerm: bigint) => ({ raftTerm, hasLeader: false });

test.each([
  ['without a leader is left behind, even in a later term', leaderless(9n), led(5n), true],
  ['with the leader of an earlier term is left behind', led(4n), led(5n), true],
  ['in the same term is not left behind', led(5n), led(5n), false],
  ['is not left behind by a voter without a leader', leaderless(4n), leaderless(5n), false],
])('a voter %s', (_name, voter, witness, expected) => {
  expect(isLeftBehind(voter, [witness], ({ hasLeader }) => hasLeader)).toBe(expected);
});
