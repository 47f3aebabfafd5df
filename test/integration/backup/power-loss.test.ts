// @programs etcd-3.6 strace
import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { hashContent } from '../../../src/archive/decode.ts';
import { readCatalog } from '../../../src/catalog/load.ts';
import { dataKey } from '../../../src/format/object-keys.ts';
import { openLocalStore } from '../../../src/store/local/store.ts';
import { startCluster, type Cluster } from '../../support/etcd/cluster.ts';
import { materialize, DiskModel, type DiskState } from '../../support/stores/power-loss.ts';
import { traceCalls, type Call } from '../../support/strace.ts';
import { product, type Product } from '../../support/product.ts';
import { WARDEN } from '../../support/run-warden.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const { signal } = new AbortController();

let cluster: Cluster;
beforeAll(async () => {
  cluster = await startCluster({ minor: '3.6', members: 1 });
  // The data is incompressible, so that the object is written in several chunks.
  await cluster.fill({ keys: 120, valueBytes: 6000, seed: 19, compressible: false });
});
afterAll(() => cluster?.stop());

describe('power loss', () => {
  test('at any system call of the first backup: the backup is intact or absent, and is durable once it has been reported', async () => {
    const { subject, root } = createSetup();
    const [disk, withoutFiles, withoutDirectories] = [new DiskModel(root), new DiskModel(root, 'file'), new DiskModel(root, 'folder')];
    const { calls, result } = await runTraced(subject, root, 'backup');
    const seen = await checkEveryState(disk, calls, (found, reported) => {
      expect(found.problems).toEqual([]);
      expect(found.intact).toEqual(reported || found.intact.length > 0 ? [result.id] : []);
    });
    // The states include before, after and in between: directory entries without data, and data without directory entries.
    expect(seen.states).toBeGreaterThan(20);
    expect(seen.statesWithBackup).toBeGreaterThan(0);
    expect(seen.statesWithBackup).toBeLessThan(seen.states);

    // Replay the same calls on disks that ignore file syncs or directory syncs. The check must fail for both.
    const faults = async (nonSyncingDisk: DiskModel): Promise<string[]> => {
      const found: string[] = [];
      await checkEveryState(nonSyncingDisk, calls, ({ intact, problems }, reported) => {
        found.push(...problems.slice(0, 1), ...(reported && intact.length === 0 ? ['reported but lost'] : []));
      });
      return found;
    };
    expect(await faults(withoutFiles)).toContainEqual(expect.stringMatching(/cannot be read|damaged|not intact/));
    expect(await faults(withoutDirectories)).toContain('reported but lost');
  });

  test('at any system call of a backup that prunes its predecessor: one of the two is always intact', async () => {
    const { subject, root } = createSetup({ keepLast: 1 });
    const first = await subject.backup();
    const disk = new DiskModel(root);
    const { calls, result } = await runTraced(subject, root, 'backup', '--prune');
    expect(result.prune?.lines).toMatchObject([{ id: first.id, outcome: 'removed' }, { id: result.id }]);
    const kinds = new Set<string>();
    await checkEveryState(disk, calls, ({ intact, problems }, reported) => {
      expect(problems).toEqual([]);
      expect(intact).not.toEqual([]);
      if (reported) expect(intact).toEqual([result.id]);
      kinds.add(intact.map((id) => (id === first.id ? 'first' : 'second')).join(' and '));
    });
    expect([...kinds].sort()).toEqual(['first', 'first and second', 'second']);
  });

  test('at any system call of a backup to two directories: each holds either the intact backup or nothing', async () => {
    const local = (path: string): Record<string, string> => ({ type: 'local', path });
    const { subject, root } = createSetup({}, (at) => ({
      stores: { disk: local(join(at, 'backups')), second: local(join(at, 'second')) },
    }));
    const disks = { backups: new DiskModel(root), second: new DiskModel(root) };
    const { calls, result } = await runTraced(subject, root, 'backup');
    for (const [store, disk] of Object.entries(disks)) {
      const check = (found: Inspection, reported: boolean): void => {
        expect(found.problems).toEqual([]);
        expect(found.intact).toEqual(reported || found.intact.length > 0 ? [result.id] : []);
      };
      const seen = await checkEveryState(disk, calls, check, store);
      expect(seen.statesWithBackup).toBeGreaterThan(0);
    }
  });

  test('during a rename without a sync loses data, which the same check detects', async () => {
    const { subject, root } = createSetup();
    await subject.backup();
    const copy = join(root, 'copy');
    const disk = new DiskModel(root);
    const script = `
      import { mkdirSync, readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
      const [from, to] = process.argv.slice(1);
      mkdirSync(to + '/main', { recursive: true });
      for (const name of readdirSync(from + '/main').sort()) {
        writeFileSync(to + '/next', readFileSync(from + '/main/' + name));
        renameSync(to + '/next', to + '/main/' + name);
      }
      console.log('done');`;
    const { calls } = await traceCalls(
      [process.execPath, '--input-type=module', '--eval', script, subject.disk, copy],
      {},
      join(root, '..', 'trace'),
    );
    const found = new Set<string>();
    await checkEveryState(
      disk,
      calls,
      ({ intact, problems }, reported) => {
        for (const problem of problems) found.add(problem.replace(/\d{8}T\S+/, 'ID').replace(/:.*/, ''));
        if (reported && intact.length === 0) found.add('reported but lost');
      },
      'copy',
    );
    expect(found).toContain('reported but lost');
    expect([...found].some((problem) => problem.startsWith('ID'))).toBe(true);
  });
});

