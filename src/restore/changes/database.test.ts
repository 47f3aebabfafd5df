import { describe, expect, test } from 'vitest';
import { boltFile } from '../../../test/support/database/bolt-file.ts';
import { sampleManifest } from '../../../test/support/backups/manifests.ts';
import { type Change, recordsOf } from '../../../test/support/database/records.ts';
import { type Bolt, openBolt } from '../../boltdb/bolt.ts';
import type { Backup } from '../../catalog/types.ts';
import { saltOf } from '../../catalog/history/fingerprints.ts';
import { Tail } from '../../changes/segments/frames.ts';
import { HistoryContinuityCheck } from './database.ts';

const { signal } = new AbortController();
const manifest = sampleManifest({ revision: '10', compactRevision: '0' });
const backup = { id: manifest.id, manifest } as Backup;
const header = { schema: 1, tool: 'x', cluster: manifest.cluster, clusterId: manifest.clusterId, lineage: manifest.lineage, first: '11' };

const changes = (text: string): Change[] =>
  Array.from({ length: 60 }, (_, index) => {
    const main = BigInt(index + 1);
    const fields = { main, sub: 0n, tombstone: false, createRevision: main, version: 1n, lease: 0n };
    return { ...fields, key: Buffer.from(`k${main}`), value: Buffer.from(text) };
  });

function built(): Promise<Bolt> {
  const { bytes } = boltFile({ key: recordsOf(changes('built')) });
  return openBolt({ size: bytes.length, read: async (offset, length) => bytes.subarray(offset, offset + length) });
}

/** Returns the fingerprints of the records up to revision 50. */
function fingerprints(text: string): readonly string[] {
  const tail = new Tail(saltOf(manifest));
  tail.add(recordsOf(changes(text).slice(0, 50)).map(([key, value], index) => ({ main: BigInt(index + 1), key, value })));
  return tail.records;
}

/** Checks a segment that starts after revision 50 and identifies the records before it. */
async function checked(text: string, provedAt: bigint | undefined): Promise<string | undefined> {
  const history = new HistoryContinuityCheck({ backup, segments: [], revision: 60n, trust: undefined });
  history.callbacks.onComplete(50n);
  history.callbacks.onSegment(header);
  history.callbacks.onEarlier(fingerprints(text));
  return history.check(await built(), provedAt, signal);
}

describe('changes that identify the records before them', () => {
  test('are accepted after the same records', async () => {
    expect(await checked('built', undefined)).toBeUndefined();
  });

  test('are refused after different records, even if a member had the same data before the changes', async () => {
    for (const provedAt of [undefined, 30n, 50n])
      await expect(checked('other', provedAt)).rejects.toMatchObject({ message: expect.stringContaining('mix two histories') });
  });

  test('are accepted if a member had the same data after the changes', async () => {
    expect(await checked('other', 55n)).toBeUndefined();
  });
});
