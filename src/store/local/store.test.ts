import {
  chmodSync,
  chownSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  truncateSync,
  unlinkSync,
  utimesSync,
  writeFileSync,
  type Stats,
} from 'node:fs';
import { mkdir, open } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { afterEach, onTestFinished, beforeEach, describe, expect, test, vi } from 'vitest';
import { completeSpool } from '../../../test/integration/store/test-spool.ts';
import { failHandles } from '../../../test/support/failing-handle.ts';
import { type ErrnoName, systemError } from '../../../test/support/system-error.ts';
import { createSpool } from '../../archive/spool.ts';
import * as mounts from '../../util/mounts.ts';
import type { Store } from '../types.ts';
import { localError } from './errors.ts';
import type { IdentityReader } from './file-system-identity.ts';
import { openStoreState } from './store-state.ts';
import { acceptStore } from './presence.ts';
import { findMixedOwners } from './owners.ts';
import { resolveRoot } from './root.ts';
import { openLocalStore } from './store.ts';

const { signal } = new AbortController();
let directory: string;
let path: string;
let store: Store;

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'local-store-'));
  path = join(directory, 'backups');
  store = openLocalStore({ type: 'local', name: 'local', path });
});
afterEach(() => {
  vi.restoreAllMocks();
  rmSync(directory, { recursive: true, force: true });
});

const at = (root: string): Store => openLocalStore({ type: 'local', name: 'local', path: root });
const put = (key = 'a/b'): Promise<unknown> => store.put(key, Buffer.from('content'), { signal });

/** Makes a method of all open files fail, like a broken disk. */
async function failing(
  method: 'sync' | 'writeFile' | 'write' | 'read' | 'chmod' | 'stat',
  code: ErrnoName,
): Promise<ReturnType<typeof vi.spyOn>> {
  const handle = await open(directory);
  await handle.close();
  const prototype = Object.getPrototypeOf(handle) as Record<typeof method, () => Promise<never>>;
  return vi.spyOn(prototype, method).mockRejectedValue(systemError(code, method));
}

async function names(prefix = ''): Promise<string[]> {
  const keys: string[] = [];
  for await (const { key } of store.list(prefix, { signal })) keys.push(key);
  return keys;
}

