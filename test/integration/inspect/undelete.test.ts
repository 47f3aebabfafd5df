// @programs etcd
/** Deletes keys by accident, and gets them back with `undelete`. */
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { minorsUnderTest } from '../../../tools/programs.ts';
import { storeChangesSince } from '../../support/backups/stored-changes.ts';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import { encode } from '../../support/etcd/protobuf.ts';
import { type Product, product } from '../../support/product.ts';
import { type CliResult, runInProcess } from '../../support/run-in-process.ts';
import { temporaryDirectory } from '../../support/watchdog.ts';

let cluster: Cluster;
let warden: Product;

async function put(key: string | Buffer, value: string): Promise<void> {
  await cluster.members[0]!.rpc.call('etcdserverpb.KV/Put', encode([1, key], [2, value]));
}

async function remove(...keys: (string | Buffer)[]): Promise<void> {
  for (const key of keys) await cluster.members[0]!.rpc.call('etcdserverpb.KV/DeleteRange', encode([1, key]));
}

async function removeAll(prefix = '/app/'): Promise<void> {
  await cluster.etcdctl(['del', '--prefix', prefix]);
}

async function revision(): Promise<bigint> {
  return (await cluster.members[0]!.status()).revision;
}

async function compact(): Promise<void> {
  await cluster.etcdctl(['compact', '--physical', String(await revision())]);
}

/** Returns the keys below /app/ as `a=1 b=2`. */
async function state(...flags: string[]): Promise<string> {
  const lines = await cluster.etcdctl(['get', '--prefix', '/app/', ...flags]);
  return [...lines.matchAll(/^\/app\/(.*)\n(.*)$/gm)].map(([, key, value]) => `${key}=${value}`).join(' ');
}

type Options = Parameters<typeof runInProcess>[1];

function withoutStore(line: string, options?: Options): Promise<CliResult> {
  return runInProcess([...line.split(' '), '--endpoints', cluster.endpoints[0]!], options);
}

function withStore(line: string, options?: Options): Promise<CliResult> {
  return runInProcess([...line.split(' '), '--config', warden.configPath], options);
}

/** Confirms the first suggested command that starts with these words. */
function follow({ stdout, stderr }: CliResult, start: string): Promise<CliResult> {
  const line = new RegExp(`\`etcd-warden (${start}[^\`]*)\``).exec(`${stdout}\n${stderr}`)?.[1];
  expect(line, stdout + stderr).toBeDefined();
  return runInProcess([...line!.split(/\s+/), '--yes']);
}

function useCluster(minor: ReturnType<typeof minorsUnderTest>[number]): void {
  beforeAll(async () => {
    cluster = await startCluster({ minor, members: 1 });
  });
  afterAll(() => cluster?.stop());
  beforeEach(async () => {
    warden = product({ directory: temporaryDirectory('undelete'), cluster, clusterOptions: { retention: { keepWithin: '2d' } } });
    await removeAll();
    await put('/tick', '');
    await compact();
  });
}

