// @programs etcd-3.6 versitygw
/** etcd and etcd-warden share a small disk, which is a tmpfs in the member's own mount namespace. */
import {
  appendFileSync,
  existsSync,
  mkdirSync,
  readFileSync,
  rmSync,
  statfsSync,
  statSync,
  truncateSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test } from 'vitest';
import { program } from '../../../tools/programs.ts';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import { until } from '../../support/processes.ts';
import { product, type ProductOptions } from '../../support/product.ts';
import { runWarden, startDaemon, WARDEN } from '../../support/run-warden.ts';
import { startGateway } from '../../support/stores/s3-gateway.ts';
import { temporaryDirectory } from '../../support/watchdog.ts';
import { canMount } from '../store/run-child.ts';

const MIB = 2 ** 20;
const DISK_MIB = 600;
/** On this disk, 120 MiB stay free for the WAL, and the database has a little more than 4 MiB. */
const HEADROOM_MIB = 124;

let cluster: Cluster;
let volume: string;
/** Holds the store and the state directory, on etcd's disk. */
let own: string;
let enter: string;

function script(line: string): string {
  const path = join(temporaryDirectory('script'), 'run');
  writeFileSync(path, `#!/bin/sh\n${line}\n`, { mode: 0o755 });
  return path;
}

/** Returns a program that runs etcd-warden where the disk is mounted. */
const inNamespace = (wrapper = ''): string => script(`exec ${enter} ${wrapper} '${process.execPath}' '${WARDEN}' "$@"`);
const fromOutside = (path: string): string => `/proc/${cluster.members[0]!.pid}/root${path}`;

function readFreeMib(): number {
  const { bavail, bsize } = statfsSync(fromOutside(volume));
  return (bavail * bsize) / MIB;
}

function leaveFree(mib: number): void {
  const ballast = fromOutside(join(volume, 'other-files'));
  const surplus = (readFreeMib() - mib) * MIB;
  if (surplus >= 0) appendFileSync(ballast, Buffer.alloc(surplus));
  else truncateSync(ballast, statSync(ballast).size + surplus);
}

/** @param wrapper a command that starts etcd-warden in further namespaces */
function configure(more: Partial<ProductOptions> = {}, wrapper = '') {
  const options = { stateDir: join(own, 'state'), ...more.options };
  const clusterOptions = { retention: { keepLast: 24 }, ...more.clusterOptions };
  const { configPath, disk } = product({ directory: temporaryDirectory('config'), cluster, ...more, options, clusterOptions });
  writeFileSync(configPath, readFileSync(configPath, 'utf8').replace(disk, join(own, 'backups')));
  return (...args: string[]) => runWarden([...args, '--config', configPath], { program: inNamespace(wrapper) });
}

/** Returns a wrapper that hides etcd's process and this host's image directories, and mounts a file from the node, as in a pod. */
function asPod(hostsFile: string): string {
  const hosts = join(own, hostsFile);
  mkdirSync(fromOutside(join(hosts, '..')), { recursive: true });
  writeFileSync(fromOutside(hosts), '');
  return `unshare -mpf --kill-child --mount-proc sh -c 'mount -t tmpfs none /var/lib && mount --bind ${hosts} /etc/hosts && exec "$@"' sh`;
}