describe('the root of a local store', () => {
  test('is created by the first check or write, but not by a read', async () => {
    store = at(join(directory, 'x/y/z'));
    expect(await names()).toEqual([]);
    expect(await store.head('a', { signal })).toBeUndefined();
    expect(await store.delete('a', { signal })).toEqual({ outcome: 'absent' });
    expect(await store.sweep({ signal, olderThanMs: 0, now: new Date() })).toEqual({ removed: [] });
    expect(existsSync(join(directory, 'x'))).toBe(false);
    await store.check(0, { signal });
    expect(statSync(join(directory, 'x/y/z/.tmp')).mode & 0o777).toBe(0o700);
  });

  test('a file as root is refused', async () => {
    writeFileSync(path, 'a file');
    await expect(store.check(0, { signal })).rejects.toMatchObject({
      code: 'store-unavailable',
      message: `${path} is a file, not a directory`,
    });
    store = at(join(path, 'below'));
    await expect(store.check(0, { signal })).rejects.toMatchObject({ code: 'store-unavailable' });
  });

  test.each(['/etc', '/etc/backups', '/usr/local', '/', '/var', '/proc/self', '/dev'])(
    '%s is a system directory and is refused, directly and through a symlink',
    async (target) => {
      await expect(at(target).check(0, { signal })).rejects.toMatchObject({ code: 'refused' });
      if (existsSync(target)) {
        symlinkSync(target, path);
        await expect(store.check(0, { signal })).rejects.toMatchObject({ code: 'refused' });
        await expect(put()).rejects.toMatchObject({ code: 'refused' });
      }
    },
  );

  test('a symlink to a directory is followed, and a dangling symlink is refused', async () => {
    symlinkSync(join(directory, 'real'), path);
    await expect(put()).rejects.toMatchObject({ code: 'store-unavailable', message: expect.stringContaining('dangling symbolic link') });
    mkdirSync(join(directory, 'real'));
    await put();
    expect(existsSync(join(directory, 'real/a/b'))).toBe(true);
    await store.upload('a/c', completeSpool(join(store.spoolDirectory!, 'spool'), Buffer.from('linked')), { signal });
    expect(existsSync(join(store.spoolDirectory!, 'spool'))).toBe(false);
  });

  test('a directory that is created concurrently is not mistaken for a dangling symlink', async () => {
    for (let i = 0; i < 200; i += 1) {
      const created = join(directory, `created-${i}`);
      const [root] = await Promise.all([resolveRoot(created), mkdir(created)]);
      expect([undefined, created]).toContain(root);
    }
  });

  test('a directory that was removed during use is an error, not an empty store', async () => {
    await put();
    renameSync(path, `${path}-unmounted`);
    const calls = [put('c'), names(), store.head('a/b', { signal }), store.delete('a/b', { signal }), store.check(0, { signal })];
    for (const { status, reason } of (await Promise.allSettled(calls)) as PromiseRejectedResult[]) {
      expect(status).toBe('rejected');
      expect(reason).toMatchObject({ code: 'store-unavailable', message: `${path} was removed while it was in use` });
    }
    renameSync(`${path}-unmounted`, path);
    expect(await names()).toEqual(['a/b']);
  });

  describe('with a state directory', () => {
    const KEYS = ['20261122T100000123Z-k3f9qa', '20261122T110000123Z-k3f9qb', '20261122T120000123Z-k3f9qc'].map(
      (id) => `prod/${id}.r41.json`,
    );
    let mounts: Record<string, string>;
    /** The file system at each mount point. The others offer no proof, like NFS. */
    let fileSystems: Record<string, string>;
    beforeEach(() => {
      mounts = {};
      fileSystems = {};
    });

    const readIdentity: IdentityReader = async (at) => {
      const mark = fileSystems[mounts[at] ?? '/'];
      return { location: at, marks: mark === undefined ? [] : [mark] };
    };

    /** Opens the store as another process would. */
    const reopen = (expireAfterMs?: number): Store =>
      openLocalStore(
        { type: 'local', name: 'local', path, expireAfterMs },
        { stateDir: join(directory, 'state'), mountOf: async (at) => mounts[at] ?? '/', readIdentity },
      );
    const write = (key: string): Promise<unknown> => reopen().put(key, Buffer.from('{}'), { signal });
    const listed = async (): Promise<string[]> => {
      const keys: string[] = [];
      for await (const { key } of reopen().list('prod/', { signal })) keys.push(key);
      return keys;
    };
    const calls: readonly (() => Promise<unknown>)[] = [
      () => reopen().check(0, { signal }),
      () => write(KEYS[2]!),
      listed,
      () => reopen().get(KEYS[0]!, { signal }),
    ];
    const accept = (): Promise<unknown> => acceptStore(path, openStoreState(join(directory, 'state'), path));

    test('a missing directory of several clusters names the backup of none, because each of them reports it', async () => {
      await write(KEYS[0]!);
      await write(KEYS[1]!.replace('prod', 'staging'));
      renameSync(path, `${path}-away`);
      await expect(listed()).rejects.toMatchObject({ message: `${path} is missing: it held 2 backups of 2 clusters` });
    });

    test('a missing directory that held backups is refused until it returns', async () => {
      await write(KEYS[0]!);
      renameSync(path, `${path}-away`);
      for (const call of calls) {
        await expect(call()).rejects.toMatchObject({
          code: 'store-missing',
          message: `${path} is missing: it held the backup 20261122T100000123Z-k3f9qa`,
          hint: expect.stringContaining(`etcd-warden accept-store ${path} --state-dir ${join(directory, 'state')}`),
        });
      }
      expect(existsSync(path)).toBe(false);
      renameSync(`${path}-away`, path);
      await write(KEYS[1]!);
      expect(await listed()).toEqual(KEYS.slice(0, 2));
    });

    test('without a proof of its file system, an empty directory is refused until an operator accepts it', async () => {
      await write(KEYS[0]!);
      renameSync(path, `${path}-away`);
      mkdirSync(join(path, '.tmp'), { recursive: true });
      // Many administrators mark mount points like this.
      writeFileSync(join(path, 'NOT_MOUNTED'), '');
      for (const call of calls)
        await expect(call()).rejects.toMatchObject({ code: 'store-missing', message: expect.stringContaining('is empty') });
      expect(await accept()).toMatchObject({ manifests: [KEYS[0]] });
      await write(KEYS[1]!);
      expect(await listed()).toEqual([KEYS[1]]);
    });

    describe('and a file system that can be recognized', () => {
      beforeEach(() => void (fileSystems['/'] = 'system disk'));

      function recreate(target = path): void {
        rmSync(target, { recursive: true });
        mkdirSync(target);
      }
      async function remarksOf(opened: Store): Promise<unknown> {
        await opened.check(0, { signal });
        return opened.remarks;
      }
      const expectRefusal = async (): Promise<void> => {
        for (const call of calls) await expect(call()).rejects.toMatchObject({ code: 'store-missing' });
      };

      test('another file system at the same mount point is refused, also after the first one was emptied', async () => {
        await write(KEYS[0]!);
        recreate();
        expect(await listed()).toEqual([]);
        fileSystems['/'] = 'other disk';
        await expectRefusal();
      });

      test('a missing directory is refused', async () => {
        await write(KEYS[0]!);
        rmSync(path, { recursive: true });
        await expectRefusal();
      });

      test('after the backups have moved to a new disk, the empty directory below it is refused', async () => {
        await write(KEYS[0]!);
        mounts[path] = path;
        fileSystems[path] = 'new disk';
        await listed();
        delete mounts[path];
        recreate();
        await expectRefusal();
      });

      test("a cluster's own disk must be recognized too", async () => {
        const own = join(path, 'prod');
        mounts[own] = own;
        fileSystems[own] = 'disk of prod';
        await write(KEYS[0]!);
        recreate(own);
        expect(await listed()).toEqual([]);
        delete mounts[own];
        await expectRefusal();
      });

      test('the record of an earlier release is no proof until a listing has completed it', async () => {
        await write(KEYS[0]!);
        const file = join(directory, 'state/stores', readdirSync(join(directory, 'state/stores'))[0]!);
        const earlier = { schema: 1, path, mount: '/', manifests: [KEYS[0]], covered: [], disks: [] };
        expect(JSON.parse(readFileSync(file, 'utf8'))).toMatchObject(earlier);
        writeFileSync(file, JSON.stringify(earlier));
        renameSync(path, `${path}-away`);
        mkdirSync(path);
        await expectRefusal();
        renameSync(`${path}-away`, path);
        await listed();
        recreate();
        expect(await listed()).toEqual([]);
      });

      test('an emptied directory is used, and its loss is reported until it has a new backup', async () => {
        await write(KEYS[0]!);
        await write(KEYS[1]!);
        recreate();
        const message = `${path} was emptied: it held 2 backups, of which the newest is 20261122T110000123Z-k3f9qb; find out what removed its files`;
        expect(await listed()).toEqual([]);
        expect(await remarksOf(reopen())).toEqual([{ code: 'backups-lost', message }]);
        await write(KEYS[2]!);
        expect(await remarksOf(reopen())).toEqual([]);
      });

      test('a store with expireAfter may be emptied without a report', async () => {
        await write(KEYS[0]!);
        recreate();
        expect(await remarksOf(reopen(0))).toEqual([]);
      });
    });

    test('a directory without recorded state is used as it is', async () => {
      await reopen().check(0, { signal });
      rmSync(path, { recursive: true });
      await put(KEYS[0]);
      await write(KEYS[1]!);
      rmSync(join(directory, 'state'), { recursive: true });
      rmSync(path, { recursive: true });
      await write(KEYS[2]!);
      expect(await listed()).toEqual([KEYS[2]]);
    });

    test('a directory that lost only its manifests is accepted', async () => {
      await write(KEYS[0]!);
      await put('prod/20261122T100000123Z-k3f9qa.db.zst');
      rmSync(join(path, KEYS[0]!));
      expect(await listed()).toEqual(['prod/20261122T100000123Z-k3f9qa.db.zst']);
      await write(KEYS[0]!);
    });

    test('different disks with backups may alternate at one mount point', async () => {
      mounts[path] = path;
      await write(KEYS[0]!);
      renameSync(path, `${path}-one`);
      await put(KEYS[1]);
      await write(KEYS[2]!);
      renameSync(path, `${path}-two`);
      renameSync(`${path}-one`, path);
      expect(await listed()).toEqual([KEYS[0]]);
    });

    test('backups that a mount point hides are reported until they are copied', async () => {
      await write(KEYS[0]!);
      await write(KEYS[1]!);
      renameSync(path, `${path}-below`);
      mounts[path] = path;
      await put(KEYS[2]);
      const remarks = async (): Promise<unknown> => {
        const store_ = reopen();
        await store_.check(0, { signal });
        return store_.remarks;
      };
      const message = `a mount point hides these backups: 20261122T100000123Z-k3f9qa, 20261122T110000123Z-k3f9qb; to read them: mount --bind ${directory} /mnt; then copy them: etcd-warden copy --missing --from /mnt/backups --to ${path}`;
      expect(await remarks()).toEqual([{ code: 'covered-backups', message }]);

      // After the disk is unmounted again, the hidden directory is not used as the store.
      renameSync(path, `${path}-disk`);
      renameSync(`${path}-below`, path);
      delete mounts[path];
      await expect(write('prod/20261122T130000123Z-k3f9qd.r41.json')).rejects.toMatchObject({
        code: 'store-missing',
        message: expect.stringContaining(`is no longer on the file system of ${path}`),
      });

      renameSync(path, `${path}-below`);
      renameSync(`${path}-disk`, path);
      mounts[path] = path;
      for (const key of KEYS.slice(0, 2)) await write(key);
      expect(await remarks()).toEqual([]);
    });

    test('after acceptance a new disk starts empty, and hidden backups are still reported', async () => {
      await write(KEYS[0]!);
      renameSync(path, `${path}-below`);
      mkdirSync(path);
      mounts[path] = path;
      await expect(write(KEYS[1]!)).rejects.toMatchObject({
        code: 'store-missing',
        message: expect.stringContaining('the mount point hides older backups'),
      });
      await accept();
      const store_ = reopen();
      const remarks = async (): Promise<unknown> => store_.check(0, { signal }).then(() => store_.remarks);
      await write(KEYS[1]!);
      expect(await remarks()).toMatchObject([{ code: 'covered-backups' }]);
      await accept();
      expect(await remarks()).toEqual([]);
    });

    test.each([
      ['change log segments', `prod/changes/${'0'.repeat(16)}/${'1'.padStart(19, '0')}-${'9'.padStart(19, '0')}-k3f9qa.zst`],
      ['host files', 'prod/20261122T100000123Z-k3f9qa.files.tar.zst.age'],
    ])('an empty directory that replaces one with only %s is refused too', async (_what, key) => {
      await write(key);
      renameSync(path, `${path}-away`);
      mkdirSync(path);
      for (const call of [() => write(key), listed])
        await expect(call()).rejects.toMatchObject({ code: 'store-missing', message: `${path} is empty: it held ${key}` });
      rmSync(path, { recursive: true });
      renameSync(`${path}-away`, path);
      expect(await listed()).toEqual([key]);
      await reopen().delete(key, { signal });
      await reopen().check(0, { signal });
    });

    test('if only the disk of one cluster is not mounted, only that cluster is refused', async () => {
      const own = join(path, 'prod');
      mounts[own] = own;
      await write(KEYS[0]!);
      await write('shop/20261122T100000123Z-k3f9qa.r41.json');
      renameSync(own, `${path}-disk`);
      mkdirSync(own);
      delete mounts[own];
      for (const call of [() => write(KEYS[1]!), listed])
        await expect(call()).rejects.toMatchObject({
          code: 'store-missing',
          message: `${path} is missing the disk of prod: it held the backup 20261122T100000123Z-k3f9qa`,
        });
      await write('shop/20261122T110000123Z-k3f9qa.r41.json');
      // Its backups may have been moved to the disk of the other clusters.
      rmSync(own, { recursive: true });
      renameSync(`${path}-disk`, own);
      await write(KEYS[1]!);
      expect(await listed()).toEqual(KEYS.slice(0, 2));
    });

    test('a store may be empty only if etcd-warden deleted its backups', async () => {
      // The cluster's directory alone would show that the disk is mounted.
      const removeClusterDirectory = (): void => rmSync(join(path, 'prod'), { recursive: true, force: true });
      await write(KEYS[0]!);
      await reopen().delete(KEYS[0]!, { signal });
      removeClusterDirectory();
      expect(await listed()).toEqual([]);
      await write(KEYS[1]!);
      removeClusterDirectory();
      await expect(listed()).rejects.toMatchObject({ code: 'store-missing' });
    });
  });

  test.runIf(process.geteuid?.() === 0)('files that root writes belong to the owner of the store', async () => {
    const service = 61_184;
    await store.put('main/a', Buffer.from('root began it'), { signal });
    expect(statSync(join(path, 'main/a')).uid).toBe(0);
    for (const each of ['', '.tmp', 'main']) chownSync(join(path, each), service, service);
    await store.put('main/checks/b', Buffer.from('by hand'), { signal });
    for (const each of ['main/checks', 'main/checks/b']) expect(statSync(join(path, each))).toMatchObject({ uid: service, gid: service });
  });

  test.runIf(process.geteuid?.() === 0)('a manual first backup leaves a store that the service can use', async () => {
    const service = 61_184;
    chownSync(dirname(path), service, service);
    await store.put('main/a', Buffer.from('by hand'), { signal });
    for (const each of ['', '.tmp', 'main', 'main/a']) expect(statSync(join(path, each))).toMatchObject({ uid: service, gid: service });
  });

  test.runIf(process.geteuid?.() === 0)('a directory of another user is reported with the command that fixes it', async () => {
    await store.put('main/checks/a', Buffer.from('a'), { signal });
    expect(await findMixedOwners(path)).toBeUndefined();
    chownSync(join(path, 'main/checks'), 61_184, 0);
    expect(await findMixedOwners(path)).toBe(
      `${path}/main/checks belongs to uid 61184, but the store belongs to uid 0, which cannot write there: \`chown -R --reference=${path} ${path}\``,
    );
  });

  test('the error names the directory that belongs to another user', async () => {
    vi.spyOn(process, 'geteuid').mockReturnValue(1_000);
    vi.stubEnv('STATE_DIRECTORY', '/var/lib/etcd-warden');
    onTestFinished(() => void vi.unstubAllEnvs());
    const denied = Object.assign(new Error('EACCES: permission denied'), { code: 'EACCES', path: join(path, 'main/checks') });
    expect(await localError(denied, path)).toMatchObject({
      code: 'store-denied',
      hint: expect.stringContaining(`the owner of ${path}/main/checks`),
    });
    // A directory that cannot be created does not exist yet, so the hint names its parent.
    const unmade = Object.assign(denied, { syscall: 'mkdir', path: join(path, '.tmp') });
    expect(await localError(unmade, path)).toMatchObject({ hint: expect.stringContaining(`the owner of ${path}: `) });
  });

  test('the error for a full disk includes the path and the free and needed bytes', async () => {
    await expect(store.check(2 ** 52, { signal })).rejects.toMatchObject({
      code: 'disk-full',
      message: expect.stringMatching(/backups is out of space: \d+ bytes free, \d+ needed/),
    });
  });
});

