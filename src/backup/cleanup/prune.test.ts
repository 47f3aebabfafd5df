import { describe, expect, test } from 'vitest';
import { seedBackup, seedCheck } from '../../../test/support/backups/backups.ts';
import { memoryStore, type MemoryStore } from '../../../test/support/stores/memory-store.ts';
import { clusterConfig, daemonConfig } from '../../../test/support/daemon-fakes.ts';
import { withNewBackup } from '../../catalog/assemble.ts';
import { readCatalog } from '../../catalog/load.ts';
import { silentLogger } from '../../telemetry/logger.ts';
import { pruneCluster, type PruneResult } from './prune.ts';

const { signal } = new AbortController();
const context = {
  config: daemonConfig('', []),
  signal,
  logger: silentLogger,
  now: () => new Date('2026-11-23T00:00:00.000Z'),
  progress: () => {},
};
const policy = { ...clusterConfig().retention, keepLast: 1 };

/** An old backup on two stores, their listing, and then a new backup, as in `backup --prune`. */
async function afterBackup(): Promise<{
  stores: MemoryStore[];
  old: string;
  newest: string;
  prune: () => Promise<PruneResult>;
  lists: () => string[];
}> {
  const stores = [memoryStore('a'), memoryStore('b')];
  const { id: old } = seedBackup(stores, { time: '2026-11-21T10:00:00.000Z' });
  const before = await readCatalog(stores, 'prod', { signal });
  const manifest = seedBackup(stores, { time: '2026-11-22T10:00:00.000Z' });
  const catalog = withNewBackup(before, manifest, []);
  for (const store of stores) store.calls.length = 0;
  return {
    stores,
    old,
    newest: manifest.id,
    prune: () => pruneCluster(stores, 'prod', policy, { dryRun: false, catalog }, context),
    lists: () => stores.flatMap(({ calls }) => calls.filter((call) => call.startsWith('list'))),
  };
}

const outcomes = ({ lines }: PruneResult): string[] => lines.map(({ outcome }) => outcome);

describe('pruning after a backup', () => {
  test('uses the listing from before the backup, and lists only the objects of the removed backup and of the newer one', async () => {
    const { prune, lists, old, newest } = await afterBackup();
    expect(outcomes(await prune())).toEqual(['removed', 'kept', 'removed', 'kept']);
    expect(lists()).not.toContain('list prod/');
    // The change log may need backups.
    expect(lists().every((call) => call.includes(old) || call === `list prod/${newest}.` || call === 'list prod/changes/')).toBe(true);
  });

  test('keeps a backup that an operator has held since the listing, even if only one store has the hold', async () => {
    const { prune, stores, old } = await afterBackup();
    seedCheck([stores[1]!], { id: old, kind: 'hold', time: '2026-11-22T11:00:00.000Z' });
    const result = await prune();
    expect(outcomes(result)).toEqual(['kept', 'kept', 'kept', 'kept']);
    expect(result.lines[0]).toMatchObject({ id: old, action: 'keep', reasons: ['held since this command started'] });
  });

  test('removes a backup whose hold was released', async () => {
    const { prune, stores, old } = await afterBackup();
    seedCheck(stores, { id: old, kind: 'hold', time: '2026-11-22T11:00:00.000Z' });
    seedCheck(stores, { id: old, kind: 'release', time: '2026-11-22T12:00:00.000Z' });
    expect(outcomes(await prune())).toEqual(['removed', 'kept', 'removed', 'kept']);
  });

  test('removes nothing if the holds of a store cannot be listed', async () => {
    const { prune, stores } = await afterBackup();
    stores[1]!.fail('list', new Error('no response'));
    expect(outcomes(await prune())).toEqual(['failed', 'kept', 'failed', 'kept']);
  });
});
