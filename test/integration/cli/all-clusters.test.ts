// @programs etcd-3.7
/** Without --cluster, a command covers every cluster of the configuration. */
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { type AddressInfo, createServer as createTcpServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { generateIdentity } from 'age-encryption';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { program } from '../../../tools/programs.ts';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import { freePorts } from '../../support/network/ports.ts';
import { type CliResult, runInProcess } from '../../support/run-in-process.ts';
import { startWarden } from '../../support/run-warden.ts';
import { temporaryDirectory } from '../../support/watchdog.ts';

let first: Cluster;
let second: Cluster;
/** Nothing listens there. */
let nowhere: string[];

beforeAll(async () => {
  [first, second] = await Promise.all([startCluster({ minor: '3.7', members: 1 }), startCluster({ minor: '3.7', members: 1 })]);
  await Promise.all([first, second].map((cluster) => cluster.etcdctl(['put', '/key', 'value'])));
  nowhere = [`http://127.0.0.1:${(await freePorts(1))[0]}`];
});
afterAll(() => Promise.all([first.stop(), second.stop()]));

type Settings = Readonly<Record<string, unknown>>;

interface Entry extends Settings {
  readonly cluster: string;
  readonly exitCode: number;
}

/** The clusters share the store `disk`, unless `more` has other stores. */
function site(clusters: Readonly<Record<string, Settings>>, more: Settings = {}) {
  const directory = temporaryDirectory('all-clusters');
  const [file, disk] = [join(directory, 'config.yaml'), join(directory, 'disk')];
  const configure = (changed: typeof clusters, changedMore = more): void => {
    const complete = Object.entries(changed).map(([name, own]) => [name, { retention: { keepLast: 5 }, ...own }]);
    const stores = { disk: { type: 'local', path: disk } };
    const config = { clusters: Object.fromEntries(complete) as Settings, stores, stateDir: join(directory, 'state'), ...changedMore };
    writeFileSync(file, JSON.stringify(config), { mode: 0o600 });
  };
  configure(clusters);
  const warden = (...args: string[]): Promise<CliResult> => runInProcess([...args, '--config', file]);
  const entries = async (...args: string[]): Promise<Entry[]> =>
    (JSON.parse((await warden(...args, '--json')).stdout) as { clusters: Entry[] }).clusters;
  const backupCounts = async (): Promise<number[]> => (await entries('list')).map(({ backups }) => (backups as unknown[]).length);
  return { directory, file, disk, configure, warden, entries, backupCounts };
}

const both = (own: Settings = {}) => ({ a: { endpoints: first.endpoints, ...own }, b: { endpoints: second.endpoints, ...own } });
const exitCodesOf = (entries: readonly Entry[]) => Object.fromEntries(entries.map(({ cluster, exitCode }) => [cluster, exitCode]));
/** The name and the state in each line of the overview. */
const overviewOf = ({ stdout }: CliResult): string[] =>
  stdout
    .split('\n\n')[0]!
    .split('\n')
    .slice(1)
    .map((line) => line.split(/ +/, 2).join(' '));

describe('healthy clusters', () => {
  let healthy: ReturnType<typeof site>;
  beforeAll(async () => {
    healthy = site(both());
    mkdirSync(healthy.disk, { mode: 0o700 });
    await healthy.warden('backup');
  });

  test.each([['backup'], ['verify'], ['verify', '--all'], ['prune'], ['copy', '--missing']])(
    '%s prints the output of each, and nothing on standard error',
    async (...args) => {
      expect(await healthy.warden(...args)).toMatchObject({
        code: 0,
        stdout: expect.stringMatching(/^== cluster a\n.+\n[^]*== cluster b\n.+/),
        stderr: '',
      });
    },
  );

  test('drill restores the backup of each', async () => {
    const entries = await healthy.entries('drill', '--etcd', program('etcd', '3.7'), '--shared-disk');
    expect(entries).toMatchObject(['a', 'b'].map((cluster) => ({ cluster, exitCode: 0, results: [{ outcome: 'ok' }] })));
  });

  test.each(['status', 'list'])('%s prints one line for each, and no details', async (command) => {
    const result = await healthy.warden(command, '--quiet');
    expect(result).toMatchObject({ code: 0, stderr: '' });
    expect(result.stdout).toMatch(/^CLUSTER +STATE +SUMMARY\na +ok +.*newest.*\nb +ok +.*newest.*$/);
  });

  test.each(['list', 'prune --dry-run', 'copy --missing'])('an entry of %s --json is the document of --cluster', async (command) => {
    const args = command.split(' ');
    const entries = await healthy.entries(...args);
    for (const [index, cluster] of ['a', 'b'].entries()) {
      const alone = JSON.parse((await healthy.warden(...args, '--json', '--cluster', cluster)).stdout) as Settings;
      expect(entries[index]).toEqual({ ...alone, cluster, exitCode: 0 });
    }
  });

  test('a cluster is selected by the environment too', async () => {
    const { stdout } = await runInProcess(['list', '--config', healthy.file], { env: { ETCD_WARDEN_CLUSTER: 'b' } });
    expect(stdout).toMatch(/^ID +AGE/);
  });

  test.each([
    ['backup', '--accept-cluster', '--yes'],
    ['backup', '--accept-less-protection'],
    ['backup', '--accept-no-quorum'],
    ['backup', '--endpoints', '127.0.0.1:1'],
    ['copy', '--accept-less-protection', '--missing'],
    ['drill', '--accept-unsigned'],
  ])('%s %s needs its cluster, and nothing is started', async (...args) => {
    const before = await healthy.backupCounts();
    const { code, stdout, stderr } = await healthy.warden(...args);
    expect({ code, stdout }).toEqual({ code: 2, stdout: '' });
    expect(stderr).toMatch(new RegExp(`${args[1]}[^]*--cluster`));
    expect(await healthy.backupCounts()).toEqual(before);
  });

  test('--metrics-file needs its cluster, and its file shows the failure', async () => {
    const path = join(healthy.directory, 'warden.prom');
    expect(await healthy.warden('backup', '--metrics-file', path)).toMatchObject({ code: 2, stderr: expect.stringContaining('--cluster') });
    expect(readFileSync(path, 'utf8')).toMatch(/^etcd_warden_run_exit_code\{.*\} 2$/m);
  });
});

test('status and list put the worst cluster first, and give details and commands only for it', async () => {
  const { warden, file } = site(both());
  await warden('backup', '--cluster', 'a');
  for (const [command, code] of [
    ['status', 1],
    ['list', 0],
  ] as const) {
    const result = await warden(command);
    expect([result.code, overviewOf(result)]).toEqual([code, ['b bad', 'a ok']]);
    expect(result.stdout.match(/^== .*/gm)).toEqual(['== cluster b']);
    // The backups of another configured cluster are not those of this one.
    expect(result.stdout).not.toContain('If it is the same cluster');
  }
  expect((await warden('status')).stdout).toContain(`etcd-warden backup --config ${file} --cluster b`);
});

test('a cluster that hangs costs the others neither their report nor their backup', async () => {
  const timeouts = { dialTimeout: '1s', requestTimeout: '1s' };
  const { warden, backupCounts, directory } = site({ b: { endpoints: second.endpoints, ...timeouts }, a: { endpoints: first.endpoints } });
  const message = join(directory, 'message');
  second.members[0]!.pause();
  try {
    const backup = await warden('backup', '--termination-message', message);
    expect(backup.code).toBe(1);
    expect(backup.stderr).toMatch(/^cluster b: error: [^]*\nerror: 1 of 2 clusters did not succeed: b \(exit code 1\)$/m);
    expect(readFileSync(message, 'utf8')).toMatch(/^cluster b: .+$/);
    expect(await backupCounts()).toEqual([0, 1]);

    const [status, doctor] = await Promise.all([warden('status'), warden('doctor')]);
    expect([status.code, overviewOf(status)]).toEqual([1, ['b bad', 'a ok']]);
    expect([doctor.code, overviewOf(doctor)]).toEqual([15, ['b bad', expect.stringMatching(/^a (?!bad)/)]]);
    expect(doctor.stdout).not.toMatch(/^ok /m);
  } finally {
    second.members[0]!.resume();
  }
});

test('a refused backup notifies, the others still run, and the worst sets the exit code', async () => {
  const received: string[] = [];
  await using receiver = createServer((request, response) => {
    void text(request).then((body) => response.end(void received.push(body)));
  });
  await new Promise<void>((resolve) => receiver.listen(0, '127.0.0.1', resolve));
  const notify = { webhookUrl: `http://127.0.0.1:${(receiver.address() as AddressInfo).port}/` };
  const { warden, entries, configure } = site(both(), { notify });
  await warden('backup');
  expect(received).toEqual([]);

  configure({ a: { endpoints: second.endpoints }, b: { endpoints: second.endpoints } });
  expect(await entries('backup')).toMatchObject([
    { cluster: 'a', exitCode: 14, error: { code: expect.any(String), hint: expect.any(String) } },
    { cluster: 'b', exitCode: 0, outcome: 'complete' },
  ]);
  expect(received).toEqual([expect.stringMatching(/^(?=.*"cluster":"a")(?=.*backup-failed)/)]);
  expect(await warden('backup')).toMatchObject({ code: 14, stderr: expect.stringMatching(/`etcd-warden [^`]*--cluster a\b/) });
});

