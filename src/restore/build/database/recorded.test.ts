import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createHash } from 'node:crypto';
import { afterAll, describe, expect, test } from 'vitest';
import { keyOfData, seedCheck } from '../../../../test/support/backups/backups.ts';
import type { ManifestFields } from '../../../../test/support/backups/manifests.ts';
import { inMemory } from '../../../../test/support/database/bolt-file.ts';
import { type EncodedSnapshot, encodedSnapshot, seedSnapshot } from '../../../../test/support/database/encoded-snapshot.ts';
import { memoryScratch, naiveHashKv, randomHistory } from '../../../../test/support/database/history.ts';
import { seeded } from '../../../../test/support/random.ts';
import { FULL_CONTENT, restoreContext } from '../../../../test/support/restore/database-source.ts';
import { memoryStore, type MemoryStore } from '../../../../test/support/stores/memory-store.ts';
import { readCatalog } from '../../../catalog/load.ts';
import type { JobContext, ProgressEvent } from '../../../context.ts';
import type { RecordedScan } from '../../../format/types.ts';
import { createIntegrityScan } from '../../../mvcc/integrity-scan/integrity-scan.ts';
import { recordScan } from '../../../verify/recorded-scan.ts';
import { searchLeases } from '../../prepare/leases.ts';
import { openSource } from '../../prepare/open-source.ts';
import type { RestoreInputs, RestoreOptions } from '../../prepare/types.ts';
import { buildMembers } from '../build.ts';
import { newCluster, parseInitialCluster } from '../identity.ts';
import type { Content } from '../types.ts';

const root = mkdtempSync(join(tmpdir(), 'etcd-warden-recorded-'));
afterAll(() => rmSync(root, { recursive: true }));

const { signal } = new AbortController();
const CLUSTER = newCluster(parseInitialCluster('m1=http://10.0.0.1:2380,m2=http://10.0.0.2:2380'), 'token');
const ID = '20261122T100000000Z-aaaaaa';
const NOW = new Date('2026-11-23T10:00:00.000Z');
const BUMPED: Content = { ...FULL_CONTENT, bump: 'auto' };

/** Scans the snapshot as its backup does. */
async function scanOf({ plain }: EncodedSnapshot): Promise<RecordedScan> {
  const scan = await createIntegrityScan({ scratch: memoryScratch() });
  scan.write(plain);
  return recordScan(await scan.finish(inMemory(plain), signal), signal);
}

function storeWith(snapshot: EncodedSnapshot, fields: ManifestFields, name = 'local'): MemoryStore {
  const store = memoryStore(name);
  seedSnapshot([store], snapshot, { id: ID, time: '2026-11-22T10:00:00.000Z', leases: 0, ...fields });
  return store;
}

/** Opens the backup, searches its keys and builds a member, as `restore` does. */
async function restore(from: MemoryStore | MemoryStore[], given: Content = BUMPED, directory = mkdtempSync(join(root, 'case-'))) {
  const messages: string[] = [];
  const progress = ({ message = '' }: ProgressEvent): void => void messages.push(message);
  const context = { ...restoreContext(), progress, now: () => NOW, config: { stateDir: root, clusters: {} } } as unknown as JobContext;
  const stores = [from].flat();
  const catalog = await readCatalog(stores, 'prod', { signal });
  const inputs: RestoreInputs = { stores, catalog, identities: undefined, access: undefined };
  const options = {
    source: { reference: catalog.backups[0]!.id },
    purpose: { kind: 'restore' },
    content: given,
  } as unknown as RestoreOptions;
  const opened = await openSource(options, inputs, context);
  const { leaderKeys, notes, warnings } = await searchLeases(options, opened, inputs, context);
  const { record, database } = await buildMembers(
    {
      source: opened.source,
      cluster: CLUSTER,
      targets: [{ member: 'm1', dataDir: join(directory, 'data'), walDir: undefined }],
      content: { ...given, leaderKeys },
      minor: '3.6',
      builder: 'native',
      etcdutl: undefined,
      replace: true,
      owner: undefined,
      acceptSuspect: true,
      attempt: 1,
      scratchDirectory: root,
    },
    context,
  );
  return {
    result: { summary: opened.summary, record, database, leaderKeys, notes, warnings, files: filesIn(directory) },
    hasSearched: messages.includes('searching the keys'),
    hasScanned: messages.some((message) => message.startsWith('proving')),
  };
}

/** The rest of a WAL is preallocated. */
const WAL_BYTES = 4096;

function filesIn(directory: string): Record<string, string> {
  const names = readdirSync(directory, { recursive: true, encoding: 'utf8' }).filter((name) => statSync(join(directory, name)).isFile());
  const digestOf = (name: string): string => {
    const bytes = readFileSync(join(directory, name));
    const written = name.endsWith('.wal') ? bytes.subarray(0, WAL_BYTES) : bytes;
    return `${bytes.length} ${createHash('sha256').update(written).digest('hex')}`;
  };
  return Object.fromEntries(names.map((name) => [name, digestOf(name)]));
}

