import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { withoutEvidence } from '../../../test/support/backups/clearance.ts';
import { seedBackup } from '../../../test/support/backups/backups.ts';
import { clusterConfig, daemonConfig } from '../../../test/support/daemon-fakes.ts';
import { memoryStore } from '../../../test/support/stores/memory-store.ts';
import { readCatalog } from '../../catalog/load.ts';
import type { RetentionConfig } from '../../config/types.ts';
import { silentLogger } from '../../telemetry/logger.ts';
import { pruneFilesOnlyStores } from './prune.ts';

const { signal } = new AbortController();
const MONTH_OLD = '20261022T100000000Z-aaaaaa';
const YEAR_OLD = '20251122T100000000Z-aaaaab';

let directory: string;
beforeEach(() => (directory = mkdtempSync(join(tmpdir(), 'files-apart-'))));
afterEach(() => rmSync(directory, { recursive: true }));

/**
 * Prunes the files of two backups that are in no store, while a newer backup exists.
 * @returns the IDs whose files remain
 */
async function left(rules: Partial<RetentionConfig>, removed: readonly string[] = []): Promise<string[]> {
  const vault = join(directory, 'vault');
  mkdirSync(join(vault, 'prod'), { recursive: true });
  for (const id of [MONTH_OLD, YEAR_OLD]) writeFileSync(join(vault, 'prod', `${id}.files.tar.zst.age`), 'x');
  const disk = memoryStore('disk');
  seedBackup([disk], { time: '2026-11-22T10:00:00.000Z' });
  const { retention, ...cluster } = clusterConfig({ backup: { stores: ['disk'], filesStores: ['vault'] } });
  const configured = { ...cluster, retention: { ...retention, keepLast: 0, ...rules } };
  const context = {
    config: daemonConfig(join(directory, 'state'), [configured], { stores: { vault: { type: 'local', name: 'vault', path: vault } } }),
    signal,
    logger: silentLogger,
    now: () => new Date('2026-11-23T12:00:00.000Z'),
    progress: () => {},
  };
  await pruneFilesOnlyStores([disk], withoutEvidence(await readCatalog([disk], 'prod', { signal })), new Set(removed), context);
  return [MONTH_OLD, YEAR_OLD].filter((id) => existsSync(join(vault, 'prod', `${id}.files.tar.zst.age`)));
}

describe('files in a separate store whose backup is in none of the configured stores', () => {
  test('are kept as long as retention would keep the backup, which may be on a disk that was replaced', async () => {
    expect(await left({})).toEqual([MONTH_OLD, YEAR_OLD]);
    expect(await left({ keepLast: 2 })).toEqual([MONTH_OLD, YEAR_OLD]);
    expect(await left({ keepLast: 1 })).toEqual([]);
  });

  test('are removed immediately if their backup was just removed', async () => {
    expect(await left({}, [MONTH_OLD])).toEqual([YEAR_OLD]);
  });
});
