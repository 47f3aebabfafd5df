// @programs etcd etcd-3.6
/** Settings that etcd rejects, ignores or reads differently than its operator has meant them. */
import { mkdirSync, rmSync } from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { inspectDataDir } from '../../../src/data-dir/data-dir.ts';
import { runDoctor } from '../../../src/doctor/run-checks.ts';
import { minorsUnderTest, program } from '../../../tools/programs.ts';
import { freePorts, run, startProcess, until } from '../../support/processes.ts';
import { product } from '../../support/product.ts';
import { runInProcess } from '../../support/run-in-process.ts';
import { runWarden } from '../../support/run-warden.ts';
import { temporaryDirectory } from '../../support/watchdog.ts';

interface Host {
  readonly name: string;
  readonly dataDir: string;
  readonly endpoint: string;
  readonly peerUrl: string;
}

async function hostsIn(directory: string, ...names: readonly string[]): Promise<Host[]> {
  const ports = await freePorts(2 * names.length);
  const [endpoints, peerUrls] = [0, 1].map((half) => names.map((_, index) => `http://127.0.0.1:${ports[2 * index + half]}`));
  return names.map((name, index) => ({ name, dataDir: join(directory, name), endpoint: endpoints![index]!, peerUrl: peerUrls![index]! }));
}

function listenFlags({ endpoint, peerUrl }: Host): string[] {
  return [`--listen-client-urls=${endpoint}`, `--advertise-client-urls=${endpoint}`, `--listen-peer-urls=${peerUrl}`];
}

function clusterFlags({ name, peerUrl }: Host, members: readonly Host[]): string[] {
  const list = members.map((member) => `${member.name}=${member.peerUrl}`).join(',');
  return [`--name=${name}`, `--initial-advertise-peer-urls=${peerUrl}`, `--initial-cluster=${list}`];
}

const etcdctl = ({ endpoint }: Host, ...args: readonly string[]) => run(program('etcdctl', '3.6'), [`--endpoints=${endpoint}`, ...args]);

async function start(host: Host, flags: readonly string[], cwd?: string) {
  const dataFlags = cwd === undefined ? [`--data-dir=${host.dataDir}`] : [];
  const etcd = startProcess(program('etcd', '3.6'), [...dataFlags, ...listenFlags(host), ...flags], cwd === undefined ? {} : { cwd });
  onTestFinished(() => etcd.stop());
  const isHealthy = async (): Promise<boolean> => (await fetch(`${host.endpoint}/health`).catch(() => undefined))?.ok === true;
  await until(isHealthy, () => `etcd does not respond: ${etcd.output()}`);
  return etcd;
}

/** With a metrics sample in the state, the doctor does not wait for a second one. */
async function check(directory: string, { endpoint }: Host, by: 'operator' | 'schedule' = 'operator') {
  const { config, context } = product({ directory, cluster: { endpoints: [endpoint] } });
  const { checks, steps } = await runDoctor(
    config.clusters['main']!,
    { by, checks: ['members'], memory: { figures: {}, learned: {} } },
    context(),
  );
  return { ...checks[0]!, codes: checks[0]!.findings.map(({ code }) => code), steps };
}

