import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { WardenError } from '../errors.ts';
import { sampleAcceptance, sampleCheck, sampleRestore, seededBytes } from '../../test/support/backups/manifests.ts';
import { decodeAcceptance, decodeCheck, encodeAcceptance, encodeCheck, FACT_MAX_BYTES } from './facts.ts';
import { acceptanceKey, checkKey } from './object-keys.ts';
import type { StoredCheck } from './types.ts';

const id = '20261122T100000123Z-k3f9qa';
const random = seededBytes(3);
const verify = sampleCheck({ id, kind: 'verify', outcome: 'failed', reason: 'frame 3 of 9 does not decode' });
const key = checkKey('prod', id, new Date(verify.time), 'verify', random);
const acceptance = sampleAcceptance({ reason: 'restored after the outage' });
const acceptanceAt = acceptanceKey('prod', new Date(acceptance.time), 'accept', random);

describe('checks', () => {
  test('a check survives a round trip', () => {
    const drill = { level: 'started', recoveryMs: 1500, revision: '7', keyCount: 3, sampled: 2, etcd: '3.6.16' } as const;
    const drilled = sampleCheck({ id, kind: 'drill', store: 'local', outcome: 'ok', drill });
    for (const check of [verify, sampleCheck({ id, kind: 'hold' }), drilled]) {
      expect(decodeCheck(encodeCheck(check), checkKey('prod', id, new Date(check.time), check.kind, random))).toEqual(check);
    }
  });

  test('a long reason is shortened', () => {
    const check = { ...verify, reason: `line one\nline two ${'x'.repeat(900)}` };
    expect(decodeCheck(encodeCheck(check), key).reason).toMatch(/^line one line two x+\.\.\.$/);
  });

  test.each([
    [{ store: undefined }, 'store is missing'],
    [{ level: undefined }, 'level is missing'],
    [{ outcome: undefined }, 'outcome is missing'],
    [{ kind: 'drill', outcome: undefined }, 'outcome is missing'],
    [{ kind: 'drill', store: undefined }, 'store is missing'],
    [{ kind: 'drill', drill: { level: 'dreamt' } }, 'drill.level is "dreamt"'],
    [{ kind: 'bless' }, 'kind is "bless"'],
    [{ schema: 2 }, 'schema is 2, expected 1'],
  ])('%j is rejected', (fields, sentence) => {
    const bytes = Buffer.from(JSON.stringify({ ...verify, ...fields }));
    expect(() => decodeCheck(bytes, key)).toThrow(sentence);
  });

  test('an invalid object is not written', () => {
    const { outcome: _, ...without } = verify;
    expect(() => encodeCheck(without)).toThrow(/outcome is missing/);
  });

  test('a check under the object key of a different backup, time or kind is rejected', () => {
    const bytes = encodeCheck(verify);
    const other = '20261122T100000123Z-aaaaaa';
    for (const wrong of [
      checkKey('prod', other, new Date(verify.time), 'verify', random),
      checkKey('prod', id, new Date(0), 'verify', random),
      checkKey('prod', id, new Date(verify.time), 'hold', random),
      acceptanceAt,
      'foreign',
    ]) {
      expect(() => decodeCheck(bytes, wrong)).toThrow(/it was copied or renamed/);
    }
  });

  test('a check that is too long is not parsed', () => {
    expect(() => decodeCheck(Buffer.alloc(FACT_MAX_BYTES + 1, 0x20), key)).toThrow(/at most 4096 bytes/);
  });

  test('arbitrary bytes cause only the documented error', () => {
    fc.assert(
      fc.property(fc.constantFrom<keyof StoredCheck>('kind', 'id', 'time', 'level', 'reason'), fc.jsonValue(), (name, value) => {
        for (const decode of [
          () => decodeCheck(json({ ...verify, [name]: value }), key),
          () => decodeAcceptance(json({ ...acceptance, [name]: value }), acceptanceAt),
        ]) {
          try {
            decode();
          } catch (error) {
            expect(error).toBeInstanceOf(WardenError);
            expect(error).toMatchObject({ code: 'manifest-invalid' });
          }
        }
      }),
    );
  });
});

describe('acceptances', () => {
  test('an acceptance survives a round trip', () => {
    expect(decodeAcceptance(encodeAcceptance(acceptance), acceptanceAt)).toEqual(acceptance);
  });

  test('the acceptance of a restore contains its record', () => {
    const restore = sampleRestore();
    const announced = sampleAcceptance({ kind: 'restore', clusterId: restore.clusterId, restore });
    const at = acceptanceKey('prod', new Date(announced.time), 'restore', random);
    expect(decodeAcceptance(encodeAcceptance(announced), at)).toEqual(announced);
    const { restore: _, ...bare } = announced;
    // The acceptance stays valid when its record has a newer schema and is dropped.
    expect(decodeAcceptance(json({ ...announced, restore: { schema: 2, shape: 'another' } }), at)).toEqual(bare);
    expect(decodeAcceptance(json(bare), at)).toEqual(bare);
    expect(() => encodeAcceptance({ ...announced, clusterId: 'c' })).toThrow(
      expect.objectContaining({
        code: 'manifest-invalid',
        message: expect.stringMatching(/restore.clusterId is "b0c4e1f2a3d4c5b6", expected the acceptance's cluster ID c/),
      }),
    );
    expect(() => encodeAcceptance({ ...announced, kind: 'accept' })).toThrow(/expected nothing in an acceptance of kind accept/);
    expect(() => encodeAcceptance({ ...announced, restore: { ...restore, members: [] } })).toThrow(/restore.members is a list of 0/);
  });

  test('an acceptance under the wrong object key is rejected', () => {
    for (const wrong of [
      acceptanceKey('prod', new Date(0), 'accept', random),
      acceptanceKey('prod', new Date(acceptance.time), 'restore', random),
      key,
    ]) {
      expect(() => decodeAcceptance(encodeAcceptance(acceptance), wrong)).toThrow(/it was copied or renamed/);
    }
  });
});

function json(value: unknown): Buffer {
  return Buffer.from(JSON.stringify(value));
}
