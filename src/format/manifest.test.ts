import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { WardenError } from '../errors.ts';
import { sampleManifest } from '../../test/support/backups/manifests.ts';
import { manifestKey } from './object-keys.ts';
import { decodeManifest, encodeManifest, MANIFEST_FIELDS, MANIFEST_MAX_BYTES, MAX_FILE_PATHS } from './manifest.ts';
import { MAX_TEXT_LENGTH } from './json-readers.ts';
import type { Manifest } from './types.ts';

const full = sampleManifest({
  voters: 3,
  label: 'before upgrade',
  host: 'db1',
  failedStores: ['local'],
  afterPartial: '20261122T090000000Z-aaaaaa',
  parent: '20261122T090000000Z-aaaaaa',
  follows: ['zyxwvtsrqpnmkjhg'],
  dataDir: '/var/lib/etcd',
  keyCount: 3,
  leases: 2,
  scan: { kubernetes: true, mayHavePatroni: false, bumpedHash: 7 },
  empty: true,
  retention: '0123abcd',
  proof: { revision: '41', compactRevision: '12', hash: 4_294_967_295, members: ['m1'] },
  disagreement: { members: ['m2'], reason: 'm2 differs from m1' },
  history: { relation: 'same', raftIndex: '50', records: ['41.0:09af'], replaced: true },
  unproved: { code: 'no-root', reason: 'the user lacks the role root' },
  imported: { name: 'snapshot.db', sha256: 'e'.repeat(64), modified: '2026-11-22T09:00:00.000Z', members: 3, undated: true },
  files: {
    host: 'm1',
    paths: ['/etc/kubernetes'],
    count: 30,
    plainBytes: 70_000,
    bytes: 40_000,
    sha256: 'f'.repeat(64),
    crc32: '89abcdef',
    stores: ['vault'],
  },
  kubernetes: {
    configuration: { host: 'm1', path: '/etc/kubernetes/enc.yaml', stored: 'yes' },
    untried: 'no',
    keys: [{ resource: 'secrets', provider: 'aescbc', key: 'key1', values: 240, tried: 240, unreadable: 2, fault: 'wrong' }],
    files: [{ path: '/etc/kubernetes/pki/ca.crt', what: 'ca', outcome: 'same' }],
  },
  suspect: 'alarm CORRUPT on m2',
  signature: 'reserved',
});

/** Returns the bytes of the manifest with one value replaced or removed. */
function altered(path: string, value: unknown): Buffer {
  const json = JSON.parse(encodeManifest(full).toString()) as Record<string, unknown>;
  const steps = path.split('.');
  let at = json;
  for (const step of steps.slice(0, -1)) at = at[step] as Record<string, unknown>;
  if (value === undefined) delete at[steps.at(-1)!];
  else at[steps.at(-1)!] = value;
  return Buffer.from(JSON.stringify(json));
}

