// @programs age etcd etcd-3.5 etcd-3.6 versitygw zstd
/** Tests real drills: a scratch etcd of each minor version is started on the restored data, queried, and removed. */
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { drill, type DrillResult, type DrillRequest } from '../../../src/drill/drill.ts';
import type { JobContext } from '../../../src/context.ts';
import { MemberClient } from '../../../src/etcd/client/member-client.ts';
import type { RestoreRecord } from '../../../src/format/restore-record.ts';
import type { KeyValue } from '../../../src/mvcc/key-value.ts';
import { Comparison } from '../../../src/drill/compare.ts';
import { sweepDrills } from '../../../src/data-dir/drill-directory.ts';
import { temporaryName } from '../../../src/disk/temporary-files.ts';
import { minorsUnderTest, program } from '../../../tools/programs.ts';
import { startCluster, type Cluster } from '../../support/etcd/cluster.ts';
import { sampleRestore } from '../../support/backups/manifests.ts';
import { startGateway, type Gateway } from '../../support/stores/s3-gateway.ts';
import { processesWith, run, startProcess, until } from '../../support/processes.ts';
import { product, type Product } from '../../support/product.ts';
import { readManifest } from '../../support/restore/recover.ts';
import { runWarden, startWarden } from '../../support/run-warden.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

let directory: string;
beforeEach(() => {
  directory = temporaryDirectory('drill');
  return () => removeDirectory(directory);
});

/** The test clusters are on the same in-memory file system, so the disk is always shared. */
function runDrill(
  subject: Product,
  request: Partial<DrillRequest> = {},
  changes: Partial<JobContext> = {},
): Promise<readonly DrillResult[]> {
  return drill({ cluster: 'main', ...request }, subject.context(changes));
}

function withDrill(cluster: Cluster, options: Readonly<Record<string, unknown>>, more: Readonly<Record<string, unknown>> = {}): Product {
  return product({ directory, cluster, clusterOptions: { coordinate: false, drill: { sharedDisk: true, ...options }, ...more } });
}

const leftovers = (subject: Product): string[] =>
  existsSync(join(subject.config.stateDir, 'drill')) ? readdirSync(join(subject.config.stateDir, 'drill')) : [];

/** Writes a history of puts, a deletion and a compaction. */
async function writeHistory(cluster: Cluster): Promise<void> {
  await cluster.fill({ keys: 300, valueBytes: 500, seed: 6 });
  const { header } = JSON.parse(await cluster.etcdctl(['put', 'again', '1', '-w', 'json'])) as { header: { revision: number } };
  await cluster.etcdctl(['del', 'again']);
  await cluster.etcdctl(['compact', String(header.revision)]);
  await cluster.etcdctl(['put', 'again', '2']);
  await cluster.etcdctl(['put', 'again', '3']);
}

test.each(minorsUnderTest())(
  'a scratch etcd serves a backup of etcd %s with the same hash, key count and values, and nothing is left behind',
  async (minor) => {
    const cluster = await startCluster({ minor, members: 1 });
    let subject: Product;
    let backup: Awaited<ReturnType<Product['backup']>>;
    try {
      await writeHistory(cluster);
      subject = withDrill(cluster, { etcd: program('etcd', minor) });
      backup = await subject.backup();
    } finally {
      await cluster.stop();
    }
    const manifest = readManifest(subject.disk, backup);
    const [line, ...others] = await runDrill(subject);
    expect(others).toEqual([]);
    expect(line).toMatchObject({
      store: 'disk',
      id: backup.id,
      outcome: 'ok',
      level: 'started',
      revision: backup.revision,
      keyCount: manifest.keyCount,
      sampled: 100,
      etcd: expect.stringContaining(`${minor}.`),
      recoveryMs: expect.any(Number),
    });
    expect(line).not.toHaveProperty('reason');
    expect(leftovers(subject)).toEqual([]);
    expect(processesWith(subject.config.stateDir)).toEqual([]);
    const checks = join(subject.disk, 'main', 'checks', backup.id);
    const [name] = readdirSync(checks).filter((each) => each.includes('-drill-'));
    expect(JSON.parse(readFileSync(join(checks, name!), 'utf8'))).toMatchObject({
      kind: 'drill',
      store: 'disk',
      outcome: 'ok',
      drill: { level: 'started', revision: backup.revision, keyCount: manifest.keyCount, sampled: 100 },
    });
  },
);