test('property: the recorded scan and a new one build the same files and record', async () => {
  const KUBERNETES = { '/registry/pods/a': 'pod' };
  const PATRONI = { '/db/initialize': '7301234567890123456', '/db/leader': 'one' };
  const APPLICATIONS = [{}, {}, KUBERNETES, KUBERNETES, PATRONI, { ...KUBERNETES, ...PATRONI }, { '/flag/initialize': 'done' }];
  const BUMPS: Content['bump'][] = ['auto', 'auto', 'none', 'none', { by: 70_000n }, { by: 1n }];
  const ways = new Set<string>();
  for (let seed = 1; seed <= 20; seed += 1) {
    const random = seeded(seed);
    const pick = <T>(choices: readonly T[]): T => choices[random.below(choices.length)]!;
    const compaction = pick(['none', 'finished', 'unfinished'] as const);
    const history = randomHistory({
      random,
      steps: 1 + random.below(80),
      keys: 1 + random.below(6),
      compaction,
      named: pick(APPLICATIONS),
    });
    const snapshot = await encodedSnapshot({ history });
    // The members may compact between the snapshot and its proof.
    const { records, revision } = history;
    const laterProof = { ...snapshot.fields.proof!, compactRevision: String(revision), hash: naiveHashKv(records, revision, revision) };
    const proof = pick([snapshot.fields.proof!, snapshot.fields.proof!, laterProof]);
    const content = { ...FULL_CONTENT, bump: pick(BUMPS) };

    const scanned = await restore(storeWith(snapshot, { proof }), content);
    const recorded = await restore(storeWith(snapshot, { proof, scan: await scanOf(snapshot) }), content);
    expect(scanned, `seed ${seed}`).toMatchObject({ hasSearched: true, hasScanned: true });
    expect(recorded.result, `seed ${seed}`).toEqual(scanned.result);
    const way = recorded.hasScanned ? 'scan' : content.bump === 'none' ? 'copy' : 'bumped copy';
    ways.add(recorded.result.leaderKeys === 'omit' ? 'omission' : way).add(recorded.hasSearched ? 'search' : 'no search');
  }
  expect([...ways].toSorted()).toEqual(['bumped copy', 'copy', 'no search', 'omission', 'scan', 'search']);
});

describe('a backup with a recorded scan', async () => {
  const snapshot = await encodedSnapshot();
  const scan = await scanOf(snapshot);

  test.each<[string, ManifestFields, Content]>([
    ['has no proof', { proof: undefined }, BUMPED],
    ['is suspect', { suspect: 'alarm CORRUPT on m2' }, BUMPED],
    ['lacks the hash after a bump', { scan: { kubernetes: false, mayHavePatroni: false } }, BUMPED],
    ['is rewritten', {}, { ...BUMPED, defragmented: true }],
  ])('is scanned again if it %s', async (_what, fields, content) => {
    expect(await restore(storeWith(snapshot, { scan, ...fields }), content)).toMatchObject({ hasScanned: true });
  });

  test.each(['verify', 'drill'] as const)('is scanned and searched again after a failed %s on any store', async (kind) => {
    const stores = ['local', 'nas'].map((name) => storeWith(snapshot, { scan, stores: ['local', 'nas'] }, name));
    expect(await restore(stores)).toMatchObject({ hasScanned: false, hasSearched: false });
    seedCheck([stores[1]!], { id: ID, kind, store: 'nas', outcome: 'failed' });
    expect(await restore(stores)).toMatchObject({ hasScanned: true, hasSearched: true });
  });

  test('is scanned and searched again if its stores have different manifests', async () => {
    const edited = storeWith(snapshot, { scan: { ...scan, bumpedHash: 1 }, stores: ['local', 'nas'] });
    const intact = storeWith(snapshot, { scan, stores: ['local', 'nas'] }, 'nas');
    expect(await restore([edited, intact])).toMatchObject({
      hasScanned: true,
      hasSearched: true,
      result: { database: { hash: scan.bumpedHash } },
    });
  });

  test('is still searched for the keys of its leases', async () => {
    const { result, hasScanned } = await restore(storeWith(snapshot, { scan, leases: 1 }));
    expect({ hasScanned, warnings: result.warnings }).toEqual({ hasScanned: false, warnings: [expect.stringContaining('with a lease')] });
  });

  test('replaces no data if its object is damaged, or is not the one of its manifest', async () => {
    const directory = mkdtempSync(join(root, 'case-'));
    const { result } = await restore(storeWith(snapshot, { scan }), BUMPED, directory);

    const damaged = storeWith(snapshot, { scan });
    const { backups } = await readCatalog([damaged], 'prod', { signal });
    const { body } = damaged.objects.get(keyOfData(backups[0]!.manifest))!;
    body[body.length >> 1]! ^= 1;
    // Every frame of this object is intact.
    const swapped = storeWith(snapshot, { scan, stored: { ...snapshot.fields.stored!, sha256: 'f'.repeat(64) } });
    const revision = String(snapshot.history.revision + 1n);
    const mislabelled = storeWith(snapshot, { scan, revision, proof: { ...snapshot.fields.proof!, revision } });

    for (const store of [damaged, swapped, mislabelled]) {
      await expect(restore(store, BUMPED, directory)).rejects.toMatchObject({ code: 'verification-failed' });
      expect(filesIn(directory)).toEqual(result.files);
    }
  });
});
