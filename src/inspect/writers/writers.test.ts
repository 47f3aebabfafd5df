import { describe, expect, test } from 'vitest';
import { encode, type Field } from '../../../test/support/etcd/protobuf.ts';
import { LastValues, WriteTally } from './write-tally.ts';
import { largestOf, largestWriterText } from './largest-writer.ts';
import { LiveKeyTally } from './live-key-tally.ts';
import type { Origin } from './origin.ts';

const LEVELS = { depth: 2, separator: Buffer.from('/') };
const NUMBERS = { createRevision: 1n, modRevision: 1n, lease: 0n, unknown: [] };

/** Encodes a ConfigMap that the given client wrote at the given time. */
function configMap(name: string, writer: string, seconds: number, data = 'x'): Buffer {
  const entry: Field = [17, encode([1, writer], [4, encode([1, BigInt(seconds)])])];
  const object = encode([1, encode([1, name], [3, 'shop'], entry)], [2, encode([1, 'a'], [2, data])]);
  return Buffer.concat([Buffer.from('k8s\0'), encode([1, encode([1, 'v1'], [2, 'ConfigMap'])], [2, object])]);
}

function shown(origin: Origin | undefined): string {
  if (origin === undefined) return 'others';
  return origin.kind === undefined ? String(origin.prefix) : [origin.kind, origin.namespace, origin.writer ?? '-'].join(' ');
}

class Writes {
  readonly #tally = new WriteTally(LEVELS, { compare: true });
  readonly #versions = new Map<string, bigint>();

