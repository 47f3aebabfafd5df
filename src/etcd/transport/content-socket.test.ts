import { expect, test } from 'vitest';
import { createFrameSplitter, encodeWindowUpdates } from './content-socket.ts';

const DATA = 0;
const HEADERS = 1;
const END_STREAM = 1;
const PADDED = 8;

function frame(type: number, flags: number, stream: number, payload: Buffer) {
  const header = Buffer.alloc(9);
  header.writeUIntBE(payload.length, 0, 3);
  header[3] = type;
  header[4] = flags;
  header.writeUInt32BE(stream, 5);
  return Buffer.concat([header, payload]);
}

/** Returns the splitter's output for bytes that arrive in pieces of this length. */
function split(bytes: Buffer, pieceLength = bytes.length) {
  const [content, other]: Buffer[][] = [[], []];
  const counted: number[][] = [];
  const write = createFrameSplitter({
    content: (piece) => content!.push(Buffer.from(piece)),
    other: (piece) => other!.push(Buffer.from(piece)),
    counted: (stream, length) => counted.push([stream, length]),
  });
  for (let at = 0; at < bytes.length; at += pieceLength) write(bytes.subarray(at, at + pieceLength));
  return { content: Buffer.concat(content!).toString(), other: Buffer.concat(other!), counted };
}

const headers = frame(HEADERS, 4, 1, Buffer.from('headers'));
const trailers = frame(HEADERS, 5, 1, Buffer.from('trailers'));

test.each([1, 2, 7, 10, 1000])('the payload is separated from other frames in pieces of %i bytes', (pieceLength) => {
  const bytes = Buffer.concat([
    headers,
    frame(DATA, 0, 1, Buffer.from('one ')),
    frame(DATA, 0, 1, Buffer.alloc(0)),
    frame(DATA, 0, 1, Buffer.from('two')),
    trailers,
  ]);
  expect(split(bytes, pieceLength)).toEqual({
    content: 'one two',
    other: Buffer.concat([headers, trailers]),
    counted: [
      [1, 4],
      [1, 0],
      [1, 3],
    ],
  });
});

test.each([1, 3, 1000])('padding counts toward flow control but is not payload (pieces of %i bytes)', (pieceLength) => {
  const padded = frame(DATA, PADDED, 3, Buffer.concat([Buffer.from([4]), Buffer.from('text'), Buffer.alloc(4, 'x')]));
  const onlyPadding = frame(DATA, PADDED, 3, Buffer.from([2, 0, 0]));
  expect(split(Buffer.concat([padded, onlyPadding, headers]), pieceLength)).toEqual({
    content: 'text',
    other: headers,
    counted: [
      [3, 9],
      [3, 3],
    ],
  });
});

test('padding longer than the frame is rejected', () => {
  expect(() => split(frame(DATA, PADDED, 1, Buffer.from([9, 0, 0])))).toThrow('9 bytes of padding');
});

test('a DATA frame with END_STREAM is forwarded as an empty frame with that flag', () => {
  const { content, other } = split(frame(DATA, END_STREAM | PADDED, 1, Buffer.from([1, 97, 0])));
  expect(content).toBe('a');
  expect(other).toEqual(frame(DATA, END_STREAM, 1, Buffer.alloc(0)));
});

test('window updates address the stream, then the connection', () => {
  const updates = encodeWindowUpdates(5, 70_000);
  const amount = Buffer.from([0, 1, 0x11, 0x70]);
  expect(updates).toEqual(Buffer.concat([frame(8, 0, 5, amount), frame(8, 0, 0, amount)]));
});
