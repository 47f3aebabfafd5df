import { expect, test } from 'vitest';
import { encode } from '../../../test/support/etcd/protobuf.ts';
import { createWatchParser, MAX_WATCH_RESPONSE_BYTES, type WatchResponse } from './watch-parser.ts';

type Field = [number, bigint | number | Buffer | string];

function response(revision: bigint, ...fields: Field[]): Buffer {
  const header = encode([1, 7n], [2, 8n], [3, revision], [4, 2n]);
  const body = encode([1, header], ...fields);
  const prefix = Buffer.alloc(5);
  prefix.writeUInt32BE(body.length, 1);
  return Buffer.concat([prefix, body]);
}

function event(revision: bigint): Field {
  return [11, encode([2, encode([1, `key-${revision}`], [3, revision])])];
}

/** Returns the parser's output for these turns. */
function parse(...turns: (readonly Buffer[])[]) {
  const responses: WatchResponse[] = [];
  const parser = createWatchParser((received) =>
    responses.push({ ...received, events: received.events.map((one) => ({ ...one, record: Buffer.from(one.record) })) }),
  );
  for (const chunks of turns) {
    const copies = chunks.map((chunk) => Buffer.from(chunk));
    for (const copy of copies) parser.write(copy);
    parser.turnEnds();
    // The chunks are only valid until the end of their turn.
    for (const copy of copies) copy.fill(0xff);
  }
  return responses.map(({ revision, fragment, canceled, events }) => [
    Number(revision),
    ...(fragment ? ['fragment'] : []),
    ...(canceled ? ['canceled'] : []),
    events.map(({ record }) => /key-\d+/.exec(record.toString('latin1'))![0]).join(' '),
  ]);
}

test('the writes of one turn are merged into one response with the latest revision', () => {
  expect(parse([response(5n, event(5n)), response(6n, event(6n)), response(7n, event(7n))], [response(8n, event(8n))])).toEqual([
    [7, 'key-5 key-6 key-7'],
    [8, 'key-8'],
  ]);
});

test('fragments, progress notifications and cancellations remain separate responses, in order', () => {
  const fragment: Field = [7, 1n];
  expect(
    parse([
      response(5n, event(5n)),
      response(9n, fragment, event(6n)),
      response(9n, event(6n)),
      response(9n),
      response(9n, event(9n)),
      response(9n, [4, 1n]),
    ]),
  ).toEqual([
    [5, 'key-5'],
    [9, 'fragment', 'key-6'],
    [9, 'key-6'],
    [9, ''],
    [9, 'key-9'],
    [9, 'canceled', ''],
  ]);
});

test.each([1, 3, 20])('a response that arrives in pieces of %i bytes, one per turn, is reassembled', (length) => {
  const bytes = Buffer.concat([response(5n, event(5n)), response(6n, event(6n))]);
  const pieces = Array.from({ length: Math.ceil(bytes.length / length) }, (_, i) => [bytes.subarray(i * length, (i + 1) * length)]);
  expect(parse(...pieces)).toEqual([
    [5, 'key-5'],
    [6, 'key-6'],
  ]);
});

test('a message longer than etcd can send fails the stream before any of it is buffered', () => {
  const announce = (length: number): Buffer => {
    const prefix = Buffer.alloc(5);
    prefix.writeUInt32BE(length, 1);
    return prefix;
  };
  expect(() => parse([announce(2 ** 32 - 1)])).toThrow('a message of 4294967295 bytes, but etcd sends at most 536870912');
  // The same holds for a split prefix, and after a complete response.
  expect(() => parse([announce(2 ** 32 - 1).subarray(0, 2), announce(2 ** 32 - 1).subarray(2)])).toThrow(RangeError);
  expect(() => parse([Buffer.concat([response(5n, event(5n)), announce(MAX_WATCH_RESPONSE_BYTES + 1)])])).toThrow(RangeError);
  expect(parse([announce(MAX_WATCH_RESPONSE_BYTES)])).toEqual([]);
});
