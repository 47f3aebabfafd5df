import { expect, test } from 'vitest';
import { type Claim, decodeClaim, encodeClaim, standingClaimsOf } from './claim.ts';
import { claimKey, parseKey } from './object-keys.ts';

const claim: Claim = {
  schema: 1,
  successor: 'b2',
  predecessors: ['c1'],
  serial: 1,
  time: '2026-11-22T10:00:00.000Z',
  clientUrl: 'https://n2:2379',
};

test('a claim is read as it was written, under a key that is not foreign', () => {
  expect(decodeClaim(encodeClaim(claim))).toEqual(claim);
  expect(parseKey(claimKey('main', 'b2', 1))).toEqual({ type: 'claim', cluster: 'main' });
});

test.each(['', '404 page not found', '{"schema":1}', JSON.stringify({ ...claim, clientUrl: 'a\nb' })])('%j is no claim', (text) => {
  expect(decodeClaim(Buffer.from(text))).toBeUndefined();
});

test('the highest serial decides whether a claim stands, in any order of the copies', () => {
  const withdrawal: Claim = { ...claim, serial: 2, withdrawn: true };
  expect(standingClaimsOf([withdrawal, claim])).toEqual([]);
  expect(standingClaimsOf([{ ...claim, serial: 10 }, withdrawal])).toEqual([{ ...claim, serial: 10 }]);
});