describe.runIf(canMount)("on etcd's disk", () => {
  beforeAll(async () => {
    volume = temporaryDirectory('volume');
    own = join(volume, 'warden');
    const mounted = `mount -t tmpfs -o size=${DISK_MIB}m,mode=700 none "$0" && exec "$@"`;
    const etcd = script(`exec unshare -rm sh -c '${mounted}' '${volume}' '${program('etcd', '3.6')}' "$@"`);
    cluster = await startCluster({ minor: '3.6', members: 1, programs: { etcd, etcdctl: program('etcdctl', '3.6') }, dataDir: volume });
    await cluster.fill({ keys: 400, valueBytes: 10_000, compressible: false });
    // etcd writes its database after it has responded, which would take space that a test has left free.
    const database = fromOutside(join(cluster.members[0]!.dataDir, 'member/snap/db'));
    await until(() => statSync(database).blocks * 512 > 400 * 10_000, 'etcd has not written its database');
    enter = `nsenter -t ${cluster.members[0]!.pid} -U -m --preserve-credentials --`;
  });
  afterAll(() => cluster?.stop());
  beforeEach(() => {
    rmSync(fromOutside(own), { recursive: true, force: true });
    mkdirSync(fromOutside(own));
  });

  test('rules that will not fit are reported in advance; then the store fails, and etcd keeps its room', async () => {
    const warden = configure();
    const metrics = join(temporaryDirectory('metrics'), 'warden.prom');
    leaveFree(HEADROOM_MIB + 7);
    const first = await warden('run', '--once', '--metrics-file', metrics);
    expect(first.code, first.stdout).toBe(0);
    expect(first.stdout).toMatch(/warning +store disk .* will run short of space: its rules \(keepLast 24\) keep about 24 backups/);
    expect(readFileSync(metrics, 'utf8')).toMatch(/^etcd_warden_finding\{.*code="store-filling".*\} 1$/m);
    expect((await warden('status', '--json')).stdout).toContain('"store-filling"');

    const refused = await warden('backup', '--prune');
    expect(refused).toMatchObject({ code: 1, stderr: expect.stringContaining("must stay free for etcd's WAL and a defragmentation") });
    expect(readFreeMib()).toBeGreaterThan(HEADROOM_MIB);
    leaveFree(HEADROOM_MIB);
    const { stdout } = await warden('doctor', '--json');
    for (const code of ['store-filling', 'store-refuses']) expect(stdout).toContain(`"${code}"`);

    expect((await configure({ options: { diskHeadroom: '1MiB' }, clusterOptions: { retention: { keepLast: 9 } } })('backup')).code).toBe(0);
    expect((await warden('status', '--json')).stdout).not.toContain('"store-filling"');
  });

  test('a first backup that turns out too large is not kept', async () => {
    leaveFree(HEADROOM_MIB + 2);
    expect(await configure()('backup')).toMatchObject({ code: 1, stderr: expect.stringContaining('must stay free') });
    expect(readFreeMib()).toBeGreaterThan(HEADROOM_MIB + 1);
  });

  test('a bucket goes on getting backups, although their spool is on the disk of the full store', async () => {
    const gateway = await startGateway();
    onTestFinished(() => gateway.stop());
    await gateway.createBucket('backups');
    const warden = configure({ s3: { gateway, bucket: 'backups' } });
    leaveFree(HEADROOM_MIB + 6);
    expect((await warden('backup', '--json')).json()).toMatchObject({
      outcome: 'partial',
      stores: [
        { store: 'disk', error: { code: 'disk-full' } },
        { store: 's3', outcome: 'stored' },
      ],
    });
    expect((await warden('copy', '--missing')).stdout).toContain('must stay free');
  });

  test('a drill does not start if it would take the headroom', async () => {
    const warden = configure({ clusterOptions: { drill: { sharedDisk: true, etcd: program('etcd', '3.6') } } });
    leaveFree(300);
    expect((await warden('backup')).code).toBe(0);
    expect((await warden('drill', '--json')).stdout).toMatch(/inconclusive[^]*must stay free for etcd's WAL/);
  });

  test('no command unpacks a file into the headroom, unless a flag allows it', async () => {
    const warden = configure();
    const snapshot = join(temporaryDirectory('packed'), 'snapshot.db');
    const packed = `${snapshot}.gz`;
    leaveFree(300);
    expect((await warden('backup')).code).toBe(0);
    expect((await warden('export', 'latest', snapshot)).code).toBe(0);
    writeFileSync(packed, gzipSync(readFileSync(snapshot), { level: 1 }));
    leaveFree(HEADROOM_MIB + 2);
    for (const args of [
      ['keys', packed],
      ['verify', packed],
      ['diff', packed, 'latest'],
      ['restore', packed, '--preview'],
    ]) {
      const { code, stdout, stderr } = await warden(...args);
      expect(`${stdout}${stderr}`.replaceAll(/\s+/g, ' '), args[0]).toContain("must stay free for etcd's WAL");
      expect(code, args[0]).not.toBe(0);
    }
    expect((await warden('keys', packed, '--disk-headroom', '0')).code).toBe(0);

    const restore = ['restore', packed, '--plan'];
    leaveFree(HEADROOM_MIB - 2);
    expect(await warden(...restore)).toMatchObject({ code: 1, stderr: expect.stringContaining('for the WAL of a running etcd') });
    expect((await warden(...restore, '--disk-headroom', '0')).code).toBe(0);
  });

  test('the spool of a killed pod is named while it may be in use, and removed once it is idle', async () => {
    const warden = configure();
    leaveFree(HEADROOM_MIB + 25);
    expect((await warden('backup')).code).toBe(0);
    const leftover = fromOutside(join(own, 'backups/.tmp/warden-1-1-00000000-000000000000'));
    writeFileSync(leftover, Buffer.alloc(20 * MIB));
    const blocked = await warden('backup', '--prune');
    expect(blocked.stderr).toContain('temporary files of other runs hold 20');
    expect(blocked.stderr).not.toContain('fewer backups');
    const idleSince = new Date(Date.now() - 20 * 60_000);
    utimesSync(leftover, idleSince, idleSince);
    expect((await warden('backup')).code).toBe(0);
    expect(existsSync(leftover)).toBe(false);
  });

  test("in a pod, one backup may cross the kubelet's 15 %, with a warning; then only the bucket gets backups", async () => {
    const gateway = await startGateway();
    onTestFinished(() => gateway.stop());
    await gateway.createBucket('backups');
    const warden = configure({ s3: { gateway, bucket: 'backups' } }, asPod('pods/1234/etc-hosts'));
    leaveFree(0.15 * DISK_MIB + 2);
    expect((await warden('doctor', '--json')).stdout).not.toContain('"store-refuses"');
    const crossing = { code: 'store-filling', message: expect.stringMatching(/this backup leaves .* may evict pods below 15 %/) };
    expect((await warden('backup', '--json')).json()).toMatchObject({ outcome: 'complete', warnings: expect.arrayContaining([crossing]) });

    expect((await warden('backup', '--json')).json()).toMatchObject({
      stores: [
        { store: 'disk', error: { code: 'disk-full', message: expect.stringContaining('may evict pods below 15 %') } },
        { store: 's3', outcome: 'stored' },
      ],
    });
    leaveFree(0.15 * DISK_MIB + 2);
    expect((await warden('copy', '--missing')).stdout).toContain('may evict pods below 15 %');
  });

  test('in a pod of k3s, backups go on down to 5 %', async () => {
    const warden = configure({}, asPod('k3s/agent/containerd/pods/1234/etc-hosts'));
    leaveFree(0.15 * DISK_MIB + 2);
    for (let taken = 0; taken < 2; taken += 1) expect((await warden('backup')).code).toBe(0);
    leaveFree(0.05 * DISK_MIB - 1);
    expect((await warden('backup')).stderr).toContain('may evict pods below 5 %');
  });

  test("neither an import nor the spool for a bucket crosses the kubelet's last threshold", async () => {
    const gateway = await startGateway();
    onTestFinished(() => gateway.stop());
    await gateway.createBucket('backups');
    const warden = configure({ s3: { gateway, bucket: 'backups' } }, asPod('pods/1234/etc-hosts'));
    const snapshot = join(temporaryDirectory('snapshot'), 'snapshot.db');
    await cluster.etcdctl(['snapshot', 'save', snapshot]);
    leaveFree(0.1 * DISK_MIB + 6);
    for (const args of [['backup'], ['import', snapshot]])
      expect(await warden(...args)).toMatchObject({ code: 1, stderr: expect.stringContaining('may evict pods below 10 %') });
    leaveFree(0.1 * DISK_MIB + 10);
    expect((await warden('backup', '--json')).json()).toMatchObject({ stores: [{ outcome: 'failed' }, { outcome: 'stored' }] });
  });

  test('the change log pauses before the headroom, and catches up when there is room', async () => {
    leaveFree(HEADROOM_MIB + 60);
    const main = { endpoints: cluster.endpoints, changes: { keep: '1d', every: '1s' }, retention: { keepDaily: 7 } };
    const config = { clusters: { main }, stores: { disk: { type: 'local', path: join(own, 'backups') } }, stateDir: join(own, 'state') };
    await using daemon = await startDaemon(config, { program: inNamespace() });
    const untilLogged = (pattern: RegExp): Promise<unknown> =>
      until(
        () => pattern.test(daemon.output()),
        () => daemon.output(),
      );
    await untilLogged(/"lineage":.*recording the change log|recording the change log.*"lineage":/);
    expect(daemon.output()).toContain('keeps only 1 of the 24 backups of a day');

    leaveFree(HEADROOM_MIB - 10);
    // A segment that is already open may still take a change.
    await until(
      async () => {
        await cluster.etcdctl(['put', 'trigger', 'value']);
        return daemon.output().includes('cannot record the change log');
      },
      () => daemon.output(),
    );
    await cluster.etcdctl(['put', 'while-full', 'value']);
    expect(daemon.output()).toContain("must stay free for etcd's WAL");

    leaveFree(HEADROOM_MIB + 60);
    const listChanges = () => runWarden(['changes', '--since', '1h', '--config', daemon.configFile], { program: inNamespace() });
    await until(
      async () => (await listChanges()).stdout.includes('while-full'),
      () => daemon.output(),
    );
  });
});