describe('manifest', () => {
  test('a manifest survives a round trip, with and without the optional fields', () => {
    for (const manifest of [full, sampleManifest()]) {
      expect(decodeManifest(encodeManifest(manifest), manifestKey('prod', manifest.id, '41'))).toEqual({ kind: 'manifest', manifest });
    }
  });

  test('fields are always written in the same order, regardless of the input order', () => {
    const shuffled = Object.fromEntries(Object.entries(full).reverse()) as unknown as Manifest;
    expect(encodeManifest(shuffled)).toEqual(encodeManifest(full));
    expect(Object.keys(JSON.parse(encodeManifest(full).toString()) as object)).toEqual(Object.keys(MANIFEST_FIELDS));
  });

  test('an object under the key of a different cluster, backup or revision is rejected', () => {
    const bytes = encodeManifest(full);
    expect(() => decodeManifest(bytes, manifestKey('other', full.id, '41'))).toThrow(/the key is "other\//);
    expect(() => decodeManifest(bytes, manifestKey('prod', '20261122T090000000Z-aaaaaa', '41'))).toThrow(/the key is "prod\/20261122T09/);
    expect(() => decodeManifest(bytes, manifestKey('prod', full.id, '42'))).toThrow(/\.r42\.json/);
  });

  test('a newer schema is recognized, even if no other field is valid', () => {
    expect(decodeManifest(Buffer.from('{"schema":2,"id":{}}'))).toEqual({ kind: 'newer-schema', schema: 2 });
    expect(decodeManifest(Buffer.from(JSON.stringify({ schema: 3, more: 'x'.repeat(20_000) })))).toEqual({
      kind: 'newer-schema',
      schema: 3,
    });
  });

  test('unknown fields are ignored', () => {
    expect(decodeManifest(altered('added', { later: true }))).toEqual({ kind: 'manifest', manifest: full });
  });

  test.each([
    ['schema', 0, 'schema is 0, expected 1 or more'],
    ['schema', '1', 'schema is "1", expected a non-negative integer'],
    ['tool', undefined, 'tool is missing'],
    ['id', '20260231T100000123Z-k3f9qa', 'a backup ID'],
    ['cluster', '../etc', 'cluster is "../etc", expected a name'],
    ['time', '2026-11-22T10:00:00Z', 'expected a time such as'],
    ['time', '+012026-11-22T10:00:00.123Z', 'expected a time such as'],
    ['time', '2026-99-22T10:00:00.123Z', 'expected a time such as'],
    ['time', '2026-11-22T10:00:00.124Z', `expected the time in the ID ${full.id}`],
    ['label', 'two\nlines', 'label is "two\\nlines", expected one line'],
    ['label', '\u001b[2J', 'expected one line'],
    ['label', '\u009b2J', 'label is "?2J", expected one line'],
    ['label', 'x'.repeat(MAX_TEXT_LENGTH + 1), 'xxx..., expected one line'],
    ['clusterId', 'CDF8', 'clusterId is "CDF8", expected a 64-bit ID'],
    ['clusterId', '0cdf', '64-bit ID as lower-case hex without padding'],
    ['lineage', 'short', '16 lower-case base32'],
    ['parent', '', 'parent is ""'],
    ['member', null, 'member is null, expected an object'],
    ['member', [], 'member is a list of 0, expected an object'],
    ['member.role', 'king', 'member.role is "king", expected leader, follower, learner'],
    ['raftTerm', 7, 'raftTerm is 7, expected a 64-bit number as a decimal string'],
    ['revision', '9223372036854775808', 'expected a 64-bit number'],
    ['marks', {}, 'marks is an object, expected a list of at most 4'],
    ['marks', [{}], 'marks[0].time is missing'],
    ['plain.bytes', -1, 'plain.bytes is -1, expected a non-negative integer'],
    ['plain.bytes', 0.5, 'plain.bytes is 0.5'],
    ['plain.bytes', 2 ** 53, 'plain.bytes is 9007199254740992'],
    ['plain.sha256', 'A'.repeat(64), 'a SHA-256'],
    ['stored.crc32', '123', 'a CRC32'],
    ['stored.compression', 'lz4', 'stored.compression is "lz4", expected zstd-seekable'],
    ['stored.encryption', 'rot13', 'expected none, age'],
    ['proof.members', Array(17).fill('m'), 'a list of at most 16'],
    ['stores', [], 'stores is a list of 0, expected at least one store'],
    ['warnings', true, 'warnings is true'],
  ])('an invalid %s (%j) is rejected, and the error states the expected form', (path, value, expected) => {
    const bytes = altered(path, value);
    let message = '';
    try {
      decodeManifest(bytes);
    } catch (error) {
      expect(error).toMatchObject({ code: 'manifest-invalid' });
      message = (error as WardenError).message;
    }
    expect(message).toContain(expected);
  });

  test('fields do not come from the prototype', () => {
    expect(() => decodeManifest(Buffer.from('{"schema":1,"__proto__":{"tool":"x"},"constructor":1}'))).toThrow(/tool is missing/);
  });

  test.each([
    ['nothing', ''],
    ['half an object', '{"schema":'],
    ['a byte order mark', '\ufeff{}'],
    ['a list', '[]'],
    ['a number', '1'],
  ])('%s is rejected', (_, body) => {
    expect(() => decodeManifest(Buffer.from(body))).toThrow(WardenError);
  });

  test('bytes that are not UTF-8 are rejected', () => {
    expect(() => decodeManifest(Buffer.from([0x22, 0xff, 0x22]))).toThrow(
      expect.objectContaining({ code: 'manifest-invalid', message: expect.stringMatching(/\(3 bytes\) is not valid JSON/) }),
    );
  });

  test('a manifest of more than 8 KiB is rejected', () => {
    expect(() => decodeManifest(Buffer.concat([encodeManifest(full), Buffer.alloc(MANIFEST_MAX_BYTES, 0x20)]))).toThrow(
      /expected at most 8192 bytes/,
    );
  });

  test('arbitrary bytes cause only the documented error', () => {
    const good = encodeManifest(full);
    fc.assert(
      fc.property(fc.nat(good.length - 1), fc.nat(255), fc.nat(good.length), (at, byte, length) => {
        const bytes = Buffer.from(good);
        bytes[at] = byte;
        onlyDocumented(bytes);
        onlyDocumented(bytes.subarray(0, length));
      }),
      { numRuns: 500 },
    );
    const names = fc.constantFrom(...Object.keys(MANIFEST_FIELDS), '__proto__');
    fc.assert(
      fc.property(names, fc.jsonValue(), (name, value) => onlyDocumented(Buffer.from(JSON.stringify({ ...full, [name]: value })))),
      { numRuns: 500 },
    );
    fc.assert(fc.property(fc.uint8Array({ maxLength: 64 }), (bytes) => onlyDocumented(bytes)));
  });
});

describe('writing a manifest', () => {
  test('a manifest with arbitrary strings can be read back', () => {
    // fc.string is avoided, because its setup for arbitrary characters takes a second.
    const anyText = fc.uint16Array({ maxLength: 600 }).map((units) => String.fromCharCode(...units));
    fc.assert(
      fc.property(anyText, anyText, fc.array(anyText, { maxLength: 20 }), (label, name, warnings) => {
        const bytes = encodeManifest({
          ...full,
          label,
          member: { ...full.member!, name },
          warnings: warnings.map((message) => ({ code: 'some', message })),
        });
        expect(bytes.length).toBeLessThanOrEqual(MANIFEST_MAX_BYTES);
        expect(decodeManifest(bytes)).toMatchObject({ kind: 'manifest' });
      }),
    );
  });

  test('the results of the scan give way before any warning does', () => {
    const { scan: _, ...withoutScan } = full;
    const withWarnings = (manifest: Manifest, length: number): Buffer =>
      encodeManifest({ ...manifest, warnings: Array.from({ length: 15 }, () => ({ code: 'some', message: 'x'.repeat(length) })) });
    const room = MANIFEST_MAX_BYTES - withWarnings(withoutScan, 0).length;
    const longest = Math.floor(room / 15);
    expect(withWarnings(full, longest)).toEqual(withWarnings(withoutScan, longest));
    expect(withWarnings(full, longest).toString()).not.toContain('more-warnings');
  });

  test('warnings that do not fit are counted', () => {
    const warnings = Array.from({ length: 60 }, (_, index) => ({ code: 'slow', message: `${index} ${'é'.repeat(500)}` }));
    const read = decodeManifest(encodeManifest({ ...full, warnings }));
    const written = read.kind === 'manifest' ? read.manifest.warnings : [];
    const last = written.at(-1)!;
    expect(last.code).toBe('more-warnings');
    expect(written.length).toBeGreaterThan(3);
  });

  test('a string is never truncated in the middle of a character', () => {
    const read = decodeManifest(encodeManifest({ ...full, label: `${'x'.repeat(MAX_TEXT_LENGTH - 4)}😀😀😀😀` }));
    expect(read).toMatchObject({ manifest: { label: `${'x'.repeat(MAX_TEXT_LENGTH - 4)}...` } });
  });

  test('an invalid object is not written', () => {
    expect(() => encodeManifest({ ...full, revision: '-1' })).toThrow(/revision is "-1"/);
    expect(() => encodeManifest({ ...full, time: '2026-11-22T10:00:00.000Z' })).toThrow(
      expect.objectContaining({ code: 'manifest-invalid', message: expect.stringMatching(/the time in the ID/) }),
    );
  });

  test('the paths of stored files are dropped rather than failing the backup', () => {
    const long = '漢'.repeat(MAX_TEXT_LENGTH);
    const paths = Array.from({ length: MAX_FILE_PATHS }, (_, index) => `/${'漢'.repeat(100)}${index}`);
    const body = encodeManifest({ ...full, label: long, suspect: long, signature: long, files: { ...full.files!, paths } });
    expect(decodeManifest(body)).toMatchObject({ manifest: { label: long, files: { paths: [], count: full.files!.count } } });
  });

  test('a manifest that is too long is refused with a hint', () => {
    const long = '漢'.repeat(MAX_TEXT_LENGTH);
    const huge = {
      ...full,
      tool: long,
      label: long,
      etcdVersion: long,
      suspect: long,
      signature: long,
      member: { ...full.member!, name: long, endpoint: long },
    };
    expect(() => encodeManifest(huge)).toThrow(/at most 8192 are allowed/);
  });
});

function onlyDocumented(bytes: Uint8Array): void {
  try {
    decodeManifest(bytes);
  } catch (error) {
    expect(error).toBeInstanceOf(WardenError);
    expect(error).toMatchObject({ code: 'manifest-invalid' });
  }
}
