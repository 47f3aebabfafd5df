import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { WardenError } from '../errors.ts';
import { sampleRestore } from '../../test/support/backups/manifests.ts';
import { decodeRestoreRecord, encodeRestoreRecord, RESTORE_RECORD_MAX_BYTES, type RestoreRecord } from './restore-record.ts';

const full = sampleRestore({ filtered: true });

describe('the restore record', () => {
  test('a record survives a round trip, with and without optional fields', () => {
    const minimal = sampleRestore({
      source: { databaseSha256: 'c'.repeat(64) },
      raisedFrom: undefined,
      compactRevision: '-1',
      builder: 'etcdutl',
    });
    for (const each of [full, sampleRestore(), JSON.parse(JSON.stringify(minimal)) as RestoreRecord]) {
      expect(decodeRestoreRecord(encodeRestoreRecord(each))).toEqual(each);
    }
  });

  test('is human-readable: one field per line, and IDs that may exceed 2^53 as strings', () => {
    expect(encodeRestoreRecord(full).toString()).toMatch(/^\{\n {2}"schema": 1,\n {2}"tool"[^]*"id": "ffffffffffffffff"[^]*\}\n$/);
  });

  test('five members with eight long peer URLs each are below 8 KiB', () => {
    const members = Array.from({ length: 5 }, (_, index) => ({
      id: `ffffffffffffff0${index}`,
      name: `etcd-${index}.etcd-headless.kube-system.svc.cluster.local`,
      peerUrls: Array.from(
        { length: 8 },
        (_url, url) => `https://etcd-${index}.${url}.etcd-headless.kube-system.svc.cluster.example.internal:2380`,
      ),
    }));
    const bytes = encodeRestoreRecord(sampleRestore({ members }));
    expect(bytes.length).toBeLessThan(RESTORE_RECORD_MAX_BYTES);
    expect(decodeRestoreRecord(bytes).members).toEqual(members);
  });

  test('an invalid record is not written', () => {
    const names = Array.from({ length: 16 }, (_, index) => ({
      id: `${index + 1}`.replace(/0/g, 'a'),
      name: `${index}`.padEnd(400, 'x'),
      peerUrls: ['http://h:1', 'http://i:1'.padEnd(400, '0')],
    }));
    expect(() => encodeRestoreRecord(sampleRestore({ members: names }))).toThrow(expect.objectContaining({ code: 'manifest-too-long' }));
    expect(() => encodeRestoreRecord(sampleRestore({ hash: -1 }))).toThrow(/hash is -1/);
  });

  test.each([
    [{ schema: 0 }, 'schema is 0, expected 1'],
    [{ clusterId: '0xcd' }, 'clusterId is "0xcd"'],
    [{ members: [] }, 'members is a list of 0'],
    [{ members: [full.members[0], { ...full.members[1], id: '1f' }] }, 'each id once'],
    [{ members: [full.members[0], { ...full.members[1], name: 'm2' }] }, 'each name once'],
    [{ members: [{ ...full.members[0], peerUrls: [] }] }, 'members[0].peerUrls is a list of 0'],
    [{ revision: '1.5' }, 'revision is "1.5"'],
    [{ compactRevision: '1000000042' }, 'expected at most the revision 1000000041'],
    [{ hash: 2 ** 32 }, 'expected a 32-bit HashKV'],
    [{ filtered: false }, 'filtered is false'],
    [{ builder: 'hand' }, 'builder is "hand"'],
    [
      { source: { backup: '20261122T100000123Z-k3f9qa', databaseSha256: 'b'.repeat(64) } },
      'expected backup, cluster and lineage, or none of them',
    ],
    [{ token: 'two\nlines' }, 'token is "two\\nlines"'],
  ])('%j is rejected', (fields, expected) => {
    expect(() => decodeRestoreRecord(json({ ...full, ...fields }))).toThrow(
      expect.objectContaining({ code: 'manifest-invalid', message: expect.stringContaining(expected) }),
    );
  });

  test('unknown fields are ignored, and a newer schema is reported', () => {
    expect(decodeRestoreRecord(json({ ...full, mood: 'good' }))).toEqual(full);
    expect(() => decodeRestoreRecord(json({ schema: 2, shape: 'another' }))).toThrow(
      expect.objectContaining({ code: 'newer-schema', hint: expect.stringContaining('the version of etcd-warden') }),
    );
    expect(() => decodeRestoreRecord(Buffer.from(`${JSON.stringify(full)}${' '.repeat(RESTORE_RECORD_MAX_BYTES)}`))).toThrow(
      expect.objectContaining({ code: 'manifest-invalid', message: expect.stringMatching(/at most 8192/) }),
    );
    expect(() => decodeRestoreRecord(Buffer.alloc(2 ** 20, 0x20))).toThrow(/at most 8192/);
  });

  test('arbitrary bytes cause only the documented errors', () => {
    const hostile = fc.oneof(
      fc.tuple(fc.constantFrom(...Object.keys(full)), fc.jsonValue()).map(([name, value]) => json({ ...full, [name]: value })),
      fc.uint8Array({ maxLength: 40 }).map((bytes) => Buffer.from(bytes)),
    );
    fc.assert(
      fc.property(hostile, (bytes) => {
        try {
          decodeRestoreRecord(bytes);
        } catch (error) {
          expect(error).toBeInstanceOf(WardenError);
          expect((error as WardenError).code).toMatch(/^(manifest-invalid|newer-schema)$/);
        }
      }),
      { numRuns: 60 },
    );
  });
});

function json(value: unknown): Buffer {
  return Buffer.from(JSON.stringify(value));
}