describe('a network share', () => {
  /** Makes only directory syncs fail, as the kernel does on such a share. */
  async function withoutDirectorySync(code: ErrnoName): Promise<void> {
    const handle = await open(directory);
    const prototype = Object.getPrototypeOf(handle) as { sync: () => Promise<void> };
    const { sync } = prototype;
    await handle.close();
    vi.spyOn(prototype, 'sync').mockImplementation(async function (this: typeof handle) {
      if ((await this.stat()).isDirectory()) throw systemError(code, 'fsync');
      await sync.call(this);
    });
  }

  test.each(['EPERM', 'EACCES', 'EOPNOTSUPP'] as const)(
    'that rejects chmod with %s accepts backups and leaves no temporary file',
    async (code) => {
      await failing('chmod', code);
      await put();
      const spool = await createSpool(join(store.spoolDirectory!, 'spool'), 10);
      await spool.append([Buffer.from('x')]);
      await spool.close();
      unlinkSync(spool.path);
      await store.check(1, { signal });
      expect(readdirSync(store.spoolDirectory!)).toEqual([]);
      expect(store.remarks).toMatchObject([{ code: 'limited-share', message: expect.stringContaining('rejects chmod: backups work') }]);
    },
  );

  test.each(['EINVAL', 'EOPNOTSUPP'] as const)('that returns %s for a directory sync accepts backups', async (code) => {
    await withoutDirectorySync(code);
    await put();
    expect(await store.delete('a/b', { signal })).toEqual({ outcome: 'deleted' });
    await store.check(1, { signal });
    expect(store.remarks).toMatchObject([{ code: 'limited-share', message: expect.stringContaining('cannot sync directories') }]);
  });

  test('a failed directory sync, and a file that cannot be synced, fail the backup', async () => {
    await put();
    await withoutDirectorySync('EIO');
    await expect(put('c/d')).rejects.toMatchObject({ code: 'disk-failed' });
    vi.restoreAllMocks();
    await failing('sync', 'EINVAL');
    await expect(put('e/f')).rejects.toMatchObject({ code: 'disk-failed' });
  });

  /** Makes all open files show one mode, as the mount option `file_mode` does. */
  async function withFileMode(mode: number): Promise<void> {
    const handle = await open(directory);
    await handle.close();
    const prototype = Object.getPrototypeOf(handle) as { stat: () => Promise<Stats> };
    const { stat } = prototype;
    vi.spyOn(prototype, 'stat').mockImplementation(async function (this: typeof handle) {
      const found = await stat.call(this);
      if (found.isFile()) found.mode = (found.mode & ~0o777) | mode;
      return found;
    });
  }

  /** Makes the store look like a share that ignores chmod, below directories that everyone may enter. */
  async function withMountModes(fileMode: string, directoryMode: string): Promise<void> {
    await put();
    for (const each of [directory, path]) chmodSync(each, 0o755);
    chmodSync(store.spoolDirectory!, directoryMode);
    await withFileMode(Number.parseInt(fileMode, 8));
  }

  test.each([
    ['755', '755', true],
    ['640', '750', true],
    ['600', '755', false],
    ['644', '700', false],
    ['604', '750', false],
  ])('that ignores chmod, with file_mode=%s and dir_mode=%s, is exposed to other users: %s', async (fileMode, directoryMode, isExposed) => {
    await withMountModes(fileMode, directoryMode);
    expect(await store.probeIsExposed!({ signal })).toBe(isExposed);
    expect(readdirSync(store.spoolDirectory!)).toEqual([]);
  });

  test('is not exposed on a FUSE mount that other users cannot enter', async () => {
    await withMountModes('644', '755');
    vi.spyOn(mounts, 'readMounts').mockResolvedValue(mounts.parseMounts('50 1 0:42 / / rw - fuse.rclone remote: rw,user_id=0,group_id=0'));
    expect(await store.probeIsExposed!({ signal })).toBe(false);
  });

  test('is not exposed below a private directory', async () => {
    await withMountModes('755', '755');
    chmodSync(directory, 0o700);
    expect(await store.probeIsExposed!({ signal })).toBe(false);
  });

  test.each(['ETCD_WARDEN_IN_IMAGE', 'KUBERNETES_SERVICE_HOST'])('is not exposed in a container with %s', async (variable) => {
    await withMountModes('755', '755');
    vi.stubEnv(variable, '1');
    onTestFinished(() => void vi.unstubAllEnvs());
    expect(await store.probeIsExposed!({ signal })).toBe(false);
  });

  test('is not exposed if other users are meant to read it', async () => {
    await withMountModes('755', '755');
    expect(await openLocalStore({ type: 'local', name: 'local', path, readable: true }).probeIsExposed!({ signal })).toBe(false);
  });

  test('is not suspected on a local disk whose modes the operator has opened', async () => {
    await put();
    for (const name of ['', '.tmp', 'a', 'a/b']) chmodSync(join(path, name), 0o755);
    chmodSync(directory, 0o755);
    expect(await store.probeIsExposed!({ signal })).toBe(false);
    expect(statSync(store.spoolDirectory!).mode & 0o777).toBe(0o755);
  });

  test('has its limitations reported once', async () => {
    const tools = { stateDir: join(directory, 'state') };
    const share = (): Store => openLocalStore({ type: 'local', name: 'local', path }, tools);
    await put();
    await failing('chmod', 'EPERM');
    chmodSync(store.spoolDirectory!, 0o755);
    await withFileMode(0o755);
    const codes: string[][] = [];
    for (const one of [share(), share()]) {
      await one.check(1, { signal });
      codes.push(one.remarks!.map(({ code }) => code));
    }
    expect(codes).toEqual([['limited-share'], []]);
  });
});