test('damage is worse than a cluster without backups', async () => {
  const { warden, entries, disk } = site(both());
  await warden('backup', '--cluster', 'b');
  const data = readdirSync(disk, { recursive: true, encoding: 'utf8' }).find((name) => name.includes('.db'))!;
  writeFileSync(join(disk, data), readFileSync(join(disk, data)).fill(7, 50, 90));
  expect(exitCodesOf(await entries('verify'))).toEqual({ a: 10, b: 13 });
  expect(await warden('verify')).toMatchObject({ code: 13, stderr: expect.stringContaining('b (exit code 13); a (exit code 10)') });
});

test('prune follows the rules of each cluster in a shared store, and --dry-run removes nothing', async () => {
  const { warden, backupCounts } = site({ ...both(), b: { endpoints: second.endpoints, retention: { keepLast: 1 } } });
  for (const value of ['1', '2']) {
    await second.etcdctl(['put', '/key', value]);
    await warden('backup');
  }
  expect((await warden('prune', '--dry-run')).stdout).toMatch(/0 of 2 would be removed[^]*1 of 2 would be removed/);
  expect(await backupCounts()).toEqual([2, 2]);
  await warden('prune');
  expect(await backupCounts()).toEqual([2, 1]);
});

test('copy --missing fills a new store, and like --store skips the clusters that do not use it', async () => {
  const { warden, entries, configure, directory, disk } = site(both());
  await warden('backup');
  const stores = { disk: { type: 'local', path: disk }, spare: { type: 'local', path: join(directory, 'spare') } };
  configure({ ...both(), b: { endpoints: second.endpoints, backup: { stores: ['disk'] } } }, { stores });
  expect(await entries('copy', '--missing', '--to', 'spare')).toMatchObject([
    { results: [{ to: 'spare' }] },
    { exitCode: 0, notRun: 'it does not use store spare' },
  ]);
  expect(await entries('verify', '--store', 'spare')).toMatchObject([
    { exitCode: 0, results: [{ outcome: 'ok' }] },
    { exitCode: 0, notRun: 'it does not use store spare' },
  ]);
  expect(await warden('verify', '--store', 'typo')).toMatchObject({ code: 2, stderr: expect.stringContaining('typo') });
});

