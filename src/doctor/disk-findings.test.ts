import fc from 'fast-check';
import { expect, test } from 'vitest';
import { givenSettings } from '../platform/settings.ts';
import { walRetentionOf } from '../platform/wal-retention.ts';
import { FINDINGS } from '../telemetry/findings/findings.ts';
import { failsStrictly, reportOf } from './report.ts';
import { evaluateDisks } from './disk-findings.ts';
import type { MemberDisk } from './disks.ts';

const MB = 1e6;
const USUAL = walRetentionOf(undefined);

function diskOf(capacity: number, free: number, part: Partial<MemberDisk> = {}): MemberDisk {
  const space = { capacityBytes: capacity * MB, freeBytes: free * MB };
  return { member: 'm1', path: '/data', ...space, holdsWal: true, wal: walOf(384, 30_000), retention: USUAL, ...part };
}

function walOf(size: number, entriesPerFile: number): MemberDisk['wal'] {
  return { bytes: size * MB, hasSpare: true, entriesPerFile };
}

function retentionWith(args: readonly string[], version: string): MemberDisk['retention'] {
  return walRetentionOf({ complete: true, settings: givenSettings(args, []) }, version);
}

test.each<[string, MemberDisk, string | undefined]>([
  ['a small volume whose WAL no longer grows', diskOf(1000, 200), undefined],
  ['a burst of large writes on a volume that is mostly empty', diskOf(2000, 1600, { wal: walOf(384, 64) }), undefined],
  ['a large disk with 2 % free', diskOf(1e6, 20_000), undefined],
  ['large writes that have taken half of the room', diskOf(2000, 900, { wal: walOf(1024, 64) }), 'member-disk-filling'],
  [
    'the same WAL with a low snapshot count',
    diskOf(2000, 900, { wal: walOf(1024, 64), retention: retentionWith(['--snapshot-count=900'], '3.6.0') }),
    undefined,
  ],
  ['medium writes on etcd 3.6', diskOf(2000, 700, { wal: walOf(768, 1000), retention: retentionWith([], '3.6.0') }), undefined],
  ['the same on etcd 3.5', diskOf(2000, 700, { wal: walOf(768, 1000), retention: retentionWith([], '3.5.9') }), 'member-disk-filling'],
  [
    'a WAL that is never purged',
    diskOf(9000, 4000, { wal: walOf(4500, 30_000), retention: retentionWith(['--max-wals=0'], '3.6.0') }),
    'member-disk-filling',
  ],
  ['a disk that other files have filled', diskOf(1e5, 400), 'member-disk-filling'],
  ['a full disk for the database alone', diskOf(1e5, 1, { holdsWal: false, wal: undefined }), 'member-disk-filling'],
  ['no room for two WAL files', diskOf(440, 127), 'member-disk-low'],
  ['no inodes', diskOf(1e5, 5e4, { freeInodes: 2 }), 'member-disk-low'],
  ['the full volume of another pod', { member: 'm2', freeBytes: MB, holdsWal: true, retention: USUAL }, 'member-disk-low'],
])('%s', (_, disk, code) => {
  expect(evaluateDisks([disk])[0]?.code).toBe(code);
});

test('an ordinary node with 15 % free is fine', () => {
  fc.assert(
    fc.property(fc.integer({ min: 8000, max: 4e6 }), fc.integer({ min: 1, max: 1e6 }), (capacity, entriesPerFile) => {
      expect(evaluateDisks([diskOf(capacity, 0.15 * capacity, { wal: walOf(448, entriesPerFile) })])).toEqual([]);
    }),
  );
});

test('no disk ends readiness, and `doctor --strict` fails only if the next WAL files do not fit', () => {
  fc.assert(
    fc.property(fc.nat(1000), fc.nat(3000), fc.integer({ min: 1, max: 1e5 }), fc.boolean(), (free, size, entriesPerFile, holdsWal) => {
      const findings = evaluateDisks([diskOf(20_000, free, { holdsWal, wal: holdsWal ? walOf(size, entriesPerFile) : undefined })]);
      for (const { code } of findings) expect(FINDINGS[code].unready).toBeUndefined();
      expect(failsStrictly(reportOf('members', { measured: '', findings }))).toBe(holdsWal && free < 128);
    }),
  );
});

test('the remedy names settings only if the WAL is what fills the disk', () => {
  const [ofWal, ofOthers] = evaluateDisks([diskOf(440, 50, { wal: walOf(384, 64) }), diskOf(1e5, 50, { wal: walOf(384, 64) })]);
  expect(ofWal?.remedy).toContain('restart etcd with --snapshot-count=60 --max-wals=2.');
  expect(ofOthers?.remedy).toBe('Free up space on the disk, or enlarge it. Never delete WAL files.');
});

test('the remedy names the temporary files that etcd has left', () => {
  const [finding] = evaluateDisks([diskOf(300, 4, { leftovers: { count: 11, bytes: 165 * 2 ** 20 } })]);
  expect(finding?.remedy).toContain('11 temporary files of 165 MiB in member/snap');
});
