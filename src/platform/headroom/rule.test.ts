/** Runs backups on a simulated disk of a kubelet, which other data fills and frees between them. */
import fc from 'fast-check';
import { expect, test, vi } from 'vitest';
import type { Config } from '../../config/types.ts';
import { type DiskUse, findHeadroom } from '../../disk/free-space.ts';
import { findDiskUsers } from './disk-users.ts';
import { withBackupHeadroom } from './rule.ts';
import type { Kubelet } from './size.ts';

vi.mock(import('./disk-users.ts'), () => ({ findDiskUsers: vi.fn<typeof findDiskUsers>() }));
vi.mock(import('../../disk/small-file.ts'), () => ({ replaceSmallFile: () => Promise.resolve() }));

const LAST_PERCENT = { imagefs: 10, nodefs: 10, k3s: 5 } as const;
const MANIFEST_BYTES = 200_000;
/** A spool is measured this often while it grows. */
const SPOOL_STEPS = 4;

/** Sizes are in percent of the disk. */
interface Backup {
  readonly size: number;
  readonly to: 'directory' | 'bucket' | 'both';
  /** The estimate as a multiple of the real size. 0 stands for a first backup. */
  readonly estimate?: number;
  readonly endsRecovery?: boolean;
}

class NodeDisk {
  readonly #threshold: Kubelet['threshold'];
  readonly #capacityBytes: number;
  #storedPercent = 0;
  free: number;
  diskHeadroom: number | undefined;

  constructor(threshold: Kubelet['threshold'], free: number, capacityBytes = 100e9) {
    this.#threshold = threshold;
    this.#capacityBytes = capacityBytes;
    this.free = free;
  }

  /** Asks in the order of `backup/take`: the directory store, the growing spool, and the store again before it publishes. */
  backUp({ size, to, estimate = 1, endsRecovery = false }: Backup): Promise<{ stored: string[]; lowest: number }> {
    const freeWithoutUs = this.#bytesOf(this.free + this.#storedPercent);
    vi.mocked(findDiskUsers).mockResolvedValue({ kubelet: { threshold: this.#threshold, freeWithoutUs } });
    const expectedBytes = this.#bytesOf(size * estimate);
    const planned = { databaseBytes: 0, spoolBytes: to === 'both' ? expectedBytes : 0, expectedBytes, endsRecovery };
    const config = { stateDir: '/state', diskHeadroom: this.diskHeadroom } as Config;
    return withBackupHeadroom(config, 'main', planned, async () => {
      const hasDirectory = to !== 'bucket' && (await this.#allows('store', this.free, size * estimate));
      let lowest = this.free;
      if (to === 'directory' && !hasDirectory) return { stored: [], lowest };
      for (let step = 0; step < SPOOL_STEPS; step += 1) {
        if (!(await this.#allows('work', lowest, size / SPOOL_STEPS))) return { stored: [], lowest };
        lowest -= size / SPOOL_STEPS;
      }
      const stored = to === 'directory' ? [] : ['bucket'];
      if (!hasDirectory || !(await this.#allows('store', lowest, 0))) return { stored, lowest };
      lowest -= (100 * MANIFEST_BYTES) / this.#capacityBytes;
      this.#storedPercent += this.free - lowest;
      this.free = lowest;
      return { stored: ['directory', ...stored], lowest };
    });
  }

  async #allows(use: DiskUse, free: number, size: number): Promise<boolean> {
    const disk = { device: 1, capacityBytes: this.#capacityBytes, freeBytes: this.#bytesOf(free) };
    const headroom = await findHeadroom(disk, use, this.#bytesOf(size));
    return this.#bytesOf(free - size) >= (headroom?.bytes ?? 0);
  }

  #bytesOf(percent: number): number {
    return Math.round((this.#capacityBytes * percent) / 100);
  }
}

const percent = (min: number, max: number) => fc.integer({ min: min * 100, max: max * 100 }).map((hundredths) => hundredths / 100 + 0.001);
const thresholds = fc.constantFrom('imagefs', 'nodefs', 'k3s');
const capacities = fc.constantFrom(10e9, 100e9, 4e12);
const stores = fc.constantFrom('directory', 'bucket', 'both');

test("backups and spools never cross the kubelet's last threshold", async () => {
  const backups = fc.record({
    size: fc.oneof(percent(0, 2), percent(0, 30)),
    to: stores,
    estimate: fc.constantFrom(0, 0.5, 1, 1.25, 10),
    otherData: fc.oneof(fc.constant(0), percent(-5, 5)),
  });
  await fc.assert(
    fc.asyncProperty(thresholds, percent(0, 40), capacities, fc.array(backups), async (threshold, free, capacityBytes, series) => {
      const disk = new NodeDisk(threshold, free, capacityBytes);
      for (const backup of series) {
        disk.free = Math.max(0, disk.free - backup.otherData);
        const limit = disk.free > LAST_PERCENT[threshold] ? LAST_PERCENT[threshold] : 0;
        const { lowest } = await disk.backUp(backup);
        expect(lowest).toBeGreaterThanOrEqual(limit - 1e-6);
      }
    }),
    { numRuns: 200 },
  );
});

test('after a directory store has stopped, backups to a bucket go on', async () => {
  const filling = fc.constantFrom('directory', 'both');
  await fc.assert(
    fc.asyncProperty(thresholds, percent(16, 30), percent(1, 5), filling, async (threshold, free, size, to) => {
      const disk = new NodeDisk(threshold, free);
      for (let taken = 0; taken < 30; taken += 1) await disk.backUp({ size, to, estimate: 1.25 });
      expect((await disk.backUp({ size, to: 'both', estimate: 1.25 })).stored).toEqual(['bucket']);
    }),
    { numRuns: 20 },
  );
});

test('an ordinary node, with 15 to 20 % free, gets a backup in every store', async () => {
  await fc.assert(
    fc.asyncProperty(thresholds, percent(15, 20), percent(0, 1.9), capacities, async (threshold, free, size, capacityBytes) => {
      const disk = new NodeDisk(threshold, free, capacityBytes);
      expect((await disk.backUp({ size, to: 'directory', estimate: 1.25 })).stored).toEqual(['directory']);
      expect((await disk.backUp({ size, to: 'bucket', estimate: 1.25 })).stored).toEqual(['bucket']);
    }),
  );
});

test.each([
  ['imagefs', 9],
  ['k3s', 4],
] as const)('a threshold that other data has crossed stops no backup (%s, %d percent free)', async (threshold, free) => {
  expect((await new NodeDisk(threshold, free).backUp({ size: 1, to: 'both' })).stored).toEqual(['directory', 'bucket']);
});

test('if other data and our backups have crossed the threshold together, only the bucket gets backups', async () => {
  const disk = new NodeDisk('k3s', 12);
  await disk.backUp({ size: 3, to: 'both' });
  disk.free = 4;
  expect((await disk.backUp({ size: 1, to: 'both' })).stored).toEqual(['bucket']);
});

test('`recover` and diskHeadroom are exempt', async () => {
  const backup = { size: 1, to: 'directory' } as const;
  expect((await new NodeDisk('k3s', 5.5).backUp(backup)).stored).toEqual([]);
  expect((await new NodeDisk('k3s', 5.5).backUp({ ...backup, endsRecovery: true })).stored).toEqual(['directory']);
  const configured = Object.assign(new NodeDisk('k3s', 5.5), { diskHeadroom: 4e9 });
  expect((await configured.backUp(backup)).stored).toEqual(['directory']);
});