describe('symlinks and unexpected files below the root', () => {
  test('symlinks are not followed', async () => {
    await put();
    const outside = join(directory, 'outside');
    mkdirSync(outside);
    writeFileSync(join(outside, 'secret'), 'x');
    symlinkSync(outside, join(path, 'link'));
    symlinkSync(join(outside, 'secret'), join(path, 'a/secret'));
    await expect(put('link/new')).rejects.toMatchObject({ code: 'refused' });
    await expect(store.get('link/secret', { signal })).rejects.toMatchObject({ code: 'refused' });
    await expect(store.get('a/secret', { signal })).rejects.toMatchObject({ code: 'refused' });
    await expect(store.delete('link/secret', { signal })).rejects.toMatchObject({ code: 'refused' });
    expect(await store.head('a/secret', { signal })).toBeUndefined();
    expect(await names()).toEqual(['a/b']);
    expect(readdirSync(outside)).toEqual(['secret']);
  });

  test('a temporary directory that is a symlink is refused', async () => {
    mkdirSync(path);
    symlinkSync(directory, join(path, '.tmp'));
    await expect(put()).rejects.toMatchObject({ code: 'refused' });
  });

  test('a file instead of a directory is an error, and a directory is not an object', async () => {
    await put('a');
    await expect(put('a/b')).rejects.toMatchObject({ code: 'refused' });
    await put('c/d');
    await expect(store.get('c', { signal })).rejects.toMatchObject({ code: 'object-missing' });
    expect(await store.head('c', { signal })).toBeUndefined();
  });

  test('names that are not valid UTF-8 are skipped', async () => {
    await put();
    writeFileSync(Buffer.concat([Buffer.from(`${path}/`), Buffer.of(0xff, 0xfe)]), 'x');
    expect(await names()).toEqual(['a/b']);
  });
});

