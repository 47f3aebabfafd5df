import { describe, expect, test } from 'vitest';
import type { BackupFacts } from './facts.ts';
import { evaluateBackups } from './evaluate.ts';

const NOW = Date.parse('2026-11-22T12:00:00Z');
const HOUR = 3_600_000;
const DAY = 24 * HOUR;

const backup = (ageMs: number) => ({ id: 'b1', timeMs: NOW - ageMs, revision: '7', plainBytes: 1, storedBytes: 1, suspect: undefined });

/** The healthy baseline: a backup from an hour ago that is in both stores and proved. */
function facts(part: Partial<BackupFacts> = {}): BackupFacts {
  const newest = backup(HOUR);
  return {
    maxAgeMs: 3 * HOUR,
    newest,
    newestComplete: newest,
    unaccepted: undefined,
    disagreement: undefined,
    inventory: inventory(),
    drills: {
      enabled: true,
      maxAgeMs: 15 * DAY,
      stores: [{ store: 's3', firstMs: NOW - 9 * DAY, last: undefined, sound: undefined, failed: undefined }],
    },
    ...part,
  };
}

function inventory(part: Partial<NonNullable<BackupFacts['inventory']>> = {}): BackupFacts['inventory'] {
  return {
    stores: ['disk', 's3'].map((store) => ({ store, newestVerifiedMs: NOW - HOUR, missing: 0 })),
    verification: { failed: [] },
    proof: { newestProvedMs: NOW - HOUR, wanting: [] },
    ...part,
  };
}

const evaluate = (part: Partial<BackupFacts> = {}) => evaluateBackups(facts(part), NOW);

test('a recent backup in all stores yields no finding', () => {
  expect(evaluate()).toEqual([]);
});

test('backups whose timestamps contradict the content of other backups are named, the newest last', () => {
  expect(evaluate({ inventory: inventory({ doubted: ['b1', 'b2', 'b3', 'b4'] }) })).toEqual([
    { code: 'time-doubtful', measured: 'the timestamps of these backups contradict the content of other backups: b2, b3, b4 and 1 more' },
  ]);
});

describe('stores', () => {
  const s3 = (part: object) => inventory({ stores: [{ store: 's3', newestVerifiedMs: NOW - HOUR, missing: 0, ...part }] });

  test('a store that cannot be listed is a warning, but a slow store is not', () => {
    const error = { code: 'store-denied', message: 'not allowed', hint: 'renew the key' };
    expect(evaluate({ inventory: s3({ error }) })).toEqual([
      { code: 'store-unreachable', subject: 's3', measured: 'store s3 cannot be listed: not allowed; renew the key' },
    ]);
    expect(evaluate({ inventory: s3({ error: { ...error, code: 'store-slow' } }) })).toEqual([]);
  });

  test('a store that gets no new backups is a warning, but a pending copy is not', () => {
    expect(evaluate({ inventory: s3({ missing: 1, newestVerifiedMs: NOW - 2 * HOUR }) })).toEqual([]);
    expect(evaluate({ inventory: s3({ missing: 30, newestVerifiedMs: NOW - 30 * HOUR }) })).toEqual([
      { code: 'copies-missing', subject: 's3', measured: 'store s3 lacks 30 backups; its newest backup is 1d6h old' },
    ]);
    expect(evaluate({ inventory: s3({ missing: 1, newestVerifiedMs: NOW - 30 * HOUR }) })).toMatchObject([
      { code: 'copies-missing', measured: 'store s3 lacks 1 backup; its newest backup is 1d6h old' },
    ]);
    expect(evaluate({ inventory: s3({ missing: 30, newestVerifiedMs: undefined }) })).toMatchObject([
      { code: 'copies-missing', measured: 'store s3 lacks 30 backups; it has no verified backup' },
    ]);
  });
});

test('backups without a trusted signature are a warning', () => {
  expect(evaluate({ inventory: inventory({ unsigned: ['a1', 'b1'] }) })).toEqual([
    { code: 'backup-unsigned', measured: '2 backups, the newest b1, have no signature from a key in signing.trusted' },
  ]);
});

describe('proofs', () => {
  const proof = (newestProvedMs: number | undefined, ...codes: string[]) =>
    evaluate({ inventory: inventory({ proof: { newestProvedMs, wanting: codes.map((code) => ({ id: 'b1', code })) } }), cluster: 'prod' });

  test('two days without a proof are a warning, with the reason', () => {
    expect(proof(NOW - 3 * DAY, 'stall-too-long')).toEqual([
      {
        code: 'backup-unproved',
        measured: 'the newest proved backup is 3d old; b1 has no proof yet (stall-too-long)',
        steps: [{ title: 'show the reason', commands: ['etcd-warden show b1 --cluster prod'] }],
      },
    ]);
    expect(proof(undefined, '')).toMatchObject([
      { code: 'backup-unproved', measured: 'no member has ever confirmed a backup; b1 has no proof yet' },
    ]);
  });

  test('are not reported as missing if no backup awaits one, as with weekly backups or with proofs disabled', () => {
    expect(proof(NOW - 6 * DAY)).toEqual([]);
    expect(proof(undefined)).toEqual([]);
    expect(proof(NOW - DAY, 'stall-too-long')).toEqual([]);
  });
});

test('the finding states that only verified backups were counted', () => {
  expect(evaluate({ newestComplete: backup(9 * HOUR), counted: 'verified' })).toMatchObject([
    { code: 'too-old', measured: 'the newest verified backup is 9h old, the limit is 3h' },
  ]);
});

test('a failed attempt is a warning, with the number of attempts and a hint', () => {
  const lastError = { code: 'unreachable', message: 'm1 does not respond', hint: 'start it' };
  expect(evaluate({ lastError, consecutiveFailures: 3 })).toEqual([
    { code: 'backup-failed', measured: 'the last 3 backup attempts failed: m1 does not respond; start it' },
  ]);
});

test('a listing that fails in etcd-warden itself is not blamed on the stores', () => {
  const listingError = { code: 'failed', message: 'system error 97' };
  const neverListed = evaluate({ listingError, inventory: undefined, newest: undefined, newestComplete: undefined });
  const stores = [{ store: 'disk', newestVerifiedMs: NOW, missing: 0, error: listingError }];
  const listedEarlier = evaluate({ listingError, inventory: inventory({ stores }) });
  const cause = {
    measured: expect.stringContaining('own listing job failed on this host: system error 97'),
    remedy: expect.stringContaining("daemon's log"),
  };
  expect([...neverListed, ...listedEarlier]).toMatchObject([cause, cause]);
});

test('a new generation that no listing has seen yet may be emptied, so no acceptance is advised', () => {
  expect(evaluate({ unaccepted: { lineage: 'b', clusterId: '' } })).toMatchObject([
    { code: 'generation-unaccepted', isFinal: true, steps: [{ commands: ['etcd-warden doctor'] }] },
  ]);
});