test('only --cluster puts the backups of a cluster into the store of another, or removes them there', async () => {
  const { warden, entries, configure, directory, disk } = site(both());
  const [vault, archive] = [join(directory, 'vault'), join(directory, 'archive')];
  const stores = { disk: { type: 'local', path: disk }, vault: { type: 'local', path: vault } };
  configure({ ...both(), b: { endpoints: second.endpoints, backup: { stores: ['vault'] } } }, { stores });
  const withoutB = [{ exitCode: 0, cluster: 'a' }, { notRun: 'it does not use store disk' }];
  expect(await entries('backup', '--to', disk)).toMatchObject(withoutB);
  expect(await entries('prune', '--from', 'disk')).toMatchObject(withoutB);
  expect(['a', 'b'].map((cluster) => existsSync(join(disk, cluster)))).toEqual([true, false]);
  expect(await entries('backup', '--to', 'vault')).toMatchObject([{ outcome: 'complete' }, { outcome: 'complete' }]);

  for (const args of [
    ['backup', '--to'],
    ['copy', '--missing', '--to'],
    ['prune', '--from'],
  ])
    expect(await warden(...args, archive)).toMatchObject({ code: 2, stderr: expect.stringContaining('choose one with --cluster') });
  expect(existsSync(archive)).toBe(false);
  expect(await warden('copy', '--missing', '--to', archive, '--cluster', 'b')).toMatchObject({ code: 0 });
  expect(existsSync(join(archive, 'b'))).toBe(true);
});

