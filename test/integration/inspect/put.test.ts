// @programs etcd etcd-3.6
/** Puts keys from a backup back into real clusters, with concurrent writers and failures. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { runCli } from '../../support/run-cli.ts';
import { probeCluster } from '../../../src/etcd/cluster/probe.ts';
import { KeysClient, keyText } from '../../../src/etcd/kv/keys-client.ts';
import { clusterProblem } from '../../../src/inspect/put/gate.ts';
import { executePut, type ExecuteResult } from '../../../src/inspect/put/execute.ts';
import { planPut, type PutPlan } from '../../../src/inspect/put/plan.ts';
import type { KeyDirectory } from '../../../src/inspect/types.ts';
import { minorsUnderTest } from '../../../tools/programs.ts';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import { memoryDirectory } from '../../support/etcd/memory-keys.ts';
import { until } from '../../support/processes.ts';
import { product } from '../../support/product.ts';
import { recordedOutput } from '../../support/recorded-output.ts';
import { startWarden } from '../../support/run-warden.ts';
import { startTcpProxy } from '../../support/network/tcp-proxy.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const signal = new AbortController().signal;

function backupOf(prefix: string, keys: number, value = 'from the backup', lease = 0n): KeyDirectory {
  return memoryDirectory(
    Array.from({ length: keys }, (_, at) => ({
      key: `${prefix}${String(at).padStart(5, '0')}`,
      main: at + 2,
      value: `${value} ${at}`,
      lease,
    })),
  );
}

function plan(client: KeysClient, directory: KeyDirectory, withLease = false): Promise<PutPlan> {
  return planPut({ directory, live: client, range: {}, at: 1000n, withLease, withoutLease: true, preview: () => '', signal });
}

async function put(client: KeysClient, directory: KeyDirectory): Promise<ExecuteResult> {
  const { changes } = await plan(client, directory);
  return executePut({ changes, directory, live: client, signal });
}

function counts({ puts }: ExecuteResult): Record<string, number> {
  const counted: Record<string, number> = {};
  for (const { outcome } of puts) counted[outcome] = (counted[outcome] ?? 0) + 1;
  return counted;
}

async function get(cluster: Cluster, key: string): Promise<string> {
  return (await cluster.etcdctl(['get', key, '--print-value-only'])).trimEnd();
}

describe.each(minorsUnderTest())('keys put back into etcd %s', (minor) => {
  let cluster: Cluster;
  let client: KeysClient;
  beforeAll(async () => {
    cluster = await startCluster({ minor });
    client = new KeysClient(cluster.access());
  });
  afterAll(async () => {
    client?.close();
    await cluster?.stop();
  });

  test('250 keys are put in three transactions, and a second plan is empty', async () => {
    const directory = backupOf('/many/', 250);
    const before = (await cluster.members[0]!.status()).revision;
    expect(counts(await put(client, directory))).toEqual({ put: 250 });
    expect((await cluster.members[0]!.status()).revision - before).toBe(3n);
    expect(await get(cluster, '/many/00249')).toBe('from the backup 249');
    expect(await plan(client, directory)).toMatchObject({ changes: [], same: 250 });
  });

  test('a write between the plan and the put is kept, and the other keys are put', async () => {
    const directory = backupOf('/raced/', 5);
    await cluster.etcdctl(['put', '/raced/00001', 'shown']);
    await cluster.etcdctl(['put', '/raced/00002', 'shown']);
    const { changes } = await plan(client, directory);
    await cluster.etcdctl(['put', '/raced/00000', 'created meanwhile']);
    await cluster.etcdctl(['put', '/raced/00001', 'changed meanwhile']);
    await cluster.etcdctl(['del', '/raced/00002']);
    const executed = await executePut({ changes, directory, live: client, signal });
    expect(executed.puts.map(({ outcome }) => outcome)).toEqual(['conflict', 'conflict', 'conflict', 'put', 'put']);
    expect(executed.puts[2]?.reason).toContain('deleted');
    expect(await get(cluster, '/raced/00000')).toBe('created meanwhile');
    expect(await get(cluster, '/raced/00001')).toBe('changed meanwhile');
    expect(await get(cluster, '/raced/00002')).toBe('');
    expect(await get(cluster, '/raced/00003')).toBe('from the backup 3');
  });

  test('a 1.4 MiB value is put in its own transaction, and binary keys are preserved', async () => {
    const value = Buffer.alloc(1.4 * 1024 * 1024, 'x').toString();
    const directory = memoryDirectory([
      { key: '/large/1', main: 2, value: 'small' },
      { key: '/large/2', main: 3, value },
      { key: '/large/\xff\x00', main: 4, value: '' },
    ]);
    expect(counts(await put(client, directory))).toEqual({ put: 3 });
    const read = await client.read([Buffer.from('/large/2'), Buffer.from('/large/\xff\x00', 'latin1'), Buffer.from('/none')], signal);
    expect(read.size).toBe(2);
    expect(read.get('/large/2')?.value.toString() === value).toBe(true);
    expect(read.get('/large/\xff\x00')?.value.length).toBe(0);
    expect(await plan(client, directory)).toMatchObject({ changes: [], same: 3 });
  });

  test('a value that is too large for this etcd is reported, and the other keys are put', async () => {
    const directory = memoryDirectory([
      { key: '/limit/1', main: 2, value: 'small' },
      // The first value is rejected by etcd itself, the second by its gRPC server.
      { key: '/limit/2', main: 3, value: 'x'.repeat(1.7 * 1024 * 1024) },
      { key: '/limit/3', main: 4, value: 'x'.repeat(3 * 1024 * 1024) },
      { key: '/limit/4', main: 5, value: 'small' },
    ]);
    const executed = await put(client, directory);
    expect(executed.stopped).toBeUndefined();
    expect(executed.puts.map(({ outcome }) => outcome)).toEqual(['put', 'failed', 'failed', 'put']);
    for (const { reason } of executed.puts.slice(1, 3)) expect(reason).toMatch(/^exceeds etcd's request size limit/);
  });

  test('a key whose lease is given up is put without it, unless the lease is requested and has not expired', async () => {
    const granted = /lease ([0-9a-f]+) granted/.exec(await cluster.etcdctl(['lease', 'grant', '600']))![1]!;
    const lease = BigInt(`0x${granted}`);
    expect(await client.isLeaseAlive(lease, signal)).toBe(true);
    expect(await client.isLeaseAlive(lease + 1n, signal)).toBe(false);
    const directory = memoryDirectory([
      { key: '/lease/gone', main: 2, value: 'a', lease: lease + 1n },
      { key: '/lease/live', main: 3, value: 'b', lease },
    ]);
    expect(counts(await put(client, directory))).toEqual({ put: 2 });
    expect((await client.read([Buffer.from('/lease/live')], signal)).get('/lease/live')?.lease).toBe(0n);
    const withLease = await plan(client, directory, true);
    expect(withLease.changes.map(({ entry, lease: used }) => [String(entry.key), used])).toEqual([['/lease/live', lease]]);
    expect(counts(await executePut({ changes: withLease.changes, directory, live: client, signal }))).toEqual({ put: 1 });
    expect((await client.read([Buffer.from('/lease/live')], signal)).get('/lease/live')?.lease).toBe(lease);

    // A live key keeps its current lease, although it has none in the backup.
    const other = memoryDirectory([{ key: '/lease/live', main: 2, value: 'other' }]);
    expect(counts(await put(client, other))).toEqual({ put: 1 });
    const kept = (await client.read([Buffer.from('/lease/live')], signal)).get('/lease/live');
    expect([String(kept?.value), kept?.lease]).toEqual(['other', lease]);
  });

  test('the write permission probe writes nothing', async () => {
    const { revision } = await cluster.members[0]!.status();
    await client.probe([Buffer.from('/many/00001'), Buffer.from('/none')], signal);
    await client.probe([], signal);
    expect((await cluster.members[0]!.status()).revision).toBe(revision);
  });
});

describe('a cluster that is full', () => {
  test('is detected by its alarm before any comparison, and a database that fills up midway stops the put and reports what was written', async () => {
    await using cluster = await startCluster({ minor: '3.6', quotaBackendBytes: 4 * 1024 * 1024 });
    const client = new KeysClient(cluster.access());
    try {
      const directory = memoryDirectory(
        Array.from({ length: 200 }, (_, at) => ({ key: `/full/${1000 + at}`, main: at + 2, value: String(at).padEnd(200_000, 'x') })),
      );
      const executed = await put(client, directory);
      expect(executed.stopped).toMatchObject({ code: 'no-space' });
      const { put: done = 0, failed = 0, 'not-tried': left = 0 } = counts(executed);
      expect(done).toBeGreaterThan(0);
      expect([done + failed + left, left > 0]).toEqual([200, true]);
      const view = await probeCluster(cluster.access());
      expect(clusterProblem(view, undefined, { acceptCluster: false, kubernetes: false })).toMatchObject({
        code: 'refused',
        message: expect.stringContaining('NOSPACE') as string,
      });
      // Writes are rejected but reads still work, so check that exactly the keys reported as put exist.
      const there = await client.read(
        executed.puts.map(({ change }) => change.entry.key),
        signal,
      );
      for (const { change, outcome } of executed.puts) expect(there.has(keyText(change.entry.key))).toBe(outcome === 'put');
      await expect(client.probe([Buffer.from('/full/1000')], signal)).rejects.toMatchObject({ code: 'no-space' });
    } finally {
      client.close();
    }
  });
});

test('keys are read under NOSPACE from releases that reject even read-only transactions', async () => {
  await using cluster = await startCluster({ minor: '3.4', proxies: true });
  await cluster.etcdctl(['put', '/a', 'one']);
  cluster
    .proxyOf(cluster.members[0]!)
    .intercept('etcdserverpb.KV/Txn', { instead: { code: 8, message: 'etcdserver: mvcc: database space exceeded' } });
  const client = new KeysClient(cluster.access());
  try {
    const read = await client.read([Buffer.from('/a'), Buffer.from('/none')], signal);
    expect([...read].map(([key, { value }]) => [key, String(value)])).toEqual([['/a', 'one']]);
  } finally {
    client.close();
  }
});

describe('missing responses', () => {
  let cluster: Cluster;
  beforeAll(async () => {
    cluster = await startCluster({ minor: '3.6' });
  });
  afterAll(() => cluster?.stop());

  test('after a lost response, the keys are re-read, so nothing is put twice and nothing newer is overwritten', async () => {
    await using proxy = await startTcpProxy(cluster.members[0]!.endpoint);
    const client = new KeysClient(cluster.access({ endpoints: [proxy.endpoint], discover: false, requestTimeoutMs: 3_000 }));
    try {
      const directory = backupOf('/lost/', 3);
      const { changes } = await plan(client, directory);
      const before = (await cluster.members[0]!.status()).revision;
      const outcomes: string[] = [];
      const executed = await executePut({
        changes,
        directory,
        signal,
        live: {
          read: (keys, own) => client.read(keys, own),
          put: async (puts, own) => {
            // The transaction arrives, and the connection breaks before the first byte of the response.
            if (outcomes.length === 0) void proxy.cutAfter(0);
            const result = await client.put(puts, own);
            outcomes.push(result.outcome);
            return result;
          },
        },
      });
      expect(outcomes).toEqual(['unclear']);
      expect(counts(executed)).toEqual({ put: 3 });
      expect((await cluster.members[0]!.status()).revision - before).toBe(1n);
    } finally {
      client.close();
    }
  });

  test('nothing is sent to an unreachable endpoint: the single transaction goes to a member that responds', async () => {
    const client = new KeysClient(
      cluster.access({ endpoints: ['http://127.0.0.1:1', cluster.members[0]!.endpoint], discover: false, requestTimeoutMs: 2_000 }),
    );
    try {
      const before = (await cluster.members[0]!.status()).revision;
      const first = await client.put([{ key: Buffer.from('/dead'), value: Buffer.from('v'), modRevision: 0n, lease: 0n }], signal);
      expect(first).toEqual({ outcome: 'put' });
      expect((await cluster.members[0]!.status()).revision - before).toBe(1n);
      expect(counts(await put(client, backupOf('/dead/', 2)))).toEqual({ put: 2 });
    } finally {
      client.close();
    }
  });
});

describe('users without write permission', () => {
  let cluster: Cluster;
  beforeAll(async () => {
    cluster = await startCluster({ minor: '3.6', auth: true });
    await cluster.etcdctl(['user', 'add', 'reader:secret']);
    await cluster.etcdctl(['role', 'add', 'half']);
    await cluster.etcdctl(['role', 'grant-permission', 'half', 'read', '/k/', '--prefix']);
    await cluster.etcdctl(['role', 'grant-permission', 'half', 'readwrite', '/k/00000']);
    await cluster.etcdctl(['user', 'grant-role', 'reader', 'half']);
  });
  afterAll(() => cluster?.stop());

  test('get an error before the first key is written', async () => {
    const client = new KeysClient(cluster.access({ user: 'reader', password: () => 'secret' }));
    try {
      const { changes } = await plan(client, backupOf('/k/', 2));
      expect(changes).toHaveLength(2);
      const keys = changes.map(({ entry }) => entry.key);
      await expect(client.probe(keys, signal)).rejects.toMatchObject({
        code: 'permission-denied',
        message: 'user reader may not write all of these keys',
        hint: expect.stringContaining('grant-permission') as string,
      });
      await client.probe(keys.slice(0, 1), signal);
      await expect(client.read([Buffer.from('/other')], signal)).rejects.toMatchObject({
        code: 'permission-denied',
        message: 'user reader may not read all of these keys',
      });
      expect(await get(cluster, '/k/00000')).toBe('');
    } finally {
      client.close();
    }
  });

  test('get exit code 1 from the command, and the password is not shown', async () => {
    const directory = temporaryDirectory('put-denied');
    try {
      await cluster.etcdctl(['put', '/k/00001', 'theirs']);
      writeFileSync(join(directory, 'root'), 'root', { mode: 0o600 });
      const subject = product({
        directory,
        cluster,
        clusterOptions: { coordinate: false, user: 'root', passwordFile: join(directory, 'root') },
      });
      const { id } = await subject.backup();
      await cluster.etcdctl(['put', '/k/00001', 'newer']);
      writeFileSync(join(directory, 'reader'), 'secret', { mode: 0o600 });
      const output = recordedOutput();
      const args = ['get', id, '/k/', '--put-prefix', '--yes', '--user', 'reader', '--password-file', join(directory, 'reader')];
      const direct = ['--from', subject.disk, '--endpoints', cluster.endpoints[0]!];
      expect(await runCli([...args, ...direct], { env: {}, output }), output.errLines.join('\n')).toBe(1);
      const text = [...output.errLines, ...output.printed].join('\n');
      expect(text).toContain('user reader may not write all of these keys');
      expect(text).not.toContain('secret');
      expect(await get(cluster, '/k/00001')).toBe('newer');
      const root = await runCli(['get', id, '/k/', '--put-prefix', '--yes', '--config', subject.configPath], { env: {}, output });
      expect(root, output.errLines.join('\n')).toBe(0);
      expect(await get(cluster, '/k/00001')).toBe('theirs');
    } finally {
      removeDirectory(directory);
    }
  });
});

describe('get --put and --put-prefix', () => {
  let directory: string;
  let cluster: Cluster;
  let config: readonly string[];
  let id: string;
  let lease: string;
  beforeAll(async () => {
    directory = temporaryDirectory('get-put');
    cluster = await startCluster({ minor: '3.6' });
    await cluster.fill({ keys: 250, valueBytes: 100, prefix: '/many/' });
    await cluster.etcdctl(['put', '/app/a', 'one']);
    await cluster.etcdctl(['put', '/app/b', 'two\u001b[31m']);
    await cluster.etcdctl(['put', '/app/c', 'three']);
    lease = /lease (\w+) granted/.exec(await cluster.etcdctl(['lease', 'grant', '3600']))![1]!;
    await cluster.etcdctl(['put', '/jobs/lock', 'holder', `--lease=${lease}`]);
    await cluster.etcdctl(['put', '/jobs/settings', 'blue']);
    await cluster.etcdctl(['put', '/registry/secrets/default/s', '{"kind":"Secret","data":{"p":"aHVudGVy"}}']);
    const subject = product({ directory, cluster, clusterOptions: { coordinate: false } });
    config = ['--config', subject.configPath];
    ({ id } = await subject.backup());
  });
  afterAll(async () => {
    await cluster?.stop();
    removeDirectory(directory);
  });

  async function warden(
    args: readonly string[],
    confirm?: boolean,
  ): Promise<{ code: number; stdout: string; stderr: string; asked: string[] }> {
    const output = recordedOutput();
    const asked: string[] = [];
    const ask = async (prompt: string): Promise<boolean> => {
      asked.push(prompt);
      return confirm === true;
    };
    const code = await runCli([...args, ...config], { env: {}, output, ...(confirm === undefined ? {} : { prompt: ask }) });
    return { code, stdout: output.printed.join('\n'), stderr: output.errLines.join('\n'), asked };
  }

  test('shows the changes, prompts, and puts only after confirmation; a second run has nothing to do', async () => {
    await cluster.etcdctl(['put', '/app/a', 'spoilt']);
    await cluster.etcdctl(['del', '/app/b']);
    const args = ['get', id, '/app/', '--put-prefix'];
    const no = await warden(args, false);
    expect([no.code, no.asked]).toEqual([14, ['put 2 keys?']]);
    expect(no.stderr).toMatch(/\/app\/a +changed +6 B +\d+ +3 B +\d+ +spoilt -> one/);
    expect(no.stderr).toMatch(/\/app\/b +added/);
    expect(no.stderr).not.toContain('\u001b');
    expect(no.stderr).toMatch(/1\sto\sadd,\s1\sto\schange,\s1\sunchanged/);
    const dry = await warden([...args, '--dry-run']);
    expect([dry.code, dry.stdout.includes('spoilt -> one')]).toEqual([0, true]);
    const unconfirmed = await warden(args);
    expect([
      unconfirmed.code,
      unconfirmed.stderr.includes('spoilt -> one'),
      unconfirmed.stderr.includes('confirmation required: put 2 keys'),
    ]).toEqual([14, true, true]);
    expect(await get(cluster, '/app/a')).toBe('spoilt');

    const yes = await warden(args, true);
    expect(yes.code, yes.stderr).toBe(0);
    expect(yes.stdout).toContain('2 of 2 restored, 1 already identical');
    expect(await get(cluster, '/app/a')).toBe('one');
    expect(await get(cluster, '/app/b')).toBe('two\u001b[31m');
    expect((await warden([...args, '--yes'])).stdout).toContain('nothing to put: all 3 keys are identical');
  });

  test('a key that had a lease is skipped and named, until a flag gives up the lease', async () => {
    await cluster.etcdctl(['lease', 'revoke', lease]);
    await cluster.etcdctl(['del', '/jobs/settings']);
    const args = ['get', id, '/jobs/', '--put-prefix', '--yes'];
    expect(await warden(args)).toMatchObject({ code: 3, stdout: expect.stringMatching(/\/jobs\/lock +it had a lease[^]*--without-lease/) });
    expect(await get(cluster, '/jobs/settings')).toBe('blue');
    expect(JSON.parse((await warden([...args, '--with-lease', '--json'])).stdout)).toMatchObject({
      outcome: 'partial',
      skipped: [{ key: '/jobs/lock', reason: 'lease-expired' }],
    });
    const single = await warden(['get', id, '/jobs/lock', '--put', '--yes']);
    expect(single).toMatchObject({ code: 14, stderr: expect.stringContaining('--put --without-lease') });
    expect(await get(cluster, '/jobs/lock')).toBe('');
    expect((await warden([...args, '--without-lease'])).code).toBe(0);
    expect(await get(cluster, '/jobs/lock')).toBe('holder');
  });

  test('the summary starts with the keys that were written again after a deletion, and --only-missing keeps them', async () => {
    await cluster.etcdctl(['put', '/app/a', 'modified']);
    for (const key of ['/app/b', '/app/c']) await cluster.etcdctl(['del', key]);
    await cluster.etcdctl(['put', '/app/c', 'again']);
    const args = ['get', id, '/app/', '--put-prefix'];
    expect((await warden(args, false)).stderr).toMatch(
      /TO OVERWRITE: 1 key written again after a deletion: \/app\/c\nTO OVERWRITE: 1 key .*: \/app\/a\n.*--only-missing\nfrom /,
    );
    const kept = await warden([...args, '--only-missing', '--yes']);
    expect(kept).toMatchObject({ code: 0, stdout: expect.stringContaining('1 of 1 restored, 2 skipped') });
    expect(await cluster.etcdctl(['get', '--prefix', '/app/', '--print-value-only'])).toBe('modified\ntwo\u001b[31m\nagain\n');
  });

  test('a prefix says how many live keys the backup lacks, apart from those of etcd-warden', async () => {
    const later = ['/app/later-1', '/app/later-2', '/apps', '/etcd-warden/lock', '/etcd-warden/of-a-client'];
    for (const key of later) await cluster.etcdctl(['put', key, 'x']);
    await cluster.etcdctl(['del', '/app/b']);
    const liveOnlyOf = async (prefix: string): Promise<unknown> =>
      JSON.parse((await warden(['get', id, prefix, '--put-prefix', '--dry-run', '--json'])).stdout).liveOnly;
    expect([await liveOnlyOf('/app/'), await liveOnlyOf('/many/'), await liveOnlyOf('')]).toEqual([2, 0, 4]);
    const args = ['get', id, '/app/', '--put-prefix'];
    const sentence = 'the backup lacks 2 live keys with this prefix: they stay';
    expect((await warden(args, false)).stderr).toContain(sentence);
    // The second run has nothing to put.
    for (let run = 0; run < 2; run++) expect((await warden([...args, '--yes'])).stdout).toContain(sentence);
    for (const key of later) await cluster.etcdctl(['del', key]);
  });

  test('puts a single key, with the result in JSON', async () => {
    await cluster.etcdctl(['del', '/app/', '--prefix']);
    const { code, stdout } = await warden(['get', id, '/app/a', '--put', '--yes', '--json']);
    expect(code).toBe(0);
    expect(JSON.parse(stdout)).toMatchObject({
      outcome: 'put',
      from: id,
      same: 0,
      changes: [
        { key: '/app/a', keyEncoding: 'utf8', change: 'added', bytes: 3, liveRevision: null, lease: null, outcome: 'put', reason: null },
      ],
    });
    expect(await get(cluster, '/app/c')).toBe('');
    expect((await warden(['get', id, '/none', '--put', '--yes'])).code).toBe(10);
    expect((await warden(['get', id, '/app/a', '--yes'])).code).toBe(2);
    expect((await warden(['get', id, '/app/a', '--put', '--raw'])).code).toBe(2);
  });

  test('a write during the prompt is kept, and the exit code is 3', async () => {
    await cluster.etcdctl(['put', '/app/a', 'spoilt']);
    const output = recordedOutput();
    const ask = async (): Promise<boolean> => {
      await cluster.etcdctl(['put', '/app/a', 'newer']);
      return true;
    };
    const code = await runCli(['get', id, '/app/', '--put-prefix', ...config], { env: {}, output, prompt: ask });
    expect(code).toBe(3);
    expect(output.printed.join('\n')).toMatch(/\/app\/a +changed +conflict.*another client changed it at mod revision/);
    expect(await get(cluster, '/app/a')).toBe('newer');
  });

  test('Kubernetes keys need --kubernetes, cause a warning, and their values are never shown', async () => {
    await cluster.etcdctl(['put', '/registry/secrets/default/s', '{"kind":"Secret","data":{"p":"bmV3ZXI="}}']);
    const args = ['get', id, '/registry/secrets/default/s', '--put', '--yes'];
    const refused = await warden(args);
    expect([refused.code, refused.stderr.includes('--kubernetes')]).toEqual([14, true]);
    const put = await warden([...args, '--kubernetes']);
    expect(put.code, put.stderr).toBe(0);
    expect(put.stdout).toMatch(/warning: Kubernetes: .*UID/);
    expect(refused.stderr + put.stdout + put.stderr).not.toMatch(/aHVudGVy|bmV3ZXI/);
    expect(await get(cluster, '/registry/secrets/default/s')).toContain('aHVudGVy');
  });

  test('a different cluster than the one that was backed up is refused without --accept-cluster', async () => {
    await using other = await startCluster({ minor: '3.6' });
    const args = ['get', id, '/app/a', '--put', '--yes', '--from', join(directory, 'backups'), '--endpoints', other.endpoints[0]!];
    const output = recordedOutput();
    expect(await runCli(args, { env: {}, output })).toBe(14);
    expect(output.errLines.join('\n')).toContain('--accept-cluster');
    expect(await runCli([...args, '--accept-cluster'], { env: {}, output: recordedOutput() })).toBe(0);
    expect(await get(other, '/app/a')).toBe('one');
  });

  test('after a kill midway, the same command puts the remaining keys', async () => {
    await cluster.etcdctl(['del', '/many/', '--prefix']);
    await using proxy = await startTcpProxy(cluster.members[0]!.endpoint);
    const args = ['get', id, '/many/', '--put-prefix', '--yes', '--from', join(directory, 'backups')];
    const running = startWarden([...args, '--endpoints', proxy.endpoint, '--no-discover']);
    const present = async (): Promise<number> =>
      Number(/"Count" : (\d+)/.exec(await cluster.etcdctl(['get', '/many/', '--prefix', '--count-only', '--write-out=fields']))?.[1] ?? 0);
    // The delay ensures that the second transaction has not been applied when the first one is observed.
    proxy.delay(100);
    const observer = new KeysClient(cluster.access());
    await until(async () => (await observer.read([Buffer.from('/many/00000000')], signal)).size > 0, 'nothing was put', { everyMs: 5 });
    running.kill('SIGKILL');
    observer.close();
    await running.done;
    // Requests that are still in flight must not arrive after the count.
    proxy.reset();
    const left = 250 - (await present());
    expect(left).toBeGreaterThan(0);
    const again = await warden(['get', id, '/many/', '--put-prefix', '--yes', '--json']);
    expect(again.code, again.stderr).toBe(0);
    expect(JSON.parse(again.stdout)).toMatchObject({ outcome: 'put', same: 250 - left });
    expect(await present()).toBe(250);
  });

  test('is refused while NOSPACE is active, but a dry run still shows what would change', async () => {
    await cluster.raiseAlarm('NOSPACE', cluster.members[0]!);
    const refused = await warden(['get', id, '/app/c', '--put', '--yes']);
    expect([refused.code, refused.stderr.includes('NOSPACE')]).toEqual([14, true]);
    const dry = await warden(['get', id, '/app/c', '--put', '--dry-run']);
    expect(dry.code, dry.stderr).toBe(0);
    expect(dry.stdout).toContain('this would currently be refused: ');
    await cluster.disarmAlarms();
  });
});