interface BackupOutput {
  readonly id: string;
  readonly prune?: { readonly lines: readonly unknown[] };
}

/** `root` is the simulated disk. It holds the store and, as in production, the configuration next to it. */
function createSetup(
  retention: Record<string, number> = {},
  options: (root: string) => Record<string, unknown> = () => ({}),
): { subject: Product; root: string } {
  const base = temporaryDirectory('power');
  onTestFinished(() => removeDirectory(base));
  const root = join(base, 'disk');
  return { root, subject: product({ directory: root, cluster, clusterOptions: { coordinate: false, retention }, options: options(root) }) };
}

async function runTraced(subject: Product, root: string, ...args: string[]): Promise<{ calls: Call[]; result: BackupOutput }> {
  const command = [process.execPath, WARDEN, ...args, '--config', subject.configPath, '--json'];
  const { calls, stdout } = await traceCalls(command, { PATH: process.env['PATH'], HOME: root }, join(root, '..', 'trace'));
  return { calls, result: JSON.parse(stdout) as BackupOutput };
}

interface Inspection {
  readonly intact: readonly string[];
  readonly problems: readonly string[];
}

/** Replays the calls, and checks every state that the disk can have after each call. */
async function checkEveryState(
  disk: DiskModel,
  calls: readonly Call[],
  check: (found: Inspection, reported: boolean) => void,
  store = 'backups',
): Promise<{ states: number; statesWithBackup: number }> {
  const directory = temporaryDirectory('after-power');
  onTestFinished(() => removeDirectory(directory));
  const known = new Map<string, Inspection>();
  const seen = new Set<string>();
  let statesWithBackup = 0;
  for (const [index, call] of calls.entries()) {
    if (!disk.apply(call)) continue;
    for (const state of disk.afterPowerLoss()) {
      // Files outside the store are irrelevant.
      const key = state.key
        .split('\n')
        .filter((line) => line.startsWith(`${store}/`))
        .join('\n');
      const stateKey = `${key}\n${disk.reported}`;
      if (seen.has(stateKey)) continue;
      seen.add(stateKey);
      const found = known.get(key) ?? (await inspectState(state, directory, store));
      known.set(key, found);
      if (found.intact.length > 0) statesWithBackup++;
      try {
        check(found, disk.reported);
      } catch (error) {
        throw new Error(`power lost after call ${index} of ${calls.length}, ${call.name}; ${state.description}:\n${state.key}`, {
          cause: error,
        });
      }
    }
  }
  return { states: seen.size, statesWithBackup };
}

/** Inspects a state as the next start would find it. Listed backups must be intact, and the sweep must remove the temporary files. */
async function inspectState(state: DiskState, directory: string, name: string): Promise<Inspection> {
  materialize(state, directory);
  const store = openLocalStore({ type: 'local', name: 'disk', path: join(directory, name) });
  const catalog = await readCatalog([store], 'main', { signal });
  const problems = [
    ...catalog.unreachable.map(({ error }) => `the store cannot be listed: ${error.message}`),
    ...catalog.anomalies
      .filter(({ kind }) => kind !== 'data-without-manifest')
      .map(({ key, kind, detail }) => `${key} cannot be read: ${kind}: ${detail}`),
  ];
  const intact: string[] = [];
  for (const { id, state: condition, manifest, copies } of catalog.backups) {
    if (condition !== 'complete' || copies[0]?.verified !== true) {
      problems.push(`${id} is listed as ${condition}: damaged`);
      continue;
    }
    const content = await hashContent(store, dataKey('main', id, manifest.stored.encryption), { signal }).catch((error: Error) => error);
    if (content instanceof Error) problems.push(`${id} is not intact: ${content.message}`);
    else if (content.storedSha256 !== manifest.stored.sha256 || content.plainSha256 !== manifest.plain.sha256)
      problems.push(`${id} is not intact: the bytes differ`);
    else intact.push(id);
  }
  const temporary = join(directory, name, '.tmp');
  if (existsSync(temporary)) {
    await store.sweep({ signal, olderThanMs: 0, now: new Date() });
    if (name !== 'copy') problems.push(...readdirSync(temporary).map((file) => `${file} was not swept`));
  }
  return { intact, problems };
}