test('a cluster that uses only one of two given stores is not skipped as a success', async () => {
  const { warden, configure, directory, disk } = site(both());
  const stores = { disk: { type: 'local', path: disk }, vault: { type: 'local', path: join(directory, 'vault') } };
  configure({ ...both(), b: { endpoints: second.endpoints, backup: { stores: ['vault'] } } }, { stores });
  const refusal = { code: 2, stderr: expect.stringContaining('cluster b uses store vault, but not store disk') };
  expect(await warden('backup', '--to', 'disk', '--to', 'vault')).toMatchObject(refusal);
  expect(await warden('prune', '--from', 'disk', '--from', 'vault')).toMatchObject(refusal);
  expect(existsSync(disk)).toBe(false);
});

test('the identity of one cluster does not encrypt the backups of the others', async () => {
  const { warden, directory, disk } = site(both());
  const identity = join(directory, 'identity');
  writeFileSync(identity, await generateIdentity(), { mode: 0o600 });
  const refusal = expect.stringContaining('--identity-file applies to one cluster');
  expect(await warden('backup', '--identity-file', identity)).toMatchObject({ code: 2, stderr: refusal });
  expect(existsSync(disk)).toBe(false);
});

test('a cluster whose backups are off is skipped, and is no fault', async () => {
  const { warden, backupCounts } = site({ ...both(), b: { endpoints: second.endpoints, backup: { enabled: false } } });
  expect(await warden('backup')).toMatchObject({ code: 0, stdout: expect.stringContaining('skipped, because backup.enabled is false') });
  expect(await backupCounts()).toEqual([1, 0]);
  for (const command of ['status', 'list']) expect(overviewOf(await warden(command))).toEqual(['a ok', 'b ok']);
});

test('a missing secret costs only its cluster, and a mistake in the file starts nothing', async () => {
  const locked = { endpoints: second.endpoints, user: 'backup', passwordFile: '/missing/password' };
  const { warden, entries, configure, disk } = site({ b: { ...locked, retention: { keepLats: 1 } }, a: both().a });
  expect(await warden('backup')).toMatchObject({ code: 2, stdout: '' });
  expect(existsSync(disk)).toBe(false);

  configure({ b: locked, a: both().a });
  expect(await entries('backup')).toMatchObject([
    { cluster: 'b', exitCode: 2, error: { code: 'config-invalid', problems: [{ path: 'clusters.b.passwordFile' }] } },
    { cluster: 'a', exitCode: 0 },
  ]);
  expect(overviewOf(await warden('status'))).toEqual(['b bad', 'a ok']);
  expect(await warden('status', '--cluster', 'a')).toMatchObject({ code: 0, stderr: '' });
  expect(await warden('status', '--cluster', 'b')).toMatchObject({ code: 2 });
  expect(await warden('config', 'check')).toMatchObject({ code: 2 });
});

test('a store that fails costs only the clusters that use it', async () => {
  const { warden, entries, configure, directory, disk } = site(both());
  writeFileSync(join(directory, 'file'), '');
  const stores = { disk: { type: 'local', path: disk }, broken: { type: 'local', path: join(directory, 'file/store') } };
  const on = (cluster: Cluster, ...names: string[]) => ({ endpoints: cluster.endpoints, backup: { stores: names } });
  configure({ none: on(first, 'broken'), some: on(second, 'disk', 'broken'), all: on(first, 'disk') }, { stores });
  expect(exitCodesOf(await entries('backup'))).toEqual({ none: 1, some: 3, all: 0 });
  expect(overviewOf(await warden('list'))).toEqual(['none bad', 'some warn', 'all ok']);
});

test('a warning about a cluster appears only where that cluster is used', async () => {
  const { warden, entries } = site({ ...both(), b: { endpoints: second.endpoints, retention: {} } });
  const warning = 'clusters.b.retention: no retention rule';
  expect((await warden('list', '--cluster', 'a')).stderr).toBe('');
  for (const args of [['list', '--cluster', 'b'], ['list'], ['config', 'check']]) {
    const { stdout, stderr } = await warden(...args);
    expect(`${stdout}${stderr}`.split(warning)).toHaveLength(2);
  }
  const warnings = (await entries('prune')).map((entry) => entry['warnings']);
  expect(warnings).toEqual([undefined, [expect.stringContaining(warning)]]);
});

