import { describe, expect, test } from 'vitest';
import type { Backup } from '../../catalog/types.ts';
import type { Manifest, Proof } from '../../format/types.ts';
import { GENERATION_ONE, GENERATION_TWO, sampleManifest } from '../../../test/support/backups/manifests.ts';
import { expectedKeys, proofHistory, provableBackups } from './history.ts';

const proof: Proof = { revision: '41', compactRevision: '12', hash: 7, members: ['m2'], tookMs: 40, bytes: 1_000 };
const disagreement = { members: ['m3'], reason: 'm3 has different data than m2' };

/** The hour sets the time of the backup and is part of its ID. */
function backup(hour: number, fields: Partial<Manifest> = {}, later: Partial<Backup> = {}): Backup {
  const manifest = sampleManifest({ time: `2026-11-22T${String(hour).padStart(2, '0')}:00:00.000Z`, ...fields });
  const copy = { store: 'local', manifest: 'present', data: 'present', check: undefined, intactMs: {}, verified: true } as const;
  return {
    id: `at-${hour}`,
    cluster: 'prod',
    generationId: manifest.lineage,
    timeMs: Date.parse(manifest.time),
    asOfMs: Date.parse(manifest.time),
    manifest,
    copies: [copy],
    state: 'complete',
    unasked: [],
    drills: [],
    held: undefined,
    suspect: undefined,
    proof: fields.proof,
    ...later,
  };
}

describe('the proof history', () => {
  test('contains all compared members and times of this generation only', () => {
    const backups = [
      backup(1, { lineage: GENERATION_TWO, proof }),
      backup(2, { proof }),
      backup(3),
      backup(4, { proof, disagreement }),
      backup(5, {}, { proof: { ...proof, members: ['m1'] } }),
    ];
    const { proofs, sinceMs } = proofHistory({ backups }, GENERATION_ONE);
    expect(sinceMs).toBe(backups[1]!.timeMs);
    expect(proofs).toEqual([
      { timeMs: backups[1]!.timeMs, members: ['m2'], tookMs: 40, bytes: 1_000, keyCount: 12 },
      { timeMs: backups[3]!.timeMs, members: ['m2', 'm3'], tookMs: 40, bytes: 1_000, keyCount: 12 },
      { timeMs: backups[4]!.timeMs, members: ['m1'], tookMs: 40, bytes: 1_000, keyCount: 12 },
    ]);
    expect(proofHistory({ backups: [] }, undefined)).toEqual({ proofs: [], sinceMs: undefined, disagreement: undefined });
  });

  test('estimates the keys from the newest backup and later records, without those in free pages', () => {
    const queried: bigint[] = [];
    const keys = { since: (revision: bigint) => (queried.push(revision), 1_000), bytes: 4_000 };
    const backups = [backup(1, { keyCount: 30, revision: '900' }), backup(2, { revision: '950', keyCount: undefined } as never)];
    expect(expectedKeys({ backups }, GENERATION_ONE, keys, 1_000)).toBe(280);
    expect(expectedKeys({ backups }, GENERATION_TWO, keys, 4_000)).toBe(1_000);
    expect(queried).toEqual([900n, 0n]);
  });

  test('keeps a disagreement until the next comparison', () => {
    const withDisagreement = backup(1, { proof, disagreement });
    expect(proofHistory({ backups: [withDisagreement] }, GENERATION_ONE).disagreement).toEqual(disagreement);
    expect(proofHistory({ backups: [withDisagreement, backup(2)] }, GENERATION_ONE).disagreement).toEqual(disagreement);
    expect(proofHistory({ backups: [withDisagreement, backup(2), backup(3, { proof })] }, GENERATION_ONE).disagreement).toBeUndefined();
  });
});

describe('backups that can still be proved', () => {
  const unproved = (code: string) => ({ unproved: { code, reason: 'why' } });
  const ids = (...backups: Backup[]): string[] => provableBackups({ backups }, GENERATION_ONE).map(({ id }) => id);

  test('are the newest ones without a proof for a temporary reason, newest first', () => {
    expect(ids(backup(1, unproved('lagging')), backup(2, { proof }), backup(3, unproved('stall-too-long')))).toEqual(['at-3', 'at-1']);
    expect(ids(...[1, 2, 3, 4].map((hour) => backup(hour, unproved('timeout'))))).toEqual(['at-4', 'at-3', 'at-2']);
  });

  test.each(['disabled', 'damaged', 'differs', 'imported', 'revision-compacted'])(
    'do not include one that can never be proved: %s',
    (code) => {
      expect(ids(backup(1, unproved(code)))).toEqual([]);
    },
  );

  test('include one with a newer schema only if this version knows it', () => {
    const newer = unproved('newer-schema');
    expect(ids(backup(1, { ...newer, storageVersion: '3.9.0' }), backup(2, { ...newer, storageVersion: '3.7.0' }))).toEqual(['at-2']);
  });

  test('exclude backups of a different generation, suspect, proved or missing backups, and backups that predate proofs', () => {
    const copy = { store: 'local', manifest: 'present', data: 'missing', check: undefined, intactMs: {}, verified: false } as const;
    expect(
      ids(
        backup(1, { ...unproved('timeout'), lineage: GENERATION_TWO }),
        backup(2, unproved('timeout'), { suspect: 'why' }),
        backup(3, unproved('timeout'), { proof }),
        backup(4, unproved('timeout'), { copies: [copy] }),
        backup(5),
      ),
    ).toEqual([]);
  });
});
