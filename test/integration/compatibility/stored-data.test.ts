// @programs etcd-3.6 versitygw
/**
 * Today's code takes over what old releases have stored. test/fixtures/README.md says how each fixture was written.
 * State files name their store by its path, so each command sees its copy of the fixture at the original path.
 */
import { cpSync, globSync, mkdirSync, readFileSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { identityToRecipient } from 'age-encryption';
import { describe, expect, test, type TestContext } from 'vitest';
import { knownMembersPath, readKnownMembers } from '../../../src/etcd/cluster/known-members-file.ts';
import type { ClusterAccess } from '../../../src/etcd/types.ts';
import { OPENSSH_KEY, OPENSSH_PUBLIC } from '../../support/backups/signing-keys.ts';
import { type PlainEtcd, startPlainEtcd } from '../../support/etcd/plain-etcd.ts';
import { startReceiver } from '../../support/network/receiver.ts';
import { freePorts, until } from '../../support/processes.ts';
import { type RunningWarden, startWarden, WARDEN, type WardenResult } from '../../support/run-warden.ts';
import { startGateway } from '../../support/stores/s3-gateway.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';
import { canMount } from '../store/run-child.ts';

type Settings = Readonly<Record<string, unknown>>;

interface Listed {
  readonly backups: readonly { readonly id: string; readonly state: string; readonly copies: readonly { readonly verified: boolean }[] }[];
  readonly oddities: readonly Settings[];
  readonly window?: { readonly last: { readonly revision: string } };
}

const FIXTURES = join(import.meta.dirname, '../../fixtures');
const IDENTITY = 'AGE-SECRET-KEY-1EGTZVFFV20835NWYV6270LXYVK2VKNX2MMDKWYKLMGR48UAWX40Q2P2LM0';
const SIGNED = {
  encryption: { recipients: [await identityToRecipient(IDENTITY)], identityFile: '/srv/identity' },
  signing: { keyFile: '/srv/signing-key', trusted: [OPENSSH_PUBLIC] },
};
const AS_ORIGINAL_HOST = 'mount --bind "$0" /srv && echo db1 >/proc/sys/kernel/hostname && exec "$@"';

class SavedHost {
  /** The copy of the fixture. Commands see it as /srv/host. */
  readonly directory: string;
  /** The backups of the fixture, oldest first. */
  readonly ids: readonly string[];
  readonly #root = temporaryDirectory('saved');
  readonly #context: TestContext;
  readonly #settings: Settings;

  constructor(context: TestContext, fixture: string, settings: Settings = {}) {
    this.#context = context;
    this.#settings = settings;
    this.directory = join(this.#root, 'host');
    context.onTestFinished(() => removeDirectory(this.#root));
    cpSync(join(FIXTURES, fixture), this.directory, { recursive: true });
    this.ids = globSync('*.json', { cwd: join(this.directory, 'store/main') })
      .map((name) => name.split('.')[0]!)
      .toSorted();
    this.writeSecret('identity', IDENTITY);
    this.writeSecret('signing-key', OPENSSH_KEY);
    this.use('http://127.0.0.1:1');
  }

  writeSecret(name: string, value: string): string {
    writeFileSync(join(this.#root, name), value, { mode: 0o600 });
    return `/srv/${name}`;
  }

  use(endpoint: string, global: Settings = {}): void {
    const main = { endpoints: [endpoint], retention: { keepLast: 1 }, doctor: { schedule: 'off' }, ...this.#settings };
    const stores = { disk: { type: 'local', path: '/srv/host/store' } };
    this.writeSecret('config.yaml', JSON.stringify({ stateDir: '/srv/host/state', clusters: { main }, stores, ...global }));
  }

  async startEtcd(name = 'etcd'): Promise<PlainEtcd> {
    const etcd = await startPlainEtcd('3.6', join(this.directory, name));
    this.#context.onTestFinished(() => etcd.stop());
    this.use(etcd.endpoint);
    return etcd;
  }

  /** @returns the notifications since the last call */
  async notify(etcd: PlainEtcd): Promise<() => string[]> {
    const receiver = await startReceiver();
    this.#context.onTestFinished(() => receiver.close());
    this.use(etcd.endpoint, { notify: { webhookUrlFile: this.writeSecret('webhook', receiver.url) } });
    return () =>
      receiver.heard
        .splice(0)
        .flatMap(({ body }) => (JSON.parse(body) as { notices: { code: string; status: string }[] }).notices)
        .map(({ code, status }) => `${status} ${code}`);
  }

  #start(...args: string[]): RunningWarden {
    const warden = [process.execPath, WARDEN, ...args, '--config', '/srv/config.yaml'];
    return startWarden(['-rmu', 'sh', '-c', AS_ORIGINAL_HOST, this.#root, ...warden], { program: 'unshare', timeoutMs: 280_000 });
  }

  attempt(...args: string[]): Promise<WardenResult> {
    return this.#start(...args, '--json').done;
  }

  async run<T = Settings>(...args: string[]): Promise<T> {
    const result = await this.attempt(...args);
    this.#context.expect(result.code, `${args.join(' ')}\n${result.stdout}${result.stderr}`).toBe(0);
    return result.json<T>();
  }

  async runDaemonUntil(etcd: PlainEtcd, isDone: () => boolean | Promise<boolean>): Promise<void> {
    const [port] = await freePorts(1);
    this.use(etcd.endpoint, { http: { listen: `127.0.0.1:${port}` } });
    const daemon = this.#start('run');
    this.#context.onTestFinished(() => daemon.kill('SIGKILL'));
    await until(isDone, () => daemon.stdout() + daemon.stderr(), { everyMs: 1_000, timeoutMs: 200_000 });
    daemon.kill('SIGTERM');
    await daemon.done;
  }

  /** Fails unless every object is known, and every backup is complete and verified. */
  async list(): Promise<Listed> {
    const listed = await this.run<Listed>('list');
    this.#context.expect(listed.oddities).toEqual([]);
    for (const backup of listed.backups) this.#context.expect(backup).toMatchObject({ state: 'complete', copies: [{ verified: true }] });
    return listed;
  }

  async wouldRemove(): Promise<string[]> {
    const { lines } = await this.run<{ lines: readonly { id: string; action: string }[] }>('prune', '--dry-run');
    return lines.flatMap(({ id, action }) => (action === 'remove' ? id : [])).toSorted();
  }

  /** Restores into a new directory, and starts etcd on it. */
  async restore(...source: string[]): Promise<PlainEtcd> {
    const [peer] = await freePorts(1);
    const member = ['--name', 'default', '--initial-cluster', `default=http://127.0.0.1:${peer}`];
    await this.run('restore', ...source, '--data-dir', '/srv/host/new', ...member, '--yes');
    return this.startEtcd('new');
  }
}

async function valueOf(etcd: PlainEtcd, key: string): Promise<string> {
  return (await etcd.etcdctl('get', key, '--print-value-only')).trim();
}

describe.runIf(canMount).concurrent('what 1.6.0 has stored', () => {
  test.for(['plain', 'signed'])('%s backups keep their checks, holds and key indexes', async (kind, context) => {
    const host = new SavedHost(context, `release-1.6.0/${kind}`, kind === 'plain' ? {} : SIGNED);
    const [held, released, newest] = host.ids as [string, string, string];
    const etcd = await host.startEtcd();
    expect(await host.list()).toMatchObject({ backups: [{ held: 'an audit' }, {}, { copies: [{ check: { level: 'content' } }] }] });
    expect(await host.wouldRemove()).toEqual([released]);
    const ok = { outcome: 'ok', level: 'proved' };
    expect(await host.run('verify', '--all', '--level', 'proved')).toMatchObject({ results: [ok, ok, ok] });
    expect(await host.run('get', newest, 'k1')).toMatchObject({ value: 'changed', snapshot: { indexed: true } });
    if (kind === 'signed')
      expect((await host.attempt('status')).stdout.replaceAll(/\s/g, '')).toMatch(new RegExp(`"success":\\{[^}]*${newest}`));

    const { id: next } = await host.run('backup', '--prune');
    expect(await host.list()).toMatchObject({ backups: [{ id: held }, { id: next }], generations: [{ accepted: true }], seams: [] });
    await etcd.stop();
    expect(await valueOf(await host.restore(held), 'k1')).toBe('v1');
  });

  test('the change log continues without a gap, and restores a point in time', async (context) => {
    const changes = { keep: '1y', every: '1s', folder: '/srv/host/changes' };
    // The daemon must not prune the saved change log, however old it is by now.
    const schedule = { backup: { schedule: 'off' }, retention: { keepLast: 5 }, maintenance: { enabled: false } };
    const host = new SavedHost(context, 'release-1.6.0/changes', { ...SIGNED, changes, ...schedule });
    const etcd = await host.startEtcd();
    const { header } = JSON.parse(await etcd.etcdctl('put', 'k3', 'today', '--write-out=json')) as { header: { revision: number } };
    await host.runDaemonUntil(etcd, async () => Number((await host.run<Listed>('list')).window?.last.revision) >= header.revision);
    await etcd.stop();

    expect(await host.list()).toMatchObject({ window: { gaps: [] }, generations: [{ accepted: true }] });
    expect(await host.run('verify')).toMatchObject({ changes: [{ outcome: 'ok', level: 'content', damaged: [] }] });
    const restored = await host.restore('--revision', String(header.revision));
    // Only the saved segments have k10.
    expect([await valueOf(restored, 'k10'), await valueOf(restored, 'k3')]).toEqual(['v10', 'today']);
  });

  test("the daemon's last listing shows that a backup was deleted since", async (context) => {
    const host = new SavedHost(context, 'release-1.6.0/changes', { ...SIGNED, retention: { keepLast: 5 } });
    for (const path of globSync(join(host.directory, 'store/main', `${host.ids[0]}.*`))) rmSync(path);
    const listing = join(host.directory, 'state/listings/main.json');
    await host.runDaemonUntil(await host.startEtcd(), () => readFileSync(listing, 'utf8').includes('foundMs'));
    expect((await host.attempt('status')).stdout).toContain('backups-lost');
  });

  test('a restored cluster is accepted, and the old one is protected', async (context) => {
    const host = new SavedHost(context, 'release-1.6.0/restored');
    await host.startEtcd('restored');
    await host.run('restore', '--check', '--data-dir', '/srv/host/restored');
    await host.run('backup');
    expect(await host.list()).toMatchObject({ generations: [{ released: false }, { accepted: true }] });
    expect(await host.wouldRemove()).toEqual([]);
  });

  test('a released generation stays released', async (context) => {
    const host = new SavedHost(context, 'release-1.6.0/released');
    expect(await host.list()).toMatchObject({ generations: [{ released: true }, { accepted: true }] });
  });

  test('a rebuilt cluster that was accepted in advance is backed up', async (context) => {
    const host = new SavedHost(context, 'release-1.6.0/accepted', SIGNED);
    await host.startEtcd();
    await host.run('backup');
    expect(await host.list()).toMatchObject({ generations: [{ released: false }, { accepted: true }] });
    expect(await host.wouldRemove()).toEqual([host.ids[0]]);
  });

  test('a clone stays a clone', async (context) => {
    const host = new SavedHost(context, 'release-1.6.0/clone');
    await host.startEtcd('clone');
    expect(await host.list()).toMatchObject({ generations: [{ clone: true }, { accepted: true }] });
    expect(await host.run('show', 'latest')).toMatchObject({ id: host.ids[2] });
    expect((await host.attempt('backup')).code).toBe(14);
  });

  test('a clone that accept-cluster has preferred is backed up, and keeps the backup of the original', async (context) => {
    const host = new SavedHost(context, 'release-1.6.0/clone');
    cpSync(join(FIXTURES, 'release-1.6.0/promoted'), host.directory, { recursive: true });
    await host.startEtcd('clone');
    const { id } = await host.run('backup');
    expect(await host.wouldRemove()).not.toContain(host.ids[2]);
    expect(await host.run('show', 'latest')).toMatchObject({ id });
  });

  test('an unmounted disk is noticed by the state directory, and its notification is neither repeated nor forgotten', async (context) => {
    const host = new SavedHost(context, 'release-1.6.0/unmounted');
    const etcd = await host.startEtcd();
    const notified = await host.notify(etcd);
    await renewNotifications(etcd);
    // A link to another directory stands for the empty mount point.
    const store = join(host.directory, 'store');
    renameSync(store, join(host.directory, 'unmounted'));
    mkdirSync(join(host.directory, 'mount-point'));
    symlinkSync('mount-point', store);
    expect((await host.attempt('run', '--once')).stdout).toContain('store-missing');
    expect(notified()).not.toContain('firing store-missing');

    rmSync(store);
    renameSync(join(host.directory, 'unmounted'), store);
    await host.run('run', '--once');
    expect(notified()).toContain('resolved store-missing');
  });

  test('a dismissal that a read-only store has rejected is found in the state directory', async (context) => {
    const host = new SavedHost(context, 'release-1.6.0/dismissed');
    await using reader = await startGateway({ readOnly: { root: join(host.directory, 'buckets') } });
    const { endpoint, region, accessKey, secretKey } = reader;
    const keys = { accessKeyIdFile: host.writeSecret('id', accessKey), secretAccessKeyFile: host.writeSecret('key', secretKey) };
    const stores = { shared: { type: 's3', bucket: 'shared', endpoint, region, pathStyle: true, ...keys } };
    host.use(endpoint, { watch: true, clusters: undefined, stores });
    expect((await host.attempt('status')).json()).toMatchObject({ dismissed: ['main'] });
  });

  test('the maintenance record in etcd keeps the last cut and defragmentation', async (context) => {
    const host = new SavedHost(context, 'release-1.6.0/maintained');
    const etcd = await host.startEtcd();
    const text = readFileSync(join(host.directory, 'record.json'), 'utf8');
    const { cut, defrags } = JSON.parse(text) as { cut: { atMs: number; revision: string }; defrags: Record<string, { atMs: number }> };
    await etcd.fill(Number(cut.revision) + 10);
    await etcd.etcdctl('put', '/etcd-warden/maintenance/main', text);
    // A release that cannot read the record replaces it with an empty one.
    await host.run('compact', '--keep', '1', '--yes');
    const rewritten = await valueOf(etcd, '/etcd-warden/maintenance/main');
    expect(rewritten).not.toBe(text.trim());
    expect(JSON.parse(rewritten)).toMatchObject({ cut: { atMs: cut.atMs, revision: cut.revision }, defrags });
  });
});

/** A notification expires, and is repeated after some time. So the saved ones count as just sent. */
async function renewNotifications(etcd: PlainEtcd): Promise<void> {
  const key = '/etcd-warden/notified/main/db1';
  const saved = JSON.parse(await valueOf(etcd, key)) as { sentMs: number; untilMs: number }[];
  const renewed = saved.map((each) => ({ ...each, sentMs: Date.now(), untilMs: Date.now() + each.untilMs - each.sentMs }));
  await etcd.etcdctl('put', key, JSON.stringify(renewed));
}

test.runIf(canMount).concurrent('a timer resolves the problems in a record of 1.8.0, which identifies no receiver', async (context) => {
  const host = new SavedHost(context, 'release-1.8.0');
  const etcd = await host.startEtcd();
  const notified = await host.notify(etcd);
  await renewNotifications(etcd);
  await host.run('run', '--once');
  expect(notified()).toContain('resolved backup-failed');
  expect(await etcd.etcdctl('get', '/etcd-warden/notified/', '--prefix')).not.toContain('backup-failed');
});

test('the members that 1.6.0 has remembered are found for the same endpoints', async () => {
  const knownMembers = { stateDir: join(FIXTURES, 'release-1.6.0/members/state') };
  const access = { name: 'main', endpoints: ['http://127.0.0.1:2379'], discover: true, knownMembers } as unknown as ClusterAccess;
  const known = await readKnownMembers(knownMembersPath(access)!, undefined);
  expect(known?.members.map(({ endpoint }) => endpoint).toSorted()).toEqual([1, 2, 3].map((host) => `http://127.0.0.${host}:2379`));
});
