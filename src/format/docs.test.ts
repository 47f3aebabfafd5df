import { readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { sampleAcceptance, sampleCheck, sampleManifest, sampleRestore } from '../../test/support/backups/manifests.ts';
import { sampleSuccession } from '../../test/support/backups/successions.ts';
import { ACCEPTANCE_FIELDS, CHECK_FIELDS } from './facts.ts';
import { decodeManifest, encodeManifest, MANIFEST_FIELDS, MANIFEST_MAX_BYTES } from './manifest.ts';
import { encodeRestoreRecord, RESTORE_RECORD_FIELDS, RESTORE_RECORD_MAX_BYTES, type RestoreRecord } from './restore-record.ts';
import { MAX_TEXT_LENGTH } from './json-readers.ts';
import { SUCCESSION_FIELDS } from './succession.ts';
import type { Acceptance, StoredCheck, Manifest } from './types.ts';

const page = readFileSync(new URL('../../docs/reference/formats.md', import.meta.url), 'utf8');

/** The type requires this manifest to contain every field. */
const fullManifest: Required<Manifest> = {
  ...(sampleManifest() as Required<Manifest>),
  label: 'x',
  host: 'db1',
  failedStores: ['local'],
  afterPartial: '20261122T090000000Z-aaaaaa',
  parent: '20261122T090000000Z-aaaaaa',
  follows: ['zyxwvtsrqpnmkjhg'],
  dataDir: '/var/lib/etcd',
  leases: 2,
  scan: { kubernetes: true, mayHavePatroni: false, bumpedHash: 7 },
  keyCount: 1,
  empty: true,
  retention: '0123abcd',
  voters: 3,
  proof: { revision: '1', compactRevision: '1', hash: 1, members: ['m1'], tookMs: 1, bytes: 1 },
  unproved: { code: 'x', reason: 'x' },
  disagreement: { members: ['m2'], reason: 'x', wrong: [{ id: 'a1', name: 'm2' }] },
  history: { relation: 'same', raftIndex: '1', records: ['41.0:09af'], replaced: true },
  warnings: [{ code: 'x', message: 'x' }],
  imported: { name: 'x', sha256: 'd'.repeat(64), modified: '2026-11-22T10:00:00.123Z', members: 1, undated: true },
  files: {
    host: 'x',
    paths: ['/etc/x'],
    caKeys: ['/etc/x/ca.key'],
    count: 1,
    plainBytes: 1,
    bytes: 1,
    sha256: 'd'.repeat(64),
    crc32: '0123abcd',
    stores: ['vault'],
  },
  kubernetes: {
    configuration: { host: 'x', path: '/etc/x', stored: 'yes' },
    untried: 'x',
    keys: [
      {
        resource: 'secrets',
        provider: 'aescbc',
        key: 'x',
        keyId: 'x',
        values: 1,
        tried: 1,
        unreadable: 1,
        fault: 'wrong',
        old: true,
        places: [2],
      },
    ],
    files: [{ path: '/etc/x', what: 'ca', outcome: 'same' }],
  },
  suspect: 'x',
  signature: 'x',
};
const fullCheck = {
  ...sampleCheck({ id: fullManifest.id, kind: 'verify' }),
  proof: fullManifest.proof,
  source: { address: 'x' },
  drill: { level: 'offline' },
  manifest: 'eJw=',
  reason: 'x',
  code: 'x',
  files: 'failed',
  objects: ['d'.repeat(64)],
  cluster: 'prod',
  signature: 'x',
} as Required<StoredCheck>;
const fullRestore = sampleRestore({ filtered: true }) as Required<RestoreRecord>;
const fullAcceptance: Required<Acceptance> = {
  ...sampleAcceptance(),
  backup: fullManifest.id,
  reason: 'x',
  data: { revision: '41', records: ['41.0:09af'] },
  restore: fullRestore,
  succession: sampleSuccession(),
  cluster: 'prod',
  signature: 'x',
};

describe('docs/reference/formats.md', () => {
  test('lists the fields of a manifest in order, and marks the optional ones', () => {
    expect(Object.keys(fullManifest).sort()).toEqual(Object.keys(MANIFEST_FIELDS).sort());
    const written = JSON.parse(encodeManifest(fullManifest).toString()) as Record<string, unknown>;
    const expected = pathsOf(written)
      .map((path) => path.slice(1))
      .map((path) => ({ path, present: isOptional(written, path) ? 'optional' : 'always' }));
    expect(tableUnder('Manifest')).toEqual(expected);
  });

  test('lists the fields of checks and of facts about generations', () => {
    expect(Object.keys(fullCheck).sort()).toEqual(Object.keys(CHECK_FIELDS).sort());
    expect(Object.keys(fullAcceptance).sort()).toEqual(Object.keys(ACCEPTANCE_FIELDS).sort());
    expect(tableUnder('Checks')).toEqual(tableOf(CHECK_FIELDS));
    expect(tableUnder('Generations')).toEqual(tableOf(ACCEPTANCE_FIELDS));
  });

  test('lists the fields of a restore record in order', () => {
    expect(Object.keys(fullRestore).sort()).toEqual(Object.keys(RESTORE_RECORD_FIELDS).sort());
    const written = JSON.parse(encodeRestoreRecord(fullRestore).toString()) as Record<string, unknown>;
    expect(tableUnder('Restore record').map(({ path }) => path)).toEqual(pathsOf(written).map((path) => path.slice(1)));
    expect(tableUnder('Restore record').flatMap(({ path, present }) => (present === 'optional' ? [path] : []))).toEqual([
      'source.backup',
      'source.cluster',
      'source.lineage',
      ...tableOf(RESTORE_RECORD_FIELDS).flatMap(({ path, present }) => (present === 'optional' ? [path] : [])),
    ]);
    expect(RESTORE_RECORD_MAX_BYTES).toBe(MANIFEST_MAX_BYTES);
  });

  test('lists the fields of a succession record in order', () => {
    const listed = tableUnder('Succession record').map(({ path }) => path.split(/[.[]/)[0]);
    expect([...new Set(listed)]).toEqual(Object.keys(SUCCESSION_FIELDS));
  });

  test('states the size limit of a manifest', () => {
    expect(MANIFEST_MAX_BYTES).toBe(8 * 1024);
    expect(page).toContain('at most 8 KiB');
    expect(MAX_TEXT_LENGTH).toBeLessThan(MANIFEST_MAX_BYTES);
  });
});

/** A row lists one or more fields. The meaning of an optional field starts with "optional". */
function tableUnder(heading: string): { path: string; present: string }[] {
  const section = page.split(`\n## ${heading}\n`)[1]!.split('\n## ')[0]!;
  const fields = section.split('\n| field | meaning |\n')[1]!.split('\n\n')[0]!;
  return Array.from(fields.matchAll(/^\| (`[^|]+`) \| (optional\b)?/gm)).flatMap(([, names, optional]) =>
    Array.from(names!.matchAll(/`([^`]+)`/g), ([, path]) => ({ path: path!, present: optional ?? 'always' })),
  );
}

function tableOf(fields: object): { path: string; present: string }[] {
  return Object.entries(fields).map(([path, field]) => ({ path, present: typeof field === 'function' ? 'always' : 'optional' }));
}

/** Returns paths such as `plain.bytes`, `marks[].time` and `stores[]`. */
function pathsOf(value: unknown): string[] {
  if (Array.isArray(value)) return [...new Set(value.flatMap((each) => pathsOf(each)))].map((path) => `[]${path}`);
  if (typeof value !== 'object' || value === null) return [''];
  return Object.entries(value).flatMap(([name, inner]) => pathsOf(inner).map((path) => `.${name}${path}`));
}

/** Whether a manifest is valid without the first part of this path. */
function isOptional(manifest: Record<string, unknown>, path: string): boolean {
  const { [path.split(/[.[]/)[0]!]: _, ...without } = manifest;
  try {
    decodeManifest(Buffer.from(JSON.stringify(without)));
    return true;
  } catch {
    return false;
  }
}