describe.each(minorsUnderTest())('without a store, on etcd %s', (minor) => {
  useCluster(minor);

  test('a key gets the value from before its last deletion, however short that life was', async () => {
    await put('/app/a', 'first');
    await remove('/app/a');
    await put('/app/a', 'second');
    await remove('/app/a');
    for (let index = 0; index < 110; index += 1) await put('/tick', '');
    expect(await withoutStore('undelete /app/a --yes')).toMatchObject({ code: 0, stdout: expect.stringContaining("etcd's history") });
    expect(await state()).toBe('a=second');
    expect(await withoutStore('undelete /app/a --yes')).toMatchObject({ code: 0, stdout: expect.stringContaining('exists') });
  });

  test('a draining prefix that clients have refilled gets only the keys of the accident', async () => {
    await put('/app/done', 'job');
    await remove('/app/done');
    for (const key of ['a', 'b', 'c']) await put(`/app/${key}`, 'waiting');
    await removeAll();
    await put('/app/b', 'refilled');
    await put('/app/d', 'refilled');
    const { code, stdout } = await withoutStore('undelete /app/ --prefix --yes');
    expect([code, await state()]).toEqual([0, 'a=waiting b=refilled c=waiting d=refilled']);
    expect(stdout).toMatch(/EARLIER DELETIONS[^]*1 key +\/app\/done/);
    const retry = await withoutStore('undelete /app/ --prefix --yes');
    expect([retry.code, retry.stderr, await state()]).toEqual([
      14,
      expect.stringContaining('already undone'),
      expect.not.stringContaining('done'),
    ]);
    await follow(retry, 'undelete');
    expect(await state()).toContain('done=job');
  });

  test('a key that a client has replaced since does not hide the deletion', async () => {
    for (const key of ['a', 'b']) await put(`/app/${key}`, 'old');
    await remove('/app/a', '/app/b');
    await put('/app/b', 'new');
    expect([(await withoutStore('undelete /app/ --prefix --yes')).code, await state()]).toEqual([0, 'a=old b=new']);
  });

  test('a compaction at the revision of the deletion leaves nothing, and one just before it leaves all', async () => {
    await put('/app/a', 'lost');
    await remove('/app/a');
    await compact();
    for (const target of ['/app/a', '/app/ --prefix'])
      expect(await withoutStore(`undelete ${target} --yes`)).toMatchObject({ code: 10, stderr: expect.stringContaining('compacted') });
    for (const target of ['/app/b', '/app/ --prefix']) {
      await put('/app/b', target);
      await compact();
      await remove('/app/b');
      expect([(await withoutStore(`undelete ${target} --yes`)).code, await state()]).toEqual([0, `b=${target}`]);
    }
  });

  test('a user who may read only the prefix gets it back', async () => {
    await put('/app/a', 'old');
    await put('/app/b', 'kept');
    await compact();
    await put('/app/a', 'new');
    await removeAll();
    const etcdctl = (line: string): Promise<string> => cluster.etcdctl(line.split(' '));
    for (const name of ['root', 'team'])
      for (const line of [`user add ${name}:pw`, `role add ${name}`, `user grant-role ${name} ${name}`]) await etcdctl(line);
    await etcdctl('role grant-permission team readwrite --prefix /app/');
    await etcdctl('auth enable');
    const asTeam = { env: { ETCDCTL_USER: 'team:pw' } };
    expect(await withoutStore('undelete /app/b --yes', asTeam)).toMatchObject({ code: 0 });
    expect(await withoutStore('undelete /app/ --prefix --yes', asTeam)).toMatchObject({ code: 0 });
    expect(await state('--user', 'root:pw')).toBe('a=new b=kept');
  });
});

