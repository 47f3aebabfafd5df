// @programs etcd-3.6
/** A test cluster has a copy of production's jobs, with the same name and store, and shorter rules. */
import { randomBytes } from 'node:crypto';
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, symlinkSync, utimesSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import fc from 'fast-check';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { segmentKey } from '../../../src/changes/segments/segments.ts';
import { loadConfig } from '../../../src/config/load/load.ts';
import { type JobRequest, runJob } from '../../../src/daemon/jobs/registry.ts';
import { filesKey } from '../../../src/format/object-keys.ts';
import { silentLogger } from '../../../src/telemetry/logger.ts';
import { DAY_MS } from '../../../src/util/units.ts';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import { type PlainEtcd, startPlainEtcd } from '../../support/etcd/plain-etcd.ts';
import { freePorts } from '../../support/processes.ts';
import { type CliResult, runInProcess } from '../../support/run-in-process.ts';
import { temporaryDirectory } from '../../support/watchdog.ts';

const STRANGERS = ['another ID', 'the same ID and a lower revision', 'the same ID and a higher revision'] as const;
const ACTIONS = ['backup', 'backup to a full disk', 'schedule', 'schedule with a full disk', 'prune', 'prune while etcd is down'] as const;
const FULL_DISK = '1000TiB';
const LONG_AGO = new Date(Date.now() - 40 * DAY_MS);
const BACKUP_JOB = { kind: 'backup', request: { cluster: 'default', acceptCluster: false, onNewGeneration: 'open' } } as const;

type Action = (typeof ACTIONS)[number];

let plain: PlainEtcd[] = [];
let other: Cluster;
let production: string;
let strangers: Record<(typeof STRANGERS)[number], string>;
let stopped: string;
/** Production's store, which each test copies. */
let template: string;

class Host {
  readonly stateDir = temporaryDirectory('state');
  readonly store: string;
  readonly endpoints: string;
  readonly keepLast: string;

  constructor(store: string, endpoints: string, keepLast = 1) {
    this.store = store;
    this.endpoints = endpoints;
    this.keepLast = String(keepLast);
  }

  run(...args: string[]): Promise<CliResult> {
    return runInProcess([...args, '--state-dir', this.stateDir]);
  }

  backUp(...more: string[]): Promise<CliResult> {
    return this.run('backup', '--prune', '--to', this.store, '--endpoints', this.endpoints, '--keep-last', this.keepLast, ...more);
  }

  prune(...more: string[]): Promise<CliResult> {
    return this.run('prune', '--from', this.store, '--keep-last', this.keepLast, ...more);
  }

  runJob(job: JobRequest, more: Record<string, string> = {}, now = () => new Date()): Promise<unknown> {
    const { store, endpoints, keepLast, stateDir } = this;
    const { config } = loadConfig({ flags: { to: [store], endpoints, keepLast, stateDir, ...more }, env: {} });
    return runJob(job, { config, logger: silentLogger, signal: new AbortController().signal, progress: () => {}, now });
  }

  /** Runs the jobs of the daemon and of `run --once`, each even if the one before it fails. */
  async runSchedule(more: Record<string, string> = {}): Promise<undefined> {
    const request = { cluster: 'default' };
    for (const job of [BACKUP_JOB, { kind: 'prune', request }, { kind: 'sweep', request }] as const)
      await this.runJob(job, { changesKeep: '1h', ...more }).catch(() => undefined);
  }

  act(action: Action): Promise<CliResult | undefined> {
    const actions = {
      backup: () => this.backUp(),
      'backup to a full disk': () => this.backUp('--disk-headroom', FULL_DISK),
      schedule: () => this.runSchedule(),
      'schedule with a full disk': () => this.runSchedule({ diskHeadroom: FULL_DISK }),
      prune: () => this.prune('--endpoints', this.endpoints, '--changes-keep', '1h'),
      'prune while etcd is down': () => this.prune('--endpoints', stopped),
    };
    return actions[action]();
  }
}

function objectsIn(store: string): string[] {
  const names = readdirSync(store, { recursive: true, encoding: 'utf8' });
  return names.filter((name) => name.startsWith('default/') && name.includes('.')).toSorted();
}

const isManifest = (key: string): boolean => /^default\/\d[^/]+\.json$/.test(key);
const manifestsIn = (store: string): string[] => objectsIn(store).filter(isManifest);
const textOf = ({ stdout, stderr }: CliResult): string => `${stdout} ${stderr}`.replaceAll(/\s+/g, ' ');

function copyOfProductionStore(): string {
  const store = join(temporaryDirectory('other-owner'), 'store');
  cpSync(template, store, { recursive: true, preserveTimestamps: true });
  return store;
}