describe('writing to a broken disk', () => {
  test.each(['EIO', 'ENOSPC', 'EDQUOT'] as const)('%s fails a write without leaving a file', async (code) => {
    await store.check(0, { signal });
    await failing('writeFile', code);
    await expect(put()).rejects.toMatchObject({ code: code === 'EIO' ? 'disk-failed' : 'disk-full' });
    expect(readdirSync(join(path, '.tmp'))).toEqual([]);
    expect(await names()).toEqual([]);
  });

  test.each([
    ['EDQUOT', 'disk-full'],
    ['ESTALE', 'store-unavailable'],
    ['ENOLCK', 'disk-failed'],
  ] as const)('%s, for which Node has no name, is reported by name and with the path', async (name, code) => {
    await failing('writeFile', name);
    await expect(put()).rejects.toMatchObject({ code, message: expect.stringMatching(new RegExp(`^${path} .*${name}`)) });
  });

  test('an upload can be repeated after the store that held the spool has published it', async () => {
    await put();
    const spool = completeSpool(join(store.spoolDirectory!, 'spool'), Buffer.from('snapshot'));
    const second = at(join(directory, 'second'));
    await failing('write', 'EDQUOT');
    await expect(second.upload('data', spool, { signal })).rejects.toMatchObject({ code: 'disk-full' });
    await store.upload('data', spool, { signal });
    vi.restoreAllMocks();
    await second.upload('data', spool, { signal });
    expect(String(await second.get('data', { signal }))).toBe('snapshot');
  });

  test.each(['chmod', 'stat', 'write', 'sync'] as const)('an upload fails after the disk timeout if %s hangs', async (method) => {
    await put();
    const spool = completeSpool(join(directory, 'spool'), Buffer.from('snapshot'));
    const hung = Promise.withResolvers<never>();
    const spy = (await failing(method, 'EIO')).mockReturnValue(hung.promise);
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
    onTestFinished(() => void vi.useRealTimers());
    const outcome = Promise.allSettled([store.upload('data', spool, { signal })]);
    while (spy.mock.calls.length === 0) await setImmediate();
    await vi.advanceTimersByTimeAsync(method === 'sync' ? 600_000 : 120_000);
    expect(await outcome).toMatchObject([{ reason: { code: 'disk-failed', message: expect.stringContaining('has not responded') } }]);
  });

  test('an upload that waits for its spool has no timeout', async () => {
    await put();
    const spool = await createSpool(join(directory, 'spool'), 10);
    const onProgress = vi.fn<() => void>();
    await spool.append([Buffer.from('slow')]);
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
    onTestFinished(() => void vi.useRealTimers());
    const uploading = store.upload('data', spool, { signal, onProgress });
    while (onProgress.mock.calls.length === 0) await setImmediate();
    await vi.advanceTimersByTimeAsync(3_600_000);
    spool.end();
    expect(await uploading).toMatchObject({ size: 4 });
    await spool.remove();
  });

  test('a spool that cannot be read is not blamed on the store that reads it', async () => {
    const spool = completeSpool(join(directory, 'spool'), Buffer.from('snapshot'));
    await failing('read', 'EACCES');
    const message = expect.stringContaining(`cannot read the spool ${spool.path}: `);
    await expect(store.upload('data', spool, { signal })).rejects.toMatchObject({ code: 'disk-failed', message });
  });

  test('EIO on fsync fails a write without a second fsync', async () => {
    await put('first');
    const sync = await failing('sync', 'EIO');
    await expect(put()).rejects.toMatchObject({ code: 'disk-failed' });
    expect(sync).toHaveBeenCalledTimes(1);
    const spool = completeSpool(join(store.spoolDirectory!, 'spool'), Buffer.from('x'));
    sync.mockClear();
    await expect(store.upload('second', spool, { signal })).rejects.toMatchObject({ code: 'disk-failed' });
    await expect(store.upload('third', completeSpool(join(directory, 'elsewhere'), Buffer.from('x')), { signal })).rejects.toMatchObject({
      code: 'disk-failed',
    });
    expect(sync).toHaveBeenCalledTimes(2);
    expect(await names()).toEqual(['first']);
    expect(readdirSync(join(path, '.tmp'))).toEqual(['spool']);
  });

  test('EIO on read is reported', async () => {
    await put();
    await failing('read', 'EIO');
    await expect(store.get('a/b', { signal })).rejects.toMatchObject({
      code: 'disk-failed',
      message: expect.stringContaining('input/output'),
    });
  });
});