/** Accepts connections, and never responds. */
async function startSilentServers(count: number, onConnection: (index: number) => void) {
  const sockets = new Set<Socket>();
  const servers = Array.from({ length: count }, (_, index) =>
    createTcpServer((socket) => {
      sockets.add(socket.on('error', () => undefined));
      onConnection(index);
    }),
  );
  await Promise.all(servers.map((server) => new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))));
  return {
    endpoints: servers.map((server) => `http://127.0.0.1:${(server.address() as AddressInfo).port}`),
    [Symbol.dispose]() {
      for (const socket of sockets) socket.destroy();
      for (const server of servers) server.close();
    },
  };
}

test('25 of 100 silent clusters are queried while none has timed out, and a signal ends them all', async () => {
  const queried = new Set<number>();
  const isFull = Promise.withResolvers<void>();
  using silent = await startSilentServers(100, (index) => {
    if (queried.add(index).size === 25) isFull.resolve();
  });
  // No cluster can time out within this test.
  const patient = silent.endpoints.map((endpoint, index) => [
    `c${index}`,
    { endpoints: [endpoint], dialTimeout: '10m', requestTimeout: '10m' },
  ]);
  const { file } = site(Object.fromEntries(patient) as Record<string, Settings>);
  const running = startWarden(['status', '--json', '--config', file]);
  await Promise.race([isFull.promise, running.done]);
  running.child.kill('SIGINT');
  const { code, stdout } = await running.done;
  const { clusters } = JSON.parse(stdout) as { clusters: Entry[] };
  expect([code, queried.size]).toEqual([130, 25]);
  expect(clusters.map(({ exitCode }) => exitCode)).toEqual(Array.from({ length: 100 }, () => 130));
});

test('a bucket that hangs costs only the clusters that share it', async () => {
  using silent = await startSilentServers(1, () => undefined);
  const { warden, entries, configure, disk } = site(both());
  const access = { endpoint: silent.endpoints[0], region: 'us-east-1', accessKeyId: 'dummy', secretAccessKey: 'dummydummy' };
  const stores = {
    disk: { type: 'local', path: disk },
    stuck: { type: 's3', bucket: 'stuck', ...access, requestTimeout: '200ms', retries: 0 },
  };
  const on = (cluster: Cluster, store: string) => ({ endpoints: cluster.endpoints, backup: { stores: [store] } });
  configure({ x: on(first, 'stuck'), y: on(second, 'stuck'), z: on(first, 'disk') }, { stores });
  expect(exitCodesOf(await entries('backup'))).toEqual({ x: 1, y: 1, z: 0 });
  expect(overviewOf(await warden('list'))).toEqual(['x bad', 'y bad', 'z ok']);
});

test('more unreachable clusters than the bound all get their line', async () => {
  const lost = Array.from({ length: 30 }, (_, index) => [`c${index}`, { endpoints: nowhere, dialTimeout: '1s' }] as const);
  const result = await site({ a: both().a, ...Object.fromEntries(lost) }).warden('status', '--cluster-only');
  expect([result.code, overviewOf(result)]).toEqual([1, [...lost.map(([name]) => `${name} bad`), 'a ok']]);
});

test('a signal during one backup starts no other, and keeps the earlier ones', async () => {
  const isReached = Promise.withResolvers<void>();
  using silent = await startSilentServers(1, () => isReached.resolve());
  const { a, b } = both();
  const { file, backupCounts } = site({ a, stuck: { endpoints: silent.endpoints, dialTimeout: '10m', requestTimeout: '10m' }, b });
  const running = startWarden(['backup', '--config', file]);
  await Promise.race([isReached.promise, running.done]);
  running.child.kill('SIGINT');
  const { code, stdout, stderr } = await running.done;
  expect([code, stdout.match(/^== .*/gm)]).toEqual([130, ['== cluster a', '== cluster stuck']]);
  expect(stderr).toContain('2 of 3 clusters did not succeed: stuck, b (interrupted)');
  expect(await backupCounts()).toEqual([1, 0, 0]);
});