test.each(minorsUnderTest())('what a failed first start of etcd %s leaves behind is no damaged WAL', async (minor) => {
  const [host] = (await hostsIn(temporaryDirectory('first-start'), 'n1')) as [Host];
  const flags = [`--data-dir=${host.dataDir}`, ...listenFlags(host), ...clusterFlags(host, [{ ...host, name: 'other' }])];
  await expect(run(program('etcd', minor), flags)).rejects.toThrow(/couldn't find local name/);
  const found = await inspectDataDir({ dataDir: host.dataDir, walDir: undefined }, new AbortController().signal);
  expect(found.data === 'none' ? 'data-missing' : found.damageCode).toBe('data-missing');
});

describe('the hosts in initial-cluster', () => {
  async function twoHosts() {
    const directory = temporaryDirectory('split');
    return { directory, hosts: (await hostsIn(directory, 'n1', 'n2')) as [Host, Host] };
  }

  test.each<[string, (host: Host) => string[]]>([
    ['with the default settings, and so with the same IDs', () => []],
    ['as clusters with different IDs', (host) => clusterFlags(host, [host])],
  ])('are a split if they first started alone, %s', async (_, firstFlags) => {
    const { directory, hosts } = await twoHosts();
    const [n1, n2] = hosts;
    await Promise.all(hosts.map(async (host) => (await start(host, firstFlags(host))).stop()));
    await start(n1, clusterFlags(n1, hosts));
    expect(await check(directory, n1)).toMatchObject({ notes: [expect.stringMatching(/names n2 .* no member, and does not respond/)] });

    await start(n2, clusterFlags(n2, hosts));
    const { findings, steps } = await check(directory, n1);
    expect(findings).toContainEqual(expect.objectContaining({ code: 'cluster-split', measured: expect.stringContaining('on n2') }));
    expect(steps?.[0]?.commands).toEqual([expect.stringContaining(`etcd-warden recover --from-data-dir ${n1.dataDir}`)]);
  });

  test('leave a split unchecked if one accepts connections, and does not say what it is', async () => {
    const { directory, hosts } = await twoHosts();
    const [n1, n2] = hosts;
    await (await start(n1, clusterFlags(n1, [n1]))).stop();
    await start(n1, clusterFlags(n1, hosts));
    const server = createServer((socket) => socket.end().resume()).listen(Number(new URL(n2.peerUrl).port), '127.0.0.1');
    onTestFinished(() => void server.close());
    expect(await check(directory, n1)).toMatchObject({ gaps: [expect.stringContaining('names n2')], unchecked: ['cluster-split'] });
  });

  test('are a split after --force-new-cluster on each', async () => {
    const { directory, hosts } = await twoHosts();
    const running = await Promise.all(hosts.map((host) => start(host, clusterFlags(host, hosts))));
    for (const etcd of running) await etcd.stop();
    // Without a raft snapshot, the next start would replay the old member, which tells it that it was removed.
    for (const host of hosts) {
      const forced = await start(host, [...clusterFlags(host, hosts), '--force-new-cluster', '--snapshot-count=1']);
      await until(() => forced.output().includes('saved snapshot'), forced.output);
      await forced.stop();
    }
    await Promise.all(hosts.map((host) => start(host, clusterFlags(host, hosts))));
    expect((await check(directory, hosts[0])).codes).toContain('cluster-split');
  });

  test('are no split if one was removed, even if its host runs another etcd since', async () => {
    const { directory, hosts } = await twoHosts();
    const [n1, n2] = hosts;
    const flags = (host: Host): string[] => [...clusterFlags(host, hosts), '--strict-reconfig-check=false'];
    const [, removed] = await Promise.all(hosts.map((host) => start(host, flags(host))));
    const [id] = /^\w+(?=, started, n2,)/m.exec(await etcdctl(n1, 'member', 'list'))!;
    await etcdctl(n1, 'member', 'remove', id);
    await removed!.stop();
    rmSync(n2.dataDir, { recursive: true });
    await start(n2, clusterFlags(n2, [n2]));
    // A snapshot commits the removal to the database.
    await etcdctl(n1, 'snapshot', 'save', join(directory, 'snapshot.db'));
    expect(await check(directory, n1)).toMatchObject({ codes: [], gaps: [], notes: [] });
  });

  test('are no split for a cluster of several members, whose record of removals a restore may have cleared', async () => {
    const directory = temporaryDirectory('split');
    const hosts = (await hostsIn(directory, 'n1', 'n2', 'n3')) as [Host, Host, Host];
    const [n1, n2, n3] = hosts;
    for (const etcd of await Promise.all([n1, n2].map((host) => start(host, clusterFlags(host, [n1, n2]))))) await etcd.stop();
    await Promise.all(hosts.map((host) => start(host, clusterFlags(host, host === n3 ? [n3] : hosts))));
    const { codes, gaps } = await check(directory, n1);
    expect(codes).not.toContain('cluster-split');
    expect(gaps).toEqual([]);
  });
});

test('an etcd with a relative data directory gets a warning, and after an empty start the way to its former directory', async () => {
  const directory = temporaryDirectory('relative');
  const [host] = (await hostsIn(directory, 'n1')) as [Host];
  const [unpacked, home] = ['unpacked', 'home'].map((name) => join(directory, name)) as [string, string];
  for (const path of [unpacked, home]) mkdirSync(path);
  const common = ['--endpoints', host.endpoint, '--state-dir', join(directory, 'state')];
  const backup = () => runInProcess(['backup', '--to', join(directory, 'store'), ...common]);
  const status = async () => (await runInProcess(['status', '--from', join(directory, 'store'), ...common, '--json'])).stdout;

  const first = await start(host, clusterFlags(host, [host]), unpacked);
  for (const key of 'abcdefgh') await etcdctl(host, 'put', key, 'old');
  expect((await check(directory, host)).codes).toEqual(['data-dir-relative']);
  expect((await check(directory, host, 'schedule')).codes).toEqual([]);
  expect((await backup()).code).toBe(0);
  await etcdctl(host, 'snapshot', 'save', join(directory, 'snapshot.db'));
  await first.stop();

  const second = await start(host, clusterFlags(host, [host]), home);
  const wayBack = `by accident: start etcd with the former one, --data-dir ${join(unpacked, 'n1.etcd')}`;
  expect(await status()).toContain(wayBack);
  await etcdctl(host, 'put', 'late', 'write');
  const once = await runWarden(['run', '--once', '--to', join(directory, 'store'), ...common]);
  expect(once.stdout.replaceAll(/\s+/g, ' ')).toContain('uses another data directory than before');
  expect(await status()).toContain(wayBack);

  // After a restore, only the emptied backup has writes that the cluster lacks. Its directory is no way back.
  await second.stop();
  const restoreFlags = [`--data-dir=${host.dataDir}`, '--initial-cluster-token=restored', ...clusterFlags(host, [host])];
  await run(program('etcdutl', '3.6'), ['snapshot', 'restore', join(directory, 'snapshot.db'), ...restoreFlags]);
  const restored = await start(host, clusterFlags(host, [host]));
  const afterRestore = await status();
  expect(afterRestore).toContain('writes-left-behind');
  expect(afterRestore).not.toContain(`--data-dir ${home}`);
  await restored.stop();

  // The directory gets other data, with a higher revision.
  rmSync(join(unpacked, 'n1.etcd'), { recursive: true });
  const other = await start(host, clusterFlags(host, [host]), unpacked);
  for (let index = 0; index < 16; index++) await etcdctl(host, 'put', 'other', 'value');
  await other.stop();
  await start(host, clusterFlags(host, [host]), home);
  expect(await status()).not.toContain('the former one');
});
