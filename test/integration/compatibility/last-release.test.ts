// @programs etcd-3.6 versitygw
/**
 * The last release and today's code take turns on one host, with the same configuration, state directory, store and
 * etcd, as in a rolling upgrade. Only the CLI writes. stored-data.test.ts opens what older releases have stored.
 */
import { existsSync, globSync, mkdirSync, readFileSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { generateIdentity, identityToRecipient } from 'age-encryption';
import { afterAll, beforeAll, describe, expect, test, type TestContext } from 'vitest';
import { isEveryVariantTested, variants } from '../../../tools/programs.ts';
import { OPENSSH_KEY, OPENSSH_PUBLIC } from '../../support/backups/signing-keys.ts';
import { churnUntil } from '../../support/etcd/churn.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { type PlainEtcd, startPlainEtcd } from '../../support/etcd/plain-etcd.ts';
import { startReceiver } from '../../support/network/receiver.ts';
import { freePorts, until } from '../../support/processes.ts';
import { buildCommit, LAST_RELEASE } from '../../support/releases.ts';
import { runWarden, startWarden, WARDEN, type WardenResult } from '../../support/run-warden.ts';
import { startGateway } from '../../support/stores/s3-gateway.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

type Release = 'last' | 'today';
type Settings = Readonly<Record<string, unknown>>;

interface Verdict {
  readonly action: string;
}

interface Listed {
  readonly backups: readonly {
    readonly id: string;
    readonly lineage: string;
    readonly state: string;
    readonly held?: string | null;
    readonly copies: readonly { readonly verified: boolean; readonly check: { readonly level: string } | null }[];
    readonly retention: readonly Verdict[];
  }[];
  readonly generations: readonly Settings[];
  readonly seams?: readonly Settings[];
  readonly oddities: readonly Settings[];
  readonly window?: { readonly last: { readonly revision: string }; readonly gaps: readonly Settings[] };
}

/** CI covers backups, the change log, the record of runs, a restore and the configuration. */
const isExtended = isEveryVariantTested();
const QUOTA = 16 * 2 ** 20;
const root = temporaryDirectory('last-release');
const executables: Record<Release, string> = { today: WARDEN, last: '' };
let encryptedAndSigned: Settings;

beforeAll(async () => {
  mkdirSync(join(root, 'last'));
  executables.last = await buildCommit(LAST_RELEASE, join(root, 'last'));
  const identity = await generateIdentity();
  encryptedAndSigned = {
    encryption: { recipients: [await identityToRecipient(identity)], identityFile: writeSecret('identity', identity) },
    signing: { keyFile: writeSecret('signing-key', OPENSSH_KEY), trusted: [OPENSSH_PUBLIC] },
  };
});
afterAll(() => removeDirectory(root));

function writeSecret(name: string, value: string): string {
  writeFileSync(join(root, name), value, { mode: 0o600 });
  return join(root, name);
}

/** A configuration, with its store and its state directory. Both releases run on it. */
class Host {
  readonly directory = temporaryDirectory('host');
  readonly store = join(this.directory, 'store');
  readonly config = join(this.directory, 'config.yaml');
  readonly #context: TestContext;
  readonly #settings: Settings;

  constructor(context: TestContext, settings: Settings = {}) {
    this.#context = context;
    this.#settings = settings;
    context.onTestFinished(() => removeDirectory(this.directory));
  }

  /** Points the configuration at an etcd. */
  use(endpoint: string, global: Settings = {}): void {
    const main = { endpoints: [endpoint], retention: { keepLast: 1 }, doctor: { schedule: 'off' }, ...this.#settings };
    const stores = { disk: { type: 'local', path: this.store } };
    writeFileSync(this.config, JSON.stringify({ stateDir: join(this.directory, 'state'), clusters: { main }, stores, ...global }));
  }

  async startEtcd(name: string): Promise<PlainEtcd> {
    const etcd = await startPlainEtcd('3.6', join(this.directory, name));
    this.#context.onTestFinished(() => etcd.stop());
    this.use(etcd.endpoint);
    return etcd;
  }

  attempt(release: Release, ...args: string[]): Promise<WardenResult> {
    return runWarden([...args, '--config', this.config, '--json'], { executable: executables[release] });
  }

  async run<T = Settings>(release: Release, ...args: string[]): Promise<T> {
    const result = await this.attempt(release, ...args);
    this.#context.expect(result.code, `${release}: ${args.join(' ')}\n${result.stdout}${result.stderr}`).toBe(0);
    return result.json<T>();
  }

  async backUp(release: Release, ...args: string[]): Promise<string> {
    return (await this.run<{ id: string }>(release, 'backup', ...args)).id;
  }

  /** Restores into a new directory, and starts etcd on it. */
  async restore(release: Release, name: string, ...source: string[]): Promise<PlainEtcd> {
    const [peer] = await freePorts(1);
    const member = ['--name', 'default', '--initial-cluster', `default=http://127.0.0.1:${peer}`];
    await this.run(release, 'restore', ...source, '--data-dir', join(this.directory, name), ...member, '--yes');
    return this.startEtcd(name);
  }

  /** Runs the daemon until the store has every change, including those that `write` makes. */
  async record(release: Release, etcd: PlainEtcd, write: () => Promise<unknown>): Promise<void> {
    const [port] = await freePorts(1);
    this.use(etcd.endpoint, { http: { listen: `127.0.0.1:${port}` } });
    const daemon = startWarden(['run', '--config', this.config], { executable: executables[release], timeoutMs: 280_000 });
    this.#context.onTestFinished(() => daemon.kill('SIGKILL'));
    await write();
    const revision = await revisionOf(etcd);
    const isStored = async (): Promise<boolean> =>
      Number((await this.run<Listed>(release, 'list')).window?.last.revision) >= Number(revision);
    await until(isStored, () => daemon.stdout() + daemon.stderr(), { everyMs: 1_000, timeoutMs: 120_000 });
    daemon.kill('SIGTERM');
    this.#context.expect((await daemon.done).code).toBe(0);
  }

  /** Returns what both releases see in the store, and fails if they differ. Wording is left out, because it may change. */
  async agreedView() {
    const view = async (release: Release) => {
      const { backups, generations, seams = [], oddities, window } = await this.run<Listed>(release, 'list');
      const { lines } = await this.run<{ lines: readonly (Verdict & { id: string })[] }>(release, 'prune', '--dry-run');
      return {
        backups: backups.map(({ id, lineage, state, held, copies, retention }) => ({
          id,
          lineage,
          state,
          held,
          verified: copies[0]?.verified,
          checked: copies[0]?.check?.level,
          action: retention[0]?.action,
        })),
        wouldRemove: lines.flatMap(({ id, action }) => (action === 'remove' ? id : [])).toSorted(),
        generations,
        seams,
        oddities,
        window,
      };
    };
    const [last, today] = await Promise.all([view('last'), view('today')]);
    this.#context.expect(today).toMatchObject(last);
    this.#context.expect(today.oddities).toEqual([]);
    for (const backup of today.backups) this.#context.expect(backup).toMatchObject({ state: 'complete', verified: true });
    return today;
  }
}

/** The keys of clients, with their values, revisions and versions. */
async function dataOf(etcd: PlainEtcd): Promise<unknown> {
  return (JSON.parse(await etcd.etcdctl('get', 'k', '--prefix', '--write-out=json')) as { kvs: unknown }).kvs;
}

/** Matches the JSON of `status` if a successful drill of this backup counts. */
function drillSuccessOf(id: string): RegExp {
  return new RegExp(`"success":\\{[^}]*${id}`);
}

async function revisionOf(etcd: PlainEtcd): Promise<string> {
  return String((JSON.parse(await etcd.etcdctl('get', 'k', '--write-out=json')) as { header: { revision: number } }).header.revision);
}

test.concurrent('both releases add to one record of runs, and each reports the runs of the other', async (context) => {
  const host = new Host(context, encryptedAndSigned);
  await (await host.startEtcd('etcd')).fill(2);
  const backups = [await host.backUp('today'), await host.backUp('last', '--prune')];
  await host.agreedView();
  const withoutFile = await runWarden(['list', '--from', host.store, '--json'], { executable: executables.last });
  context.expect([withoutFile.json(), withoutFile.stderr]).toMatchObject([{ cluster: 'main', oddities: [] }, '']);
  const report = { runs: backups.map((backup) => ({ backup, signed: true })), unrecordedBackups: [] };
  context.expect(await host.run('today', 'report')).toMatchObject(report);
  context.expect(await host.run('last', 'report')).toMatchObject(report);
});

test
  .runIf(isExtended)
  .concurrent('the source of a signed drill outlasts a run of the last release, and finds the store after a rename', async (context) => {
    const host = new Host(context, { ...encryptedAndSigned, drill: { sharedDisk: true }, retention: { keepLast: 2 } });
    const etcd = await host.startEtcd('original');
    const id = await host.backUp('last');
    await host.run('today', 'drill');
    const [record] = globSync(join(host.store, 'main/checks', id, '*-drill-*'));
    context.expect(JSON.parse(readFileSync(record!, 'utf8'))).toHaveProperty('source.address');
    await host.backUp('last', '--prune');
    await host.agreedView();

    host.use(etcd.endpoint, { stores: { renamed: { type: 'local', path: host.store } } });
    context.expect(JSON.stringify(await host.run('today', 'status'))).toMatch(drillSuccessOf(id));
  });

test
  .runIf(isExtended)
  .concurrent("the last release leaves a daemon's record of notifications alone, and the daemon ends its problems", async (context) => {
    const receiver = await startReceiver();
    context.onTestFinished(() => receiver.close());
    const host = new Host(context, { backup: { schedule: '*/5 * * * * *', retries: 0 } });
    const etcd = await host.startEtcd('original');
    const [port] = await freePorts(1);
    const notify = { webhookUrlFile: writeSecret('webhook-daemon', receiver.url), after: '1s' };
    host.use(etcd.endpoint, { notify, http: { listen: `127.0.0.1:${port}` } });
    const countRecords = async (): Promise<number> =>
      (await etcd.etcdctl('get', '/etcd-warden/notified/', '--prefix')).split('backup-failed').length - 1;
    async function runDaemonUntil(records: number): Promise<void> {
      const daemon = startWarden(['run', '--config', host.config], { timeoutMs: 120_000 });
      context.onTestFinished(() => daemon.kill('SIGKILL'));
      await until(async () => (await countRecords()) === records, daemon.stderr, { timeoutMs: 90_000 });
      daemon.kill('SIGTERM');
      await daemon.done;
    }

    writeFileSync(host.store, 'not a directory');
    await runDaemonUntil(1);
    await host.attempt('last', 'run', '--once');
    context.expect(await countRecords()).toBe(2);
    rmSync(host.store);
    await runDaemonUntil(0);
    await host.run('last', 'run', '--once');
    context.expect(await countRecords()).toBe(0);
  });

describe.concurrent('after an upgrade', () => {
  test.runIf(isExtended)("the daemon's last listing shows that a backup was deleted since", async (context) => {
    const host = new Host(context, { retention: { keepLast: 5 } });
    const etcd = await host.startEtcd('original');
    const deleted = await host.backUp('last');
    await host.backUp('last');
    const [port] = await freePorts(1);
    host.use(etcd.endpoint, { http: { listen: `127.0.0.1:${port}` } });
    const listing = join(host.directory, 'state/listings/main.json');
    async function runDaemonUntilListed(release: Release, text: string): Promise<void> {
      const daemon = startWarden(['run', '--config', host.config], { executable: executables[release], timeoutMs: 150_000 });
      context.onTestFinished(() => daemon.kill('SIGKILL'));
      await until(() => existsSync(listing) && readFileSync(listing, 'utf8').includes(text), daemon.stderr, { timeoutMs: 120_000 });
      daemon.kill('SIGTERM');
      await daemon.done;
    }

    await runDaemonUntilListed('last', deleted);
    for (const path of globSync(join(host.store, 'main', `${deleted}.*`))) rmSync(path);
    await runDaemonUntilListed('today', 'foundMs');
    context.expect((await host.attempt('last', 'status')).stdout).toContain('backups-lost');
  });

  test.runIf(isExtended)('a dismissal that a read-only store has rejected is found in the state directory', async (context) => {
    await using owner = await startGateway();
    await owner.createBucket('shared');
    const host = new Host(context);
    const etcd = await host.startEtcd('original');
    host.use(etcd.endpoint, { stores: { shared: { type: 'local', path: join(owner.root, 'shared') } } });
    await host.backUp('last');

    await using reader = await startGateway({ readOnly: owner });
    const { endpoint, region, accessKey, secretKey } = reader;
    const keys = {
      accessKeyIdFile: writeSecret('access-key-id', accessKey),
      secretAccessKeyFile: writeSecret('secret-access-key', secretKey),
    };
    const stores = { shared: { type: 's3', bucket: 'shared', endpoint, region, pathStyle: true, ...keys } };
    host.use(etcd.endpoint, { watch: true, clusters: undefined, stores });
    await host.run('last', 'dismiss', 'main');
    context.expect(globSync('**/*-ended-*', { cwd: join(host.directory, 'state/results') })).toHaveLength(1);
    context.expect((await host.attempt('today', 'status')).json<Settings>()).toMatchObject({ dismissed: ['main'] });
  });

  test.runIf(isExtended)('a signed drill counts, and its record disturbs nothing once its backup is gone', async (context) => {
    const host = new Host(context, { ...encryptedAndSigned, drill: { sharedDisk: true } });
    await host.startEtcd('original');
    const id = await host.backUp('last');
    await host.run('last', 'drill');
    context.expect(JSON.stringify(await host.run('today', 'status'))).toMatch(drillSuccessOf(id));
    await host.backUp('today', '--prune');
    context.expect((await host.agreedView()).backups).toHaveLength(1);
  });

  test.for(variants(['encrypted and signed'], ['plain']))('%s backups keep their checks, holds and key indexes', async (kind, context) => {
    const host = new Host(context, kind === 'plain' ? {} : encryptedAndSigned);
    const etcd = await host.startEtcd('original');
    await etcd.fill(20);
    const held = await host.backUp('last');
    const released = await host.backUp('last');
    await etcd.etcdctl('put', 'k1', 'changed');
    const newest = await host.backUp('last');
    await host.run('last', 'verify', newest, '--level', 'content');
    await host.run('last', 'hold', held, '--reason', 'an audit');
    await host.run('last', 'hold', released, '--reason', 'a test');
    await host.run('last', 'release', released);

    expect(await host.agreedView()).toMatchObject({
      backups: [{ id: held, held: 'an audit' }, { id: released }, { id: newest, checked: 'content' }],
      wouldRemove: [released],
    });
    const ok = { outcome: 'ok', level: 'proved' };
    expect(await host.run('today', 'verify', '--all', '--level', 'proved')).toMatchObject({ results: [ok, ok, ok] });
    expect(await host.run('today', 'get', newest, 'k1')).toMatchObject({ value: 'changed', snapshot: { indexed: true } });

    const next = await host.backUp('today', '--prune');
    expect(await host.agreedView()).toMatchObject({ backups: [{ id: held }, { id: next }], generations: [{ accepted: true }], seams: [] });

    await etcd.etcdctl('put', 'k2', 'changed');
    const data = await dataOf(etcd);
    const last = await host.backUp('last');
    await etcd.stop();
    expect(await dataOf(await host.restore('today', 'restored', last))).toEqual(data);
  });

  test('the change log continues without a gap, and restores a point in time', async (context) => {
    const changes = { keep: '1d', every: '1s', folder: join(temporaryDirectory('changes'), 'changes') };
    const host = new Host(context, { ...encryptedAndSigned, changes, maintenance: { enabled: false } });
    const etcd = await host.startEtcd('original');
    await etcd.fill(5);
    await host.backUp('last');
    await host.record('last', etcd, () => etcd.fill(10));
    await etcd.etcdctl('del', 'k3');
    await host.record('today', etcd, () => etcd.fill(2));
    const [revision, data] = [await revisionOf(etcd), await dataOf(etcd)];
    await host.record('last', etcd, () => etcd.etcdctl('del', 'k', '--prefix'));
    await etcd.stop();

    expect(await host.agreedView()).toMatchObject({ window: { gaps: [] }, generations: [{ accepted: true }] });
    expect(await host.run('today', 'verify')).toMatchObject({ changes: [{ outcome: 'ok', level: 'content', damaged: [] }] });
    expect(await dataOf(await host.restore('today', 'restored', '--revision', revision))).toEqual(data);
  });

  test('a restored cluster is accepted, and the old one is protected until its release', async (context) => {
    const host = new Host(context);
    const original = await host.startEtcd('original');
    await original.fill(5);
    const old = [await host.backUp('last'), await host.backUp('last')] as const;
    await original.stop();
    await host.restore('last', 'restored', '--latest');
    await host.run('today', 'restore', '--check', '--data-dir', join(host.directory, 'restored'));
    await host.backUp('today');
    expect(await host.agreedView()).toMatchObject({ generations: [{ released: false }, { accepted: true }], wouldRemove: [] });

    await host.run('last', 'release', old[1]);
    expect(await host.agreedView()).toMatchObject({ generations: [{ released: true }, { accepted: true }], wouldRemove: old });
  });

  test.runIf(isExtended)('a rebuilt cluster is refused until it is accepted', async (context) => {
    const host = new Host(context, encryptedAndSigned);
    const original = await host.startEtcd('original');
    await original.fill(20);
    const older = await host.backUp('last');
    await host.backUp('last');
    await original.stop();
    await (await host.startEtcd('rebuilt')).fill(5);
    expect((await host.attempt('today', 'backup')).code).toBe(14);

    await host.run('last', 'accept-cluster', '--reason', 'rebuilt');
    await host.backUp('today');
    expect(await host.agreedView()).toMatchObject({ generations: [{ released: false }, { accepted: true }], wouldRemove: [older] });
  });

  test.runIf(isExtended)('a clone stays a clone, until accept-cluster prefers it', async (context) => {
    const host = new Host(context);
    let original = await host.startEtcd('original');
    await original.fill(5);
    await host.backUp('last');
    await original.stop();
    const clone = await host.restore('last', 'clone', '--latest');
    await host.backUp('last');
    original = await host.startEtcd('original');
    const ofOriginal = await host.backUp('last');
    expect(await host.agreedView()).toMatchObject({ generations: [{ clone: true }, { accepted: true }] });
    expect(await host.run('today', 'show', 'latest')).toMatchObject({ id: ofOriginal });

    host.use(clone.endpoint);
    expect((await host.attempt('today', 'backup')).code).toBe(14);
    expect((await host.agreedView()).wouldRemove).toEqual([]);

    await original.stop();
    await host.run('last', 'accept-cluster');
    const ofClone = await host.backUp('today');
    expect((await host.agreedView()).wouldRemove).not.toContain(ofOriginal);
    expect(await host.run('today', 'show', 'latest')).toMatchObject({ id: ofClone });
  });

  test.runIf(isExtended)(
    'an unmounted disk is noticed by the state directory, and its notification is neither repeated nor forgotten',
    async (context) => {
      const receiver = await startReceiver();
      context.onTestFinished(() => receiver.close());
      const host = new Host(context);
      const etcd = await host.startEtcd('original');
      host.use(etcd.endpoint, { notify: { webhookUrlFile: writeSecret('webhook', receiver.url) } });
      await etcd.fill(5);
      await host.backUp('last');
      const notified = (): string[] =>
        receiver.heard
          .splice(0)
          .flatMap(({ body }) => (JSON.parse(body) as { notices: { code: string; status: string }[] }).notices)
          .map(({ code, status }) => `${status} ${code}`);

      // A link to another directory stands for the empty mount point.
      renameSync(host.store, join(host.directory, 'unmounted'));
      mkdirSync(join(host.directory, 'mount-point'));
      symlinkSync(join(host.directory, 'mount-point'), host.store);
      await host.attempt('last', 'run', '--once');
      expect(notified()).toContain('firing store-missing');
      expect((await host.attempt('today', 'run', '--once')).stdout).toContain('store-missing');
      expect(notified()).not.toContain('firing store-missing');

      rmSync(host.store);
      renameSync(join(host.directory, 'unmounted'), host.store);
      await host.run('today', 'run', '--once');
      expect(notified()).toContain('resolved store-missing');
    },
  );

  test.runIf(isExtended)('the maintenance record in etcd keeps the last cut and defragmentation', async (context) => {
    await using cluster = await startCluster({ minor: '3.6', members: 1, quotaBackendBytes: QUOTA });
    const host = new Host(context, { maintenance: { allowSingleMember: true } });
    host.use(cluster.endpoints[0]!);
    const readRecord = async () =>
      JSON.parse(await cluster.etcdctl(['get', '/etcd-warden/maintenance/main', '--print-value-only'])) as {
        cut: { atMs: number; revision: string };
        defrags: Record<string, { atMs: number }>;
        compaction: { revision: string };
      };
    await churnUntil(cluster.members[0]!, 0.88 * QUOTA);
    await host.run('last', 'maintain');
    await host.run('last', 'defrag', '--all', '--yes');
    const written = await readRecord();
    expect(Object.keys(written.defrags)).toHaveLength(1);

    // Only etcd before 3.6 ignores a retention, so this entry is added here.
    const retention = { atMs: written.cut.atMs, ignored: { member: '1a', ms: 3_600_000 } };
    await cluster.etcdctl(['put', '/etcd-warden/maintenance/main', JSON.stringify({ ...written, retention })]);

    // A release that cannot read the record replaces it with an empty one.
    rmSync(join(host.directory, 'state'), { recursive: true });
    await host.run('today', 'compact', '--keep', '1', '--yes');
    const { compaction, cut, defrags } = await readRecord();
    expect(Number(compaction.revision)).toBeGreaterThan(Number(written.compaction.revision));
    expect(cut).toMatchObject({ atMs: written.cut.atMs, revision: written.cut.revision });
    expect(Object.values(defrags)).toMatchObject(Object.values(written.defrags).map(({ atMs }) => ({ atMs })));
  });

  test.runIf(isExtended)('the known members in the state directory outlast a run of the other release', async (context) => {
    await using cluster = await startCluster({ minor: '3.6', members: 3 });
    const host = new Host(context, { maintenance: { enabled: false } });
    host.use(cluster.endpoints[0]!);
    await host.run('last', 'run', '--once');
    await host.run('today', 'run', '--once');
    await cluster.members[0]!.stop();
    await cluster.leader();
    await host.run('today', 'run', '--once');
  });

  test.runIf(isExtended)('status finds the active daemon in its leader key', async (context) => {
    const host = new Host(context);
    const etcd = await host.startEtcd('original');
    const [port] = await freePorts(1);
    host.use(etcd.endpoint, { http: { listen: `127.0.0.1:${port}` } });
    const daemon = startWarden(['run', '--config', host.config], { executable: executables.last });
    context.onTestFinished(() => daemon.kill('SIGKILL'));
    await until(
      async () => (await etcd.etcdctl('get', '/etcd-warden/leader/main')) !== '',
      () => daemon.stdout() + daemon.stderr(),
    );
    const status = (await host.attempt('today', 'status', '--cluster-only')).json<Settings>();
    context.expect(status).toMatchObject({ work: { elected: expect.stringContaining(`pid ${daemon.pid} (daemon)`) }, schedule: {} });
    context.expect(status).not.toHaveProperty('daemonDiffers');
    daemon.kill('SIGTERM');
    await daemon.done;
  });

  test.runIf(isExtended)('a failed run leaves no state that keeps the next backup from working', async (context) => {
    const host = new Host(context);
    await host.startEtcd('original');
    writeFileSync(host.store, 'not a directory');
    context.expect((await host.attempt('last', 'run', '--once')).code).not.toBe(0);
    rmSync(host.store);
    await host.backUp('today');
    context.expect(JSON.stringify(await host.run('today', 'status'))).not.toContain('backup-failed');
  });

  test('the output of config print is a configuration with the same values', async (context) => {
    const host = new Host(context, { changes: { keep: '1d' } });
    const [unused] = await freePorts(1);
    host.use(`http://127.0.0.1:${unused}`);
    const printed = await runWarden(['config', 'print', '--config', host.config], { executable: executables.last });
    writeFileSync(host.config, printed.stdout);
    const [last, today] = await Promise.all([host.run('last', 'config', 'print'), host.run('today', 'config', 'print')]);
    expect(today['values']).toMatchObject(last['values'] as Settings);
    const [lastCheck, todayCheck] = await Promise.all([host.run('last', 'config', 'check'), host.run('today', 'config', 'check')]);
    expect(todayCheck['warnings']).toHaveLength((lastCheck['warnings'] as string[]).length);
  });
});