  put(key: string, value: string | Buffer): this {
    const version = (this.#versions.get(key) ?? 0n) + 1n;
    this.#versions.set(key, version);
    this.#tally.add(this.#tally.observe({ tombstone: false }, { key: Buffer.from(key), value: Buffer.from(value), version }));
    return this;
  }

  delete(key: string): this {
    this.#versions.delete(key);
    this.#tally.add(this.#tally.observe({ tombstone: true }, { key: Buffer.from(key), value: Buffer.alloc(0), version: 0n }));
    return this;
  }

  get rows() {
    const { rows } = this.#tally.result();
    return Object.fromEntries(
      rows.map(({ origin, writes, deletions, unchanged, uncompared }) => [shown(origin), [writes, deletions, unchanged, uncompared]]),
    );
  }

  get total() {
    return this.#tally.result().total;
  }
}

describe('change log entries are summed', () => {
  test('by prefix, with the writes that changed nothing', () => {
    const writes = new Writes()
      .put('/app/a/1', 'one')
      .put('/app/a/1', 'one')
      .put('/app/a/1', 'two')
      .put('/app/a/2', 'one')
      .delete('/app/a/1');
    expect(writes.put('/app/a/1', 'two').put('plain', '').rows).toEqual({ '/app/a/': [6, 1, 1, 0], '': [1, 0, 0, 0] });
    expect(writes.total.bytes).toBe(6 * 8 + 5 * 3 + 5);
  });

  test('by kind, namespace and writer, where only a deletion and an encrypted value have no writer', () => {
    const writes = new Writes()
      .put('/registry/configmaps/shop/a', configMap('a', 'helm', 1))
      .put('/registry/configmaps/shop/a', configMap('a', 'operator', 2))
      .put('/registry/configmaps/shop/a', configMap('a', 'operator', 3, 'y'))
      .delete('/registry/configmaps/shop/a')
      .put('/registry/secrets/shop/s', 'k8s:enc:aescbc:v1:k:1')
      .put('/registry/secrets/shop/s', 'k8s:enc:aescbc:v1:k:2')
      .delete('/registry/shop.example.com/discounts/shop/d')
      .put('compact_rev_key', '5');
    expect(writes.rows).toEqual({
      'configmaps shop helm': [1, 0, 0, 0],
      'configmaps shop operator': [2, 0, 1, 0],
      'configmaps shop -': [1, 1, 0, 0],
      'secrets shop -': [2, 0, 0, 1],
      'discounts.shop.example.com shop -': [1, 1, 0, 0],
      '': [1, 0, 0, 0],
    });
  });

  test('under a custom --etcd-prefix too, once an object reveals the prefix', () => {
    const writes = new Writes()
      .put('/clusters/one/configmaps/shop/a', configMap('a', 'helm', 1))
      .delete('/clusters/one/deployments/shop/b');
    expect(writes.rows).toEqual({ 'configmaps shop helm': [1, 0, 0, 0], 'deployments.apps shop -': [1, 1, 0, 0] });
  });

  test('without comparing a value whose predecessor is unknown', () => {
    const tally = new WriteTally(LEVELS, { compare: true });
    tally.add(tally.observe({ tombstone: false }, { key: Buffer.from('a'), value: Buffer.from('b'), version: 7n }));
    expect(tally.result().total).toMatchObject({ writes: 1, unchanged: 0, uncompared: 1 });
  });
});

test('keys beyond the number of slots are evicted, and never confused with each other', () => {
  const values = new LastValues(64);
  const known = Array.from({ length: 1000 }, (_, index) => Buffer.from(`key ${index}`)).map((key) => {
    expect(values.replace(key, key)).toBeUndefined();
    return values.replace(key, key);
  });
  expect(new Set(known)).toEqual(new Set([true]));
  expect(values.replace(Buffer.from('key 999'), 'other')).toBe(false);
});

test('live keys report the writes since their creation, attributed to the client that wrote them last', () => {
  const tally = new LiveKeyTally(LEVELS);
  const value = configMap('a', 'helm', 1);
  const key = Buffer.from('/registry/configmaps/shop/a');
  tally.take({ ...NUMBERS, key, value, version: 5n });
  tally.take({ ...NUMBERS, key: Buffer.from('/app/x'), value: Buffer.from('1234'), version: 3n }, 2.5);
  const { rows, total } = tally.result();
  expect(rows.map(({ origin, ...counts }) => [shown(origin), counts])).toEqual([
    ['configmaps shop helm', { keys: 1, bytes: key.length + value.length, writes: 5, writtenBytes: 5 * (key.length + value.length) }],
    ['/app/', { keys: 3, bytes: 25, writes: 8, writtenBytes: 75 }],
  ]);
  expect(total.writes).toBe(13);
});

describe('the largest writer', () => {
  const by = (writer: string | undefined, kind: string, bytes: number) => ({ origin: { kind, namespace: 'shop', writer }, bytes });
  const MIB = 2 ** 20;

  test('has the sum of all its rows, and the message states the period', () => {
    const rows = [
      by('helm', 'secrets', 5 * MIB),
      by('operator', 'configmaps', 4 * MIB),
      by('operator', 'pods', 3 * MIB),
      { origin: undefined, bytes: MIB },
    ];
    const largest = largestOf(rows)!;
    expect(largest).toEqual({ writer: 'operator', place: 'configmaps in shop', bytes: 7 * MIB, totalBytes: 13 * MIB });
    expect(largestWriterText({ ...largest, period: { fromMs: 0, toMs: 3_500_000 } }, 3_600_000, 'COMMAND')).toBe(
      'from 1h ago until 1m40s ago, most data was written by operator (mostly configmaps in shop): 7.00 MiB of 13.0 MiB; `COMMAND` shows more',
    );
  });

  test('can be a location without a known client', () => {
    const rows = [{ origin: { prefix: Buffer.from('/app/\u001b') }, bytes: 2 * MIB }, by(undefined, 'secrets', MIB)];
    expect(largestWriterText(largestOf(rows)!, 0, 'COMMAND')).toBe(
      'since the live keys were created, most data was written to /app/\\x1b: about 2.00 MiB of 3.00 MiB; `COMMAND` shows more',
    );
    expect(largestOf([])).toBeUndefined();
  });
});
