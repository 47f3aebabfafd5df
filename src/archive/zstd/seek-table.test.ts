import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { encodeSeekTable, FOOTER_LENGTH, frameAt, indexFrames, parseSeekTable, seekTableLength } from './seek-table.ts';

const lengths = fc.array(
  fc.record({ storedLength: fc.integer({ min: 1, max: 2 ** 20 }), plainLength: fc.integer({ min: 1, max: 2 ** 20 }) }),
  { maxLength: 200 },
);

describe('seek table', () => {
  test('parses what it has encoded', () => {
    fc.assert(
      fc.property(lengths, (frames) => {
        const table = encodeSeekTable(frames);
        const stored = frames.reduce((sum, frame) => sum + frame.storedLength, 0);
        expect(seekTableLength(table.subarray(-FOOTER_LENGTH))).toBe(table.length);
        expect(parseSeekTable(table, stored)).toEqual(frames);
      }),
    );
  });

  test('finds the frame that holds a plain offset', () => {
    const index = indexFrames([
      { storedLength: 10, plainLength: 100 },
      { storedLength: 9, plainLength: 0 },
      { storedLength: 20, plainLength: 1 },
    ]);
    expect([0, 99, 100].map((offset) => frameAt(index, offset))).toEqual([0, 0, 2]);
    expect(index.plainLength).toBe(101);
    expect([...index.storedOffsets]).toEqual([0, 10, 19, 39]);
  });

  test('refuses a table that does not match the length of the file', () => {
    const table = encodeSeekTable([{ storedLength: 10, plainLength: 100 }]);
    expect(() => parseSeekTable(table, 11)).toThrow(
      expect.objectContaining({ code: 'not-seekable', message: expect.stringMatching(/adds up to 10 bytes, but the file has 11/) }),
    );
  });

  test('refuses a truncated table, and one with a different magic number', () => {
    const table = encodeSeekTable([{ storedLength: 10, plainLength: 100 }]);
    expect(() => parseSeekTable(table.subarray(1), 10)).toThrow(/damaged/);
    const wrong = Buffer.from(table);
    wrong.writeUInt32LE(0x184d2a50, 0);
    expect(() => parseSeekTable(wrong, 10)).toThrow(/damaged/);
    expect(() => seekTableLength(Buffer.alloc(FOOTER_LENGTH))).toThrow(/does not end in a zstd seek table/);
  });

  test('skips frame checksums, which other tools may write', () => {
    const body = Buffer.alloc(8 + 12 + FOOTER_LENGTH);
    body.writeUInt32LE(0x184d2a5e, 0);
    body.writeUInt32LE(12 + FOOTER_LENGTH, 4);
    body.writeUInt32LE(7, 8);
    body.writeUInt32LE(70, 12);
    body.writeUInt32LE(0xdeadbeef, 16);
    body.writeUInt32LE(1, 20);
    body.writeUInt8(0x80, 24);
    body.writeUInt32LE(0x8f92eab1, 25);
    expect(parseSeekTable(body, 7)).toEqual([{ storedLength: 7, plainLength: 70 }]);
  });

  test('only throws the documented error', () => {
    fc.assert(
      fc.property(fc.uint8Array({ minLength: 17, maxLength: 64 }), fc.nat(), (bytes, storedLength) => {
        const table = Buffer.from(bytes);
        table.writeUInt32LE(0x8f92eab1, table.length - 4); // gets past the magic number check
        try {
          parseSeekTable(table, storedLength);
        } catch (error) {
          expect(error).toMatchObject({ code: 'not-seekable' });
        }
      }),
    );
  });
});
