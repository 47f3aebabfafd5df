import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { clusterStatus, recordingLogger, inventoryResult } from '../../../test/support/daemon-fakes.ts';
import { ProtectionTracker, protectionStateFile } from './protection-tracker.ts';

const HOUR = 3_600_000;
const NOW = Date.parse('2026-11-22T12:00:00Z');

describe('the time since which backups have been healthy', () => {
  let directory = '';
  beforeEach(() => (directory = mkdtempSync(join(tmpdir(), 'protection-'))));
  const opened: ProtectionTracker[] = [];
  afterEach(async () => {
    // A pending state write would recreate the directory.
    await Promise.all(opened.splice(0).map((each) => each.close()));
    rmSync(directory, { recursive: true, force: true });
  });

  async function start() {
    const it = new ProtectionTracker({ logger: recordingLogger().logger, state: protectionStateFile(directory, 'prod') });
    opened.push(it);
    await it.open();
    return it;
  }
  const good = (atMs: number) => clusterStatus(atMs, { inventory: inventoryResult(atMs, { unbrokenMs: NOW - 24 * HOUR }) });

  test('comes from the stores at first, and then from the saved state', async () => {
    const first = await start();
    first.tick(clusterStatus(undefined, { inventory: undefined }), NOW);
    expect(first.state?.sinceMs).toBeUndefined();
    first.tick(good(NOW), NOW);
    expect(first.state?.sinceMs).toBe(NOW - 24 * HOUR);
    await first.close();
    const second = await start();
    second.tick({ ...good(NOW + HOUR), inventory: inventoryResult(NOW + HOUR, { unbrokenMs: NOW }) }, NOW + HOUR);
    expect(second.state?.sinceMs).toBe(NOW - 24 * HOUR);
  });

  test('restarts after an interruption, even if no daemon was running during it', async () => {
    const it = await start();
    it.tick(good(NOW), NOW);
    it.tick(good(NOW), NOW + 10 * HOUR);
    // maxAge is 3 hours.
    expect(it.state?.sinceMs).toBe(NOW + 3 * HOUR);
    it.tick(good(NOW + 11 * HOUR), NOW + 11 * HOUR);
    expect(it.state?.sinceMs).toBe(NOW + 11 * HOUR);
  });
});