describe('reading', () => {
  test('a reader that stops early leaves no file open, although the next block is being read', async () => {
    await mkdir(path, { recursive: true });
    const file = join(path, 'large');
    writeFileSync(file, Buffer.alloc(3 * 2 ** 20 + 5, 'x'));
    const openFiles = (): string[] =>
      readdirSync('/proc/self/fd').flatMap((fd) => {
        try {
          return [readlinkSync(`/proc/self/fd/${fd}`)];
        } catch {
          return []; // the descriptor of this listing
        }
      });
    for await (const block of store.stream('large', { signal })) {
      expect(block.length).toBe(2 ** 20);
      expect(openFiles()).toContain(file);
      break;
    }
    expect(openFiles()).not.toContain(file);
    const lengths: number[] = [];
    for await (const block of store.stream('large', { signal })) lengths.push(block.length);
    expect(lengths).toEqual([2 ** 20, 2 ** 20, 2 ** 20, 5]);
  });

  test('a file that is truncated while it is being read is an error', async () => {
    await mkdir(path, { recursive: true });
    const file = join(path, 'large');
    writeFileSync(file, Buffer.alloc(4 * 2 ** 20, 'x'));
    const read = async (): Promise<void> => {
      for await (const _ of store.stream('large', { signal })) truncateSync(file, 2 ** 20);
    };
    await expect(read()).rejects.toMatchObject({ code: 'verification-failed' });
  });
});