/** Four backups with host files, a change log, and one more backup whose manifest was deleted by mistake. */
async function fillTemplate(): Promise<void> {
  const host = new Host(template, production, 30);
  for (let day = 0; day < 5; day++) await host.runJob(BACKUP_JOB, {}, () => new Date(LONG_AGO.getTime() + day * DAY_MS));
  const manifests = manifestsIn(template).map((key) => join(template, key));
  const parsed = manifests.map((path) => JSON.parse(readFileSync(path, 'utf8')) as { id: string; lineage: string });
  const segment = segmentKey('default', { generationId: parsed[0]!.lineage, first: 2n, last: 9n, encrypted: false }, randomBytes);
  for (const key of [segment, ...parsed.map(({ id }) => filesKey('default', id))]) {
    mkdirSync(dirname(join(template, key)), { recursive: true });
    writeFileSync(join(template, key), 'x');
  }
  rmSync(manifests[0]!);
  for (const key of objectsIn(template)) utimesSync(join(template, key), LONG_AGO, LONG_AGO);
}

beforeAll(async () => {
  const directory = temporaryDirectory('other-owner');
  const start = async (name: string, keys: number): Promise<string> => {
    const etcd = await startPlainEtcd('3.6', join(directory, name));
    plain.push(etcd);
    await etcd.etcdctl('put', '/env', name);
    await etcd.fill(keys);
    return etcd.endpoint;
  };
  const [own, behind, ahead] = await Promise.all([start('production', 300), start('behind', 5), start('ahead', 900)]);
  other = await startCluster({ minor: '3.6', members: 1 });
  production = own;
  strangers = { [STRANGERS[0]]: other.endpoints[0]!, [STRANGERS[1]]: behind, [STRANGERS[2]]: ahead };
  stopped = `http://127.0.0.1:${(await freePorts(1))[0]}`;
  template = join(directory, 'store');
  await fillTemplate();
});

afterAll(async () => {
  await Promise.all([...plain.map((etcd) => etcd.stop()), other[Symbol.asyncDispose]()]);
  plain = [];
});

test('no automatic removal touches backups that evidently have another owner, and each cluster prunes its own', async () => {
  const step = fc.record({
    actor: fc.constantFrom('stranger', 'stranger', 'production'),
    action: fc.constantFrom(...ACTIONS),
  });
  const steps = fc.array(step, { minLength: 1, maxLength: 5 });
  const keepLasts = fc.integer({ min: 1, max: 2 });

  const property = fc.asyncProperty(fc.constantFrom(...STRANGERS), keepLasts, steps, async (kind, keepLast, story) => {
    const store = copyOfProductionStore();
    const hosts = { production: new Host(store, production, keepLast + 1), stranger: new Host(store, strangers[kind], keepLast) };
    const owners = new Map(objectsIn(store).map((key) => [key, 'production']));
    const countOf = (owner: string): number => manifestsIn(store).filter((key) => owners.get(key) === owner).length;
    const refusedHosts = new Set<string>();

    for (const { actor, action } of story) {
      const before = objectsIn(store);
      const result = await hosts[actor].act(action);
      const added = objectsIn(store).filter((key) => !owners.has(key));
      for (const key of added) owners.set(key, actor);

      const hasEvidence = action !== 'prune while etcd is down' || refusedHosts.has(actor);
      const lost = before.filter((key) => owners.get(key) !== actor && !existsSync(join(store, key)));
      if (hasEvidence) expect(lost, `${actor}: ${action}`).toEqual([]);

      const hasBackups = countOf(actor) > 0;
      if (action.startsWith('prune')) {
        const isRefused = hasEvidence && !hasBackups;
        expect(result!.code, textOf(result!)).toBe(isRefused ? 14 : 0);
      }
      // Production keeps everything until it has outlived the stranger's generation.
      const mustHavePruned = actor === 'stranger' || countOf('stranger') === 0;
      if (action === 'prune' && mustHavePruned) expect(countOf(actor)).toBeLessThanOrEqual(Number(hosts[actor].keepLast));

      if (action.startsWith('backup') && result!.code === 14) refusedHosts.add(actor);
      if (added.some(isManifest)) refusedHosts.delete(actor);
    }
  });

  const byStranger = (...actions: Action[]) => actions.map((action) => ({ actor: 'stranger' as const, action }));
  await fc.assert(property, {
    seed: 1,
    numRuns: 16,
    examples: [
      [STRANGERS[0], 1, byStranger('prune', 'backup', 'prune while etcd is down', 'schedule', 'schedule', 'prune')],
      [STRANGERS[2], 1, byStranger('prune', 'backup to a full disk', 'schedule with a full disk', 'backup', 'prune while etcd is down')],
    ],
  });
});

test('a refused prune advises a name of its own before accepting, however the store is spelled, and that advice works', async () => {
  const host = new Host(copyOfProductionStore(), strangers['another ID']);
  expect((await host.backUp()).code).toBe(14);
  const link = join(host.stateDir, 'link');
  symlinkSync(host.store, link);
  const refused = await host.run('prune', '--from', link, '--keep-last', '1');
  expect([refused.code, textOf(refused)]).toEqual([
    14,
    expect.stringMatching(/was refused.*lost its data.*a name of its own.*accept-cluster/),
  ]);

  expect((await host.backUp('--cluster', 'test')).code).toBe(0);
  expect((await host.prune('--cluster', 'test')).code).toBe(0);
  expect((await host.prune('--cluster', 'default')).code).toBe(14);
  expect(manifestsIn(host.store)).toHaveLength(4);
});