test.each(['3.4', '3.7'] as const)(
  'a drill works on a backup of etcd %s that has authentication enabled, without disabling it',
  async (minor) => {
    const cluster = await startCluster({ minor, members: 1, auth: true });
    let subject: Product;
    try {
      await cluster.fill({ keys: 20, valueBytes: 50, seed: 2 });
      const passwordFile = join(directory, 'password');
      writeFileSync(passwordFile, 'root', { mode: 0o600 });
      subject = withDrill(cluster, { etcd: program('etcd', minor), sample: 10 }, { user: 'root', passwordFile });
      await subject.backup();
    } finally {
      await cluster.stop();
    }
    expect(await runDrill(subject)).toMatchObject([{ outcome: 'ok', level: 'started', keyCount: 20, sampled: 10 }]);
  },
);

test.each(['3.4', '3.6'] as const)(
  'on etcd %s, revisions are bumped for Kubernetes as in a restore, and values are still compared',
  async (minor) => {
    const cluster = await startCluster({ minor, members: 1 });
    let subject: Product;
    let revision: string;
    try {
      for (const name of ['a', 'b', 'c']) await cluster.etcdctl(['put', `/registry/configmaps/default/${name}`, name]);
      await cluster.etcdctl(['put', '/registry/configmaps/default/a', 'again']);
      await cluster.etcdctl([
        'put',
        '--lease',
        (await cluster.etcdctl(['lease', 'grant', '600'])).split(' ')[1]!,
        '/registry/masterleases/x',
        'x',
      ]);
      subject = withDrill(cluster, { etcd: program('etcd', minor) });
      ({ revision } = await subject.backup());
    } finally {
      await cluster.stop();
    }
    const [line] = await runDrill(subject);
    expect(line).toMatchObject({ outcome: 'ok', level: 'started', keyCount: 4, sampled: 4, etcd: expect.stringContaining(minor) });
    expect(Number(line!.revision)).toBeGreaterThan(Number(revision) + 1_000_000);
  },
);