describe('undelete', () => {
  useCluster(minorsUnderTest().at(-1)!);

  test('lists a deletion key by key with the command that undoes all of it', async () => {
    await put('/app/old', 'retired');
    await remove('/app/old');
    const names = 'a b c d e f g h'.split(' ');
    for (const name of names) await put(`/app/${name}`, name);
    await remove(...names.map((name) => `/app/${name}`));
    const preview = await withoutStore('undelete /app/ --prefix --dry-run');
    expect([preview.code, await state()]).toEqual([0, '']);
    await follow(preview, 'undelete');
    expect(await state()).toBe(names.map((name) => `${name}=${name}`).join(' '));
  });

  test('takes --since from the times of backups, and with --yes refuses what may be older', async () => {
    for (const name of ['a', 'b', 'c']) await put(`/app/${name}`, name);
    await remove('/app/a');
    const unknown = await withoutStore('undelete /app/ --prefix --since 1h --yes');
    expect(unknown).toMatchObject({ code: 14, stderr: expect.stringContaining(`--revision ${await revision()}`) });
    await warden.backup();
    const since = new Date().toISOString();
    await warden.backup();
    await remove('/app/b', '/app/c');
    expect(await withStore(`undelete /app/ --prefix --since ${since} --yes`)).toMatchObject({ code: 0 });
    expect(await state()).toBe('b=b c=c');
  });

  test('ignores an expired lease, and skips a deleted key with a lease until a flag decides', async () => {
    const grant = async (): Promise<string> => /lease (\w+) granted/.exec(await cluster.etcdctl(['lease', 'grant', '600']))![1]!;
    const [kept, expired] = [await grant(), await grant()];
    await put('/app/a', 'plain');
    await cluster.etcdctl(['put', '/app/lock', 'held', '--lease', kept]);
    await removeAll();
    await cluster.etcdctl(['put', '/app/session', 'open', '--lease', expired]);
    await cluster.etcdctl(['lease', 'revoke', expired]);
    const partial = await withoutStore('undelete /app/ --prefix --yes');
    expect([partial.code, await state()]).toEqual([3, 'a=plain']);
    expect(await withoutStore('undelete /app/session --yes')).toMatchObject({ code: 14, stderr: expect.stringContaining('had a lease') });
    await follow(partial, 'undelete');
    expect(await state()).toBe('a=plain lock=held');
    expect(await cluster.etcdctl(['lease', 'timetolive', kept, '--keys'])).toContain('/app/lock');
  });

  test('restores a binary key, and masks a Secret in the preview', async () => {
    const key = Buffer.from('/app/\xff\0\x1b', 'latin1');
    await put(key, 'bytes');
    await remove(key);
    const { stdout } = await withoutStore(`undelete ${key.toString('base64')} --base64-key --yes`);
    expect(stdout).toContain('1 of 1 restored');
    expect(stdout).not.toContain('\x1b');
    await put('/app/password', '{"apiVersion":"v1","kind":"Secret","data":{"a":"hunter2"}}');
    await remove('/app/password');
    expect((await withoutStore('undelete /app/password --dry-run')).stdout).not.toContain('hunter2');
  });

  test('keeps a key that a client creates during the prompt, and survives a compaction then', async () => {
    for (const name of ['a', 'b']) await put(`/app/${name}`, 'old');
    await removeAll();
    async function ask(): Promise<boolean> {
      await put('/app/a', 'theirs');
      await compact();
      return true;
    }
    expect(await withoutStore('undelete /app/ --prefix', { ask })).toMatchObject({
      code: 3,
      stdout: expect.stringContaining('another client'),
    });
    expect(await state()).toBe('a=theirs b=old');
  });

  test('says that it brings back keys, not backups', async () => {
    for (const line of ['20270101T061629333Z-rhb101', 'latest /app/a'])
      expect(await withoutStore(`undelete ${line}`)).toMatchObject({ code: 2, stderr: expect.stringContaining('keys, not backups') });
  });

  test('works with a store that cannot be read', async () => {
    await put('/app/a', 'last');
    await removeAll();
    rmSync(warden.disk, { recursive: true, force: true });
    writeFileSync(warden.disk, 'not a directory');
    const { code } = await withoutStore(`undelete /app/a --yes --from ${join(warden.disk, 'below')}`);
    expect([code, await state()]).toEqual([0, 'a=last']);
  });

  describe('of keys that were written after the newest backup', () => {
    async function loseKeys(): ReturnType<Product['backup']> {
      for (const name of ['a', 'b']) await put(`/app/${name}`, 'old');
      const backup = await warden.backup();
      for (const name of ['b', 'c']) await put(`/app/${name}`, 'new');
      await removeAll();
      return backup;
    }

    test.each(["etcd's history", 'the change log'])('is what `get latest --put` refuses with, if %s has them', async (source) => {
      const backup = await loseKeys();
      if (source === 'the change log') {
        await storeChangesSince(backup, cluster, warden);
        await compact();
      }
      expect(await withStore('get latest /app/b --put --yes')).toMatchObject({
        code: 14,
        stderr: expect.stringContaining('undelete /app/b'),
      });
      const refusal = await withStore('get latest /app/ --put-prefix --yes');
      expect([refusal.code, await state()]).toEqual([14, '']);
      expect((await follow(refusal, 'undelete')).stdout).toContain(source);
      expect(await state()).toBe('a=old b=new c=new');
    });

    test('is not needed for an ID, an unchanged value, or an overwritten key', async () => {
      const { id } = await loseKeys();
      expect(await withStore(`get ${id} /app/b --put --yes`)).toMatchObject({ code: 0 });
      await remove('/app/b');
      expect(await withStore('get latest /app/b --put --yes')).toMatchObject({ code: 0 });
      for (const name of ['a', 'b']) await put(`/app/${name}`, 'bad');
      expect(await withStore('get latest /app/ --put-prefix --yes')).toMatchObject({ code: 0 });
      expect(await state()).toBe('a=old b=old');
    });

    test('finds them in the history of a later backup, which a gap of one revision follows', async () => {
      await loseKeys();
      const backup = await warden.backup();
      if ((await revision()) === BigInt(backup.revision)) await put('/tick', '');
      await cluster.etcdctl(['compact', '--physical', String(BigInt(backup.revision) + 1n)]);
      expect(await withStore('undelete /app/ --prefix --yes')).toMatchObject({ code: 0 });
      expect(await state()).toBe('a=old b=new c=new');
    });

    test('prints the command that finds them in a newer backup under another name', async () => {
      await loseKeys();
      await withoutStore(`backup --to ${warden.disk}`);
      await compact();
      await follow(await withStore('undelete /app/ --prefix --yes'), 'undelete');
      expect(await state()).toBe('a=old b=new c=new');
    });

    test('with --yes, refuses an earlier life of a key while another name has a newer backup', async () => {
      await put('/app/a', 'first');
      await remove('/app/a');
      await warden.backup();
      await put('/app/a', 'second');
      await remove('/app/a');
      await withoutStore(`backup --to ${warden.disk}`);
      await put('/tick', '');
      await compact();
      const refusal = await withStore('undelete /app/a --yes');
      expect([refusal.code, await state()]).toEqual([14, '']);
      await follow(await follow(refusal, 'undelete'), 'undelete[^`]*--revision');
      expect(await state()).toBe('a=second');
    });

    test('says how old the values are if no source has them, and with --yes prints the `get` instead', async () => {
      const { id } = await loseKeys();
      await compact();
      let question = '';
      const declined = await withStore('undelete /app/ --prefix', { ask: async (text) => (question = text) === '' });
      expect([declined.code, question]).toEqual([14, expect.stringMatching(/restore 2 keys from data that is .+ old/)]);
      const refusal = await withStore('undelete /app/ --prefix --yes');
      expect([refusal.code, await state()]).toEqual([14, '']);
      await follow(refusal, `get ${id}`);
      expect(await state()).toBe('a=old b=old');
    });
  });

  test.each(['/app/a', '/app/ --prefix'])('%s --yes refuses a deletion that a gap follows, until it is named', async (target) => {
    await put('/app/a', 'first');
    await remove('/app/a');
    await warden.backup();
    await put('/app/a', 'second');
    await remove('/app/a');
    await put('/tick', '');
    await compact();
    const refusal = await withStore(`undelete ${target} --yes`);
    expect([refusal.code, refusal.stderr, await state()]).toEqual([14, expect.stringContaining('may be a newer deletion'), '']);
    expect([(await follow(refusal, 'undelete')).code, await state()]).toEqual([0, 'a=first']);
  });

  test('--since --yes says that a deletion may be older, also if a gap follows it', async () => {
    await put('/app/done', 'job');
    await remove('/app/done');
    await warden.backup();
    for (const value of ['1', '2']) await put('/tick', value);
    await compact();
    const refusal = await withStore('undelete /app/ --prefix --since 1h --yes');
    expect([refusal.code, refusal.stderr, await state()]).toEqual([14, expect.stringMatching(/may be older\s+than\s+--since/), '']);
  });

  test.each([
    ['old', 14, 'a=old'],
    ['new', 0, 'a=new done=job'],
  ])('after a compaction, recognizes a second run by the value that is back: %s', async (value, code, expected) => {
    await put('/app/done', 'job');
    await put('/app/a', 'old');
    const backup = await warden.backup();
    await remove('/app/done', '/app/a');
    await put('/app/a', value);
    await storeChangesSince(backup, cluster, warden);
    await compact();
    expect([(await withStore('undelete /app/ --prefix --yes')).code, await state()]).toEqual([code, expected]);
  });

  test('names the backups under `default` if the own name has none', async () => {
    await put('/app/a', 'last');
    await removeAll();
    await withoutStore(`backup --to ${warden.disk}`);
    await put('/tick', '');
    await compact();
    const nothing = await withStore('undelete /app/a --yes');
    expect(nothing).toMatchObject({ code: 10, stderr: expect.stringMatching(/has backups under the cluster\s+name\s+default/) });
    await follow(await follow(nothing, 'undelete[^`]*--cluster default'), 'undelete[^`]*--revision');
    expect(await state()).toBe('a=last');
  });

  test("takes another cluster's backup only with --accept-cluster, and only for what etcd lacks", async () => {
    await using other = await startCluster({ minor: minorsUnderTest().at(-1)!, members: 1 });
    await other.etcdctl(['put', '/app/a', 'theirs']);
    const { disk, backup } = product({ directory: temporaryDirectory('other'), cluster: other });
    await backup();
    const unnamed = await runInProcess(['backup', '--to', warden.disk, '--endpoints', other.endpoints[0]!]);
    const nothing = await withStore('undelete /app/a --yes');
    expect([unnamed.code, nothing.code, nothing.stderr]).toEqual([0, 10, expect.not.stringContaining('--cluster default')]);
    const ask = async (): Promise<boolean> => true;
    expect(await withoutStore(`undelete /app/a --from ${disk}`, { ask })).toMatchObject({
      code: 14,
      stderr: expect.stringContaining('--accept-cluster'),
    });
    await put('/app/b', 'ours');
    await remove('/app/b');
    await withoutStore(`undelete /app/ --prefix --from ${disk} --yes`);
    expect(await state()).toBe('b=ours');
    await withoutStore(`undelete /app/a --from ${disk} --accept-cluster`, { ask });
    expect(await state()).toBe('a=theirs b=ours');
  });
});
