import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { keyOfData, keyOfManifest, seedBackup, seedCheck } from '../../../test/support/backups/backups.ts';
import { clusterConfig, daemonConfig } from '../../../test/support/daemon-fakes.ts';
import { memoryStore } from '../../../test/support/stores/memory-store.ts';
import type { RetentionConfig } from '../../config/types.ts';
import { silentLogger } from '../../telemetry/logger.ts';
import { sweepStores } from './sweep.ts';

let directory: string;
beforeEach(() => (directory = mkdtempSync(join(tmpdir(), 'sweep-'))));
afterEach(() => rmSync(directory, { recursive: true }));

/**
 * Sweeps three daily backups, two of which have lost their manifests. Only the first was ever verified.
 * @returns for each of the two, whether its data remains
 */
async function left(rules: Partial<RetentionConfig>): Promise<boolean[]> {
  const store = memoryStore('local');
  const [verified, unfinished] = ['20', '21', '22'].map((day) => seedBackup([store], { time: `2026-11-${day}T10:00:00.000Z` }));
  for (const manifest of [verified!, unfinished!]) store.objects.delete(keyOfManifest(manifest));
  seedCheck([store], { id: verified!.id, kind: 'verify', time: '2026-11-20T11:00:00.000Z' });
  const { retention, ...cluster } = clusterConfig();
  await sweepStores([store], 'prod', {
    config: daemonConfig(directory, [{ ...cluster, retention: { ...retention, keepLast: 0, ...rules } }]),
    signal: new AbortController().signal,
    logger: silentLogger,
    progress: () => {},
    now: () => new Date('2026-11-24T12:00:00.000Z'),
  });
  return [verified!, unfinished!].map((manifest) => store.objects.has(keyOfData(manifest)));
}

describe('data whose manifest was deleted by mistake', () => {
  test('is kept as long as retention would keep the backup, unlike the data of an unfinished backup', async () => {
    expect(await left({})).toEqual([true, false]);
    expect(await left({ keepDaily: 7 })).toEqual([true, false]);
    expect(await left({ keepDaily: 1 })).toEqual([false, false]);
  });
});