describe('with one shared cluster', () => {
  const etcd = program('etcd', '3.6');
  let cluster: Cluster;
  let gateway: Gateway;
  beforeAll(async () => {
    [cluster, gateway] = await Promise.all([startCluster({ minor: '3.6', members: 1 }), startGateway()]);
    await writeHistory(cluster);
  });
  afterAll(async () => {
    await cluster[Symbol.asyncDispose]();
    await gateway[Symbol.asyncDispose]();
  });

  test('an encrypted backup is drilled from a disk and from S3 separately; without the identity, the drill is inconclusive', async () => {
    const keys = await run(program('age-keygen'), []);
    const identityFile = join(directory, 'identity');
    writeFileSync(identityFile, keys, { mode: 0o600 });
    const recipients = [/public key: (\S+)/.exec(keys)![1]!];
    await gateway.createBucket('drill');
    const options = (encryption: object) => ({
      directory,
      cluster,
      s3: { gateway, bucket: 'drill' },
      clusterOptions: { coordinate: false, drill: { sharedDisk: true, etcd, sample: 20 }, encryption },
    });
    const subject = product(options({ recipients, identityFile }));
    const { id } = await subject.backup();
    expect(await runDrill(subject)).toMatchObject([
      { store: 'disk', id, outcome: 'ok', level: 'started', sampled: 20 },
      { store: 's3', id, outcome: 'ok', level: 'started', sampled: 20 },
    ]);
    const [locked, ...others] = await runDrill(product(options({ recipients })), { stores: ['s3'] });
    expect(others).toEqual([]);
    expect(locked).toMatchObject({
      store: 's3',
      id,
      outcome: 'inconclusive',
      code: 'key-missing',
      reason: expect.stringContaining('no identity'),
    });
    expect(locked).not.toHaveProperty('level');
    expect(leftovers(subject)).toEqual([]);
  });

  test('a host without etcd checks the restored files, and reports that this is a weaker check', async () => {
    const subject = withDrill(cluster, {});
    const { id, keyCount } = await subject.backup();
    vi.stubEnv('PATH', directory);
    onTestFinished(() => void vi.unstubAllEnvs());
    const [line] = await runDrill(subject);
    expect(line).toMatchObject({
      id,
      outcome: 'ok',
      level: 'offline',
      keyCount,
      sampled: 0,
      reason: expect.stringMatching(/no etcd on the PATH.*weaker check/),
    });
    expect(leftovers(subject)).toEqual([]);
  });

  test('the drill is inconclusive if the configured etcd is missing, or too old for the data', async () => {
    const missing = withDrill(cluster, { etcd: join(directory, 'no-such-etcd') });
    const { id } = await missing.backup();
    expect(await runDrill(missing)).toMatchObject([
      { id, outcome: 'inconclusive', code: 'refused', reason: expect.stringMatching(/no-such-etcd is not a working etcd.*drill\.etcd/) },
    ]);
    const older = product({ directory, cluster, clusterOptions: { drill: { sharedDisk: true, etcd: program('etcd', '3.5') } } });
    expect(await runDrill(older)).toMatchObject([
      { id, outcome: 'inconclusive', code: 'refused', reason: expect.stringMatching(/cannot start etcd .*etcd 3\.6.*3\.5/) },
    ]);
    const later = product({ directory, cluster, clusterOptions: { drill: { sharedDisk: true, etcd: program('etcd', '3.7') } } });
    expect(await runDrill(later)).toMatchObject([{ outcome: 'ok', level: 'started', etcd: expect.stringContaining('3.7.') }]);
    expect(leftovers(later)).toEqual([]);
  });

  test('the drill is refused and inconclusive on the disk of a local etcd', async () => {
    const subject = product({ directory, cluster, clusterOptions: { coordinate: false, drill: { etcd } } });
    await subject.backup();
    const [line] = await runDrill(subject);
    expect(line).toMatchObject({
      outcome: 'inconclusive',
      code: 'refused',
      reason: expect.stringMatching(/on the same disk as the etcd data directory.*drill\.folder/),
    });
    expect(leftovers(subject)).toEqual([]);
  });

  test('the drill is inconclusive if its directory cannot be created', async () => {
    writeFileSync(join(directory, 'file'), '');
    const subject = withDrill(cluster, { etcd, folder: join(directory, 'file') });
    await subject.backup();
    expect(await runDrill(subject)).toMatchObject([{ outcome: 'inconclusive', code: 'disk-failed' }]);
  });

  describe('an etcd whose data differs from the restore record or the backup', () => {
    const subject = () => ({ signal: new AbortController().signal, progress: () => {} });
    async function comparison(changes: (expected: RestoreRecord) => Partial<RestoreRecord>): Promise<Comparison> {
      const access = cluster.access();
      const client = new MemberClient(access, access.endpoints[0]!);
      const status = await client.status();
      const { hash, compactRevision } = await client.hashKv(status.revision, { timeoutMs: 10_000 });
      const [member] = (await client.memberList()).members;
      client.close();
      const { count } = JSON.parse(await cluster.etcdctl(['get', '', '--prefix', '--limit=1', '-w', 'json'])) as { count: number };
      const expected: RestoreRecord = {
        ...sampleRestore(),
        clusterId: status.clusterId.toString(16),
        members: [{ id: status.memberId.toString(16), name: 'm1', peerUrls: member!.peerUrls }],
        revision: String(status.revision),
        compactRevision: String(compactRevision),
        hash,
        keyCount: count,
      };
      delete (expected as { raisedFrom?: string }).raisedFrom;
      return new Comparison(access, { ...expected, ...changes(expected) }, subject());
    }

    test.each<[string, (expected: RestoreRecord) => Partial<RestoreRecord>, RegExp]>([
      ['a different cluster', () => ({ clusterId: 'abc' }), /belongs to cluster/],
      ['a later revision', ({ revision }) => ({ revision: String(BigInt(revision) + 1n) }), /is at revision \d+, below/],
      ['a different hash', ({ hash }) => ({ hash: hash + 1 }), /hash/i],
      ['one more key', ({ keyCount }) => ({ keyCount: keyCount + 1 }), /counts \d+ keys/],
    ])('%s fails', async (_what, changes, message) => {
      const compared = await comparison(changes);
      const compare = async (): Promise<number> => {
        await compared.compareRecord();
        return compared.compareKeyCount();
      };
      await expect(compare()).rejects.toThrow(message);
      await expect(compare()).rejects.toMatchObject({ code: 'verification-failed' });
      compared.close();
    });

    test('values are compared for keys that are equal, changed since, compacted, missing or different', async () => {
      const compared = await comparison(() => ({}));
      await compared.compareRecord();
      const put = async (value: string): Promise<bigint> =>
        BigInt(
          (JSON.parse(await cluster.etcdctl(['put', 'compared', value, '-w', 'json'])) as { header: { revision: number } }).header.revision,
        );
      const [at, later] = [await put('one'), await put('two')];
      const now = await comparison(() => ({}));
      const record: KeyValue = {
        key: Buffer.from('compared'),
        createRevision: at,
        modRevision: later,
        version: 2n,
        value: Buffer.from('two'),
        lease: 0n,
        unknown: [],
      };
      expect(await now.compareValue(record)).toBe(true);
      expect(await now.compareValue({ ...record, modRevision: at, version: 1n, value: Buffer.from('one') })).toBe(true);
      expect(await now.compareValue({ ...record, modRevision: 1n })).toBe(false);
      for (const wrong of [{ value: Buffer.from('three') }, { version: 3n }, { lease: 5n }, { createRevision: 1n }])
        await expect(now.compareValue({ ...record, ...wrong })).rejects.toMatchObject({
          code: 'verification-failed',
          message: expect.stringContaining(`changed at revision ${later}`),
        });
      await expect(now.compareValue({ ...record, modRevision: later + 1n })).rejects.toMatchObject({
        code: 'verification-failed',
        message: expect.stringMatching(/different data/),
      });
      await expect(now.compareValue({ ...record, key: Buffer.from('nowhere') })).rejects.toMatchObject({
        code: 'verification-failed',
        message: expect.stringContaining('is missing the change'),
      });
      // The key did not exist yet at the revision of the first record.
      await expect(compared.compareValue(record)).resolves.toBe(true);
      await now.checkWrite();
      expect(await cluster.etcdctl(['get', 'etcd-warden/drill/', '--prefix', '--keys-only'])).toBe('');
      compared.close();
      now.close();
    });
  });

  test('a damaged copy fails, and the copy of the same backup in the other store passes', async () => {
    await gateway.createBucket('damaged');
    const subject = product({
      directory,
      cluster,
      s3: { gateway, bucket: 'damaged' },
      clusterOptions: { coordinate: false, drill: { sharedDisk: true, etcd, sample: 5 } },
    });
    await subject.backup();
    const data = join(
      subject.disk,
      'main',
      readdirSync(join(subject.disk, 'main')).find((name) => name.endsWith('.db.zst'))!,
    );
    const bytes = readFileSync(data);
    bytes[Math.floor(bytes.length / 2)]! ^= 4;
    writeFileSync(data, bytes);
    expect(await runDrill(subject)).toMatchObject([
      { store: 'disk', outcome: 'failed', reason: expect.any(String), code: expect.any(String) },
      { store: 's3', outcome: 'ok' },
    ]);
  });

  test('an aborted drill leaves nothing behind', async () => {
    const subject = withDrill(cluster, { etcd });
    await subject.backup();
    const stop = new AbortController();
    const progress: JobContext['progress'] = ({ message }) => {
      if (message?.startsWith('comparing the scratch etcd')) stop.abort(new Error('enough'));
    };
    await expect(runDrill(subject, {}, { signal: stop.signal, progress })).rejects.toThrow('enough');
    expect(leftovers(subject)).toEqual([]);
    expect(processesWith(subject.config.stateDir)).toEqual([]);
  });

  test('a drill that times out is inconclusive', async () => {
    const subject = withDrill(cluster, { etcd: unresponsiveEtcd(etcd), timeout: '1m' });
    await subject.backup();
    Object.assign(subject.config.clusters['main']!.drill, { timeoutMs: 3_000 });
    expect(await runDrill(subject)).toMatchObject([{ outcome: 'inconclusive', code: 'timeout', reason: expect.stringContaining('3s') }]);
    expect(leftovers(subject)).toEqual([]);
    expect(processesWith(subject.config.stateDir)).toEqual([]);
  });

  test('kill -9 of the drill stops its etcd immediately, and the next drill sweeps its directory', async () => {
    const subject = withDrill(cluster, { etcd: slowEtcd(etcd) });
    await subject.backup();
    const warden = startWarden(['drill', '--config', subject.configPath, '--json']);
    const parent = join(subject.config.stateDir, 'drill');
    await until(
      () =>
        processesWith(parent).some((args) => args.includes('--data-dir')) && existsSync(join(parent, leftovers(subject)[0]!, 'etcd.pid')),
      () => `no etcd was started: ${warden.stderr()}${warden.stdout()}`,
      { timeoutMs: 60_000 },
    );
    warden.kill('SIGKILL');
    await warden.done;
    await until(
      () => processesWith(parent).length === 0,
      () => `these processes outlived the drill: ${processesWith(parent).join('\n')}`,
    );
    expect(leftovers(subject)).toHaveLength(1);
    expect(await runDrill(subject)).toMatchObject([{ outcome: 'ok' }]);
    expect(leftovers(subject)).toEqual([]);
  });

  test('the sweep kills an etcd that outlived even its guard, but not the etcd of a running drill', async () => {
    const subject = withDrill(cluster, { etcd });
    const parent = join(subject.config.stateDir, 'drill');
    const dead = join(parent, temporaryName().replace(/^warden-\d+/, 'warden-1'));
    const alive = join(parent, temporaryName());
    const orphans = [dead, alive].map((path) => {
      mkdirSync(path, { recursive: true, mode: 0o700 });
      const running = startProcess('/bin/sh', ['-c', 'while :; do sleep 0.2; done', `--data-dir=${path}/data`]);
      writeFileSync(join(path, 'etcd.pid'), `${running.pid}\n`);
      return running;
    });
    const foreignDir = join(parent, 'not-ours');
    mkdirSync(foreignDir);
    expect(
      await sweepDrills(subject.config.stateDir, { olderThanMs: 3_600_000, now: new Date(), signal: new AbortController().signal }),
    ).toEqual([dead]);
    expect((await orphans[0]!.exited).signal).toBe('SIGKILL');
    expect(orphans[1]!.result()).toBeUndefined();
    expect(existsSync(foreignDir)).toBe(true);
    await orphans[1]!.stop(0);
  });

  test('a manual drill without a configuration prints a table with the recovery time, and the exit code reflects the outcome', async () => {
    const subject = withDrill(cluster, { etcd });
    await subject.backup();
    const from = ['drill', '--from', subject.disk, '--shared-disk', '--state-dir', join(directory, 'state')];
    const textResult = await runWarden([...from, '--etcd', etcd]);
    expect(textResult.stdout).toMatch(/STORE +ID +RESULT +RECOVERY +ETCD.*\n.* ok +[\d.]+m?s +3\.6\./);
    expect(textResult.code).toBe(0);
    const refused = await runWarden([
      'drill',
      '--from',
      subject.disk,
      '--state-dir',
      join(directory, 'state'),
      '--data-dir',
      directory,
      '--json',
    ]);
    expect(refused.json()).toMatchObject({ cluster: 'main', results: [{ outcome: 'inconclusive', code: 'refused' }] });
    expect(refused.code).toBe(1);
    expect((await runWarden([...from, '20990101', '--json'])).code).toBe(10);
  });
});

/** Returns an etcd that starts slowly, so that the test can observe the running drill. */
function slowEtcd(real: string): string {
  const path = join(directory, 'slow');
  writeFileSync(path, `#!/bin/sh\n[ "$1" = --version ] || sleep 2\nexec ${real} "$@"\n`, { mode: 0o755 });
  return path;
}

/** Returns an etcd that starts, but never responds. */
function unresponsiveEtcd(real: string): string {
  const path = join(directory, 'stubborn');
  writeFileSync(path, `#!/bin/sh\n[ "$1" = --version ] && exec ${real} --version\nexec sleep 1000\n`, { mode: 0o755 });
  return path;
}
