// @programs etcd-3.6
/**
 * Tests real labels on real files. The file system stores the attribute security.selinux, so chcon and stat work on a
 * kernel without SELinux too. Such a kernel only lacks the directory that indicates SELinux, which the test creates in
 * its own mount namespace.
 */
import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { startCluster } from '../../support/etcd/cluster.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';
import type { BuildSpec, BuildReport } from './build-child.ts';
import type { LabelSpec } from './label-child.ts';

const BUILD = join(import.meta.dirname, 'build-child.ts');
const REPLACE = join(import.meta.dirname, 'label-child.ts');
const LABEL = 'system_u:object_r:container_file_t:s0:c7,c11';
/** Creates the parts of the SELinux file system that etcd-warden checks. */
const WITH_SELINUX = 'mount -t tmpfs none /sys/fs && mkdir -p /sys/fs/selinux/booleans && exec "$@"';
const IS_ROOT = process.geteuid?.() === 0;
const NAMESPACE = ['unshare', ...(IS_ROOT ? [] : ['--user', '--map-root-user']), '--mount', 'sh', '-c', WITH_SELINUX, 'sh'] as const;

let directory: string;
beforeEach(() => {
  directory = temporaryDirectory('labels');
  return () => removeDirectory(directory);
});
const at = (...names: string[]): string => join(directory, ...names);

function run(argv: readonly string[]): string {
  const [command, ...args] = [...NAMESPACE, ...argv];
  const { stdout, stderr, status } = spawnSync(command, args, { encoding: 'utf8', timeout: 60_000 });
  if (status !== 0) throw new Error(`${argv.join(' ')} exited with code ${status}: ${stderr}`);
  return stdout;
}

/** @returns an empty string if the file has no label */
function readLabel(path: string): string {
  return spawnSync('stat', ['-c', '%C', path], { encoding: 'utf8' }).stdout.trim();
}

function canLabel(): boolean {
  const probe = temporaryDirectory('label');
  try {
    run(['chcon', LABEL, probe]);
    return readLabel(probe) === LABEL;
  } catch {
    return false;
  } finally {
    removeDirectory(probe);
  }
}
const CAN_LABEL = canLabel();

/** Lists a directory and everything below it. */
function listTree(path: string): string[] {
  return [path, ...readdirSync(path, { recursive: true }).map((name) => join(path, String(name)))];
}

describe.each([CAN_LABEL ? 'the SELinux label' : 'the SELinux label (not checked, because labels cannot be set on this host)'])(
  '%s',
  () => {
    let common: string;
    let snapshot: string;
    beforeAll(async () => {
      common = temporaryDirectory('labelled');
      snapshot = join(common, 'snapshot.db');
      await using cluster = await startCluster({ minor: '3.6' });
      await cluster.fill({ keys: 20, valueBytes: 100, seed: 1 });
      await cluster.etcdctl(['snapshot', 'save', snapshot]);
      return () => removeDirectory(common);
    });

    function createOldData(dataDir: string, walDir: string): void {
      mkdirSync(join(dataDir, 'member/snap'), { recursive: true });
      mkdirSync(walDir, { recursive: true });
      writeFileSync(join(dataDir, 'member/snap/db'), 'old');
      writeFileSync(join(walDir, '0000000000000000-0000000000000000.wal'), 'old');
      if (CAN_LABEL) run(['chcon', '--recursive', LABEL, dataDir, walDir]);
    }

    function restore(changes: Partial<BuildSpec>): BuildReport {
      const spec: BuildSpec = {
        snapshot,
        initialCluster: 'm1=http://127.0.0.1:2380',
        targets: [{ member: 'm1', dataDir: at('m1') }],
        scratchDirectory: common,
        replace: true,
        ...changes,
      };
      const argv = [process.execPath, BUILD, JSON.stringify(spec)];
      if (CAN_LABEL) return JSON.parse(run(argv)) as BuildReport;
      return JSON.parse(execFileSync(argv[0]!, argv.slice(1), { encoding: 'utf8' })) as BuildReport;
    }

    test('of a data directory is applied to all restored files, and that of a WAL directory to the new WAL', () => {
      createOldData(at('m1'), at('m1/member/wal'));
      expect(restore({})).toMatchObject({ ok: true });
      createOldData(at('m2'), at('wal'));
      expect(restore({ targets: [{ member: 'm1', dataDir: at('m2'), walDir: at('wal') }] })).toMatchObject({ ok: true });
      const all = ['m1', 'm2', 'wal'].flatMap((name) => listTree(at(name)));
      expect(all.filter((path) => path.endsWith('/db'))).toHaveLength(2);
      expect(all.filter((path) => path.endsWith('.wal'))).toHaveLength(2);
      if (CAN_LABEL) expect(all.filter((path) => readLabel(path) !== LABEL)).toEqual([]);
    });

    test('is kept with any --owner, and is not set if nothing is replaced', () => {
      createOldData(at('m1'), at('m1/member/wal'));
      // A non-root user is root in the user namespace, which has no other users.
      const owner = IS_ROOT
        ? { uid: 4242, gid: 4243 }
        : CAN_LABEL
          ? { uid: 0, gid: 0 }
          : { uid: process.getuid!(), gid: process.getgid!() };
      expect(restore({ owner })).toMatchObject({ ok: true });
      expect(restore({ owner, targets: [{ member: 'm1', dataDir: at('new') }] })).toMatchObject({ ok: true });
      if (CAN_LABEL) expect(listTree(at('m1')).filter((path) => readLabel(path) !== LABEL)).toEqual([]);
      expect(readLabel(at('new'))).not.toBe(LABEL);
      if (IS_ROOT)
        expect(
          listTree(at('m1'))
            .map((path) => statSync(path))
            .filter(({ uid, gid }) => uid !== 4242 || gid !== 4243),
        ).toEqual([]);
    });

    test('is kept on the directory that a replaced member leaves behind, and on a modified file', () => {
      createOldData(at('m1'), at('m1/member/wal'));
      writeFileSync(at('etcd.env'), 'ETCD_INITIAL_CLUSTER_STATE=new\n');
      if (CAN_LABEL) run(['chcon', LABEL, at('etcd.env')]);
      const spec: LabelSpec = { dataDir: at('m1'), file: at('etcd.env') };
      const argv = [process.execPath, REPLACE, JSON.stringify(spec)];
      if (CAN_LABEL) run(argv);
      else execFileSync(argv[0]!, argv.slice(1));
      expect(readdirSync(at('m1'))).toEqual([]);
      expect(existsSync(at('m1.replaced-NOW/member/snap/db'))).toBe(true);
      expect(readFileSync(at('etcd.env'), 'utf8')).toBe('changed\n');
      if (CAN_LABEL) expect([at('m1'), at('etcd.env')].map(readLabel)).toEqual([LABEL, LABEL]);
    });
  },
);