describe('deleting', () => {
  test('empty directories are removed', async () => {
    await put('checks/one/x');
    await put('checks/two/x');
    await store.delete('checks/one/x', { signal });
    expect(readdirSync(join(path, 'checks'))).toEqual(['two']);
  });

  test('a file that another process deleted is absent', async () => {
    await put();
    unlinkSync(join(path, 'a/b'));
    expect(await store.delete('a/b', { signal })).toEqual({ outcome: 'absent' });
  });
});

describe('the sweep of temporary files', () => {
  /** The prefix of the names that this process uses. */
  const own = `warden-${process.pid}`;

  test('only our own files whose process has exited are removed', async () => {
    await put();
    const temporary = store.spoolDirectory!;
    const { temporaryName } = await import('../../disk/temporary-files.ts');
    const live = temporaryName();
    const [, pid, start, pidScope] = /^warden-(\d+)-(\d+)-([0-9a-f]+)-/.exec(live)!;
    const dead = `warden-${pid}-${Number(start) - 1}-${pidScope}-000000000000`; // the PID was reused
    const gone = `warden-4194999-1-${pidScope}-000000000000`; // above the highest possible PID
    const elsewhere = `${own}-${start}-00000000-000000000000`; // another host or container
    const foreign = ['x', 'tmp-1', 'warden-1', `${dead}.bak`, '.nfs0001'];
    const old = new Date(Date.now() - 7_200_000);
    for (const name of [live, dead, gone, elsewhere, `${elsewhere.slice(0, -1)}1`, ...foreign]) {
      writeFileSync(join(temporary, name), 'x');
      utimesSync(join(temporary, name), old, old);
    }
    utimesSync(join(temporary, elsewhere), new Date(), new Date());
    mkdirSync(join(temporary, `warden-1-1-${pidScope}-00000000000d`));
    symlinkSync('/etc/passwd', join(temporary, `warden-1-1-${pidScope}-00000000000e`));

    const { removed } = await store.sweep({ signal, olderThanMs: 3_600_000, now: new Date() });
    expect(removed.map(({ name }) => name.slice(temporary.length + 1)).sort()).toEqual([`${elsewhere.slice(0, -1)}1`, dead, gone].sort());
    expect(readdirSync(temporary)).toHaveLength(foreign.length + 4);
    expect(await names()).toEqual(['a/b']);
  });

  test.runIf(process.getuid?.() === 0)('a temporary file of another user stays', async () => {
    await put();
    const { temporaryName } = await import('../../disk/temporary-files.ts');
    const name = temporaryName().replace(/-\d+-/, '-1-');
    const { chownSync } = await import('node:fs');
    writeFileSync(join(store.spoolDirectory!, name), 'x');
    chownSync(join(store.spoolDirectory!, name), 65_534, 65_534);
    expect(await store.sweep({ signal, olderThanMs: 0, now: new Date(Date.now() + 1e9) })).toEqual({ removed: [] });
  });

  test('an unreadable temporary directory is an error, and does not count as empty', async () => {
    await put();
    rmSync(store.spoolDirectory!, { recursive: true });
    expect(await store.sweep({ signal, olderThanMs: 0, now: new Date() })).toEqual({ removed: [] });
    writeFileSync(store.spoolDirectory!, 'a file');
    await expect(store.sweep({ signal, olderThanMs: 0, now: new Date() })).rejects.toMatchObject({ code: 'store-unavailable' });
    chmodSync(store.spoolDirectory!, 0o600);
  });
});

test('an object that cannot be examined leaves no file open', async () => {
  const { signal } = new AbortController();
  const examined = openLocalStore(
    { type: 'local', name: 'local', path: join(directory, 'examined') },
    { stateDir: join(directory, 'state') },
  );
  await examined.put('prod/object', Buffer.from('x'), { signal });
  const areOpen = await failHandles('stat', 'EIO');
  await expect(examined.get('prod/object', { signal })).rejects.toThrow('EIO');
  expect(new Set(areOpen())).toEqual(new Set([false]));
});