test.each(STRANGERS)('after a refusal for a cluster with %s, the right endpoints prune, and a backup ends the refusal', async (kind) => {
  const host = new Host(copyOfProductionStore(), production, 3);
  expect((await host.run('backup', '--to', host.store, '--endpoints', strangers[kind])).code).toBe(14);
  expect((await host.prune()).code).toBe(14);
  expect((await host.prune('--endpoints', production)).code).toBe(0);
  expect(manifestsIn(host.store)).toHaveLength(3);
  expect((await host.backUp()).code).toBe(0);
  expect((await host.prune()).code).toBe(0);
});

test("after accept-cluster on another host, a rebuilt cluster prunes its predecessor's backups", async () => {
  const rebuilt = new Host(copyOfProductionStore(), strangers['another ID'], 3);
  expect((await rebuilt.backUp()).code).toBe(14);
  const accepted = await runInProcess(['accept-cluster', '--from', rebuilt.store, '--endpoints', rebuilt.endpoints]);
  expect(accepted.code, textOf(accepted)).toBe(0);
  expect((await rebuilt.prune()).code).toBe(0);
  expect(manifestsIn(rebuilt.store)).toHaveLength(3);
  expect((await rebuilt.prune('--endpoints', rebuilt.endpoints, '--keep-last', '2')).code).toBe(0);
  expect(manifestsIn(rebuilt.store)).toHaveLength(2);
});

test('a rebuilt cluster removes nothing for a first backup that does not fit, but accept-cluster and prune make room', async () => {
  const rebuilt = new Host(copyOfProductionStore(), strangers['another ID']);
  // With a single store, the headroom of a first backup is not checked in advance.
  const full = await rebuilt.backUp('--accept-cluster', '--disk-headroom', FULL_DISK, '--to', copyOfProductionStore());
  expect(textOf(full)).toMatch(/earlier or another cluster of this name are kept.*lost its data, `etcd-warden doctor /);
  expect(manifestsIn(rebuilt.store)).toHaveLength(4);

  expect((await rebuilt.run('accept-cluster', '--from', rebuilt.store, '--endpoints', rebuilt.endpoints)).code).toBe(0);
  expect((await rebuilt.prune('--endpoints', rebuilt.endpoints)).code).toBe(0);
  expect(manifestsIn(rebuilt.store)).toHaveLength(1);
});

test('prune warns if etcd rejects the check of the owner, but not if etcd is down', async () => {
  await using locked = await startCluster({ minor: '3.6', members: 1, auth: true });
  const host = new Host(copyOfProductionStore(), locked.endpoints[0]!, 30);
  const rejected = await host.prune('--endpoints', host.endpoints);
  expect([rejected.code, textOf(rejected)]).toEqual([0, expect.stringContaining('warning: could not check that the backups')]);
  expect(textOf(await host.prune('--endpoints', stopped))).not.toContain('could not check');
});

test('a refused prune names the endpoints, which may come from the environment', async () => {
  const host = new Host(copyOfProductionStore(), strangers['another ID']);
  expect(textOf(await host.prune('--endpoints', host.endpoints))).toContain(`instead of ${host.endpoints}`);
});

test("with ETCDCTL_ENDPOINTS of another etcd, prune removes only what the owner's rules would", async () => {
  const store = copyOfProductionStore();
  await new Host(store, production, 2).runJob(BACKUP_JOB);
  const env = { ETCDCTL_ENDPOINTS: strangers['another ID'] };
  const prune = (keepLast: number) => runInProcess(['prune', '--from', store, '--keep-last', String(keepLast)], { env });

  const refused = await prune(1);
  expect([refused.code, textOf(refused)]).toEqual([14, expect.stringContaining('come from ETCDCTL_ENDPOINTS')]);
  expect(manifestsIn(store)).toHaveLength(5);
  for (const keepLast of [3, 2]) {
    const pruned = await prune(keepLast);
    expect([pruned.code, textOf(pruned)]).toEqual([0, expect.stringContaining('warning: ETCDCTL_ENDPOINTS')]);
    expect(manifestsIn(store)).toHaveLength(keepLast);
  }
});

test('without evidence, prune works, and warns if its rules are not those of the newest backup', async () => {
  const store = copyOfProductionStore();
  expect(textOf(await new Host(store, stopped, 30).prune())).not.toContain('differ');
  const laptop = await new Host(store, stopped, 1).prune();
  expect([laptop.code, textOf(laptop)]).toEqual([0, expect.stringMatching(/3 of 4 removed.*warning: .*\(keepLast 1\).* differ/)]);
});
