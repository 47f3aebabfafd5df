// @programs etcd-3.4 etcd-3.6 strace
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { newCluster, parseInitialCluster } from '../../../src/restore/build/identity.ts';
import { encodeWal, WAL_FILE_BYTES, WAL_FILE_NAME } from '../../../src/restore/build/directory/raft-files.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { DiskModel, type DiskState } from '../../support/stores/power-loss.ts';
import { traceCalls, type Call } from '../../support/strace.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';
import type { BuildSpec, BuildReport } from './build-child.ts';

const CHILD = join(import.meta.dirname, 'build-child.ts');
const INITIAL_CLUSTER = 'm1=http://127.0.0.1:2380';
/**
 * These names are as long as the name of a new WAL file. There are two, so that the start of the old WAL can be
 * distinguished from its end.
 */
const OLD_LOGS = ['0000000000000007-0000000000000abc.wal', '0000000000000008-0000000000000def.wal'];

let common: string;
let snapshot: string;
beforeAll(async () => {
  common = temporaryDirectory('restore-power');
  snapshot = join(common, 'snapshot.db');
  await using cluster = await startCluster({ minor: '3.4', members: 1 });
  await cluster.etcdctl(['put', 'a', 'b']);
  await cluster.etcdctl(['snapshot', 'save', snapshot]);
  return () => removeDirectory(common);
});

/**
 * Creates the files of a member that has run, and traces a restore over them. The WAL is in a separate directory or in
 * the data directory.
 */
async function traceRestore(walDir: boolean): Promise<{ root: string; disks: DiskModel[]; calls: Call[] }> {
  const base = temporaryDirectory('restore-power');
  onTestFinished(() => removeDirectory(base));
  const root = join(base, 'disk');
  const logs = walDir ? join(root, 'logs') : join(root, 'm1/member/wal');
  for (const directory of [join(root, 'm1/member/snap'), logs]) mkdirSync(directory, { recursive: true });
  writeFileSync(join(root, 'm1/member/snap/db'), 'old database');
  for (const name of OLD_LOGS) writeFileSync(join(logs, name), `old ${name}`);
  const disks = [new DiskModel(root), new DiskModel(root, 'file'), new DiskModel(root, 'folder')];
  const spec: BuildSpec = {
    snapshot,
    initialCluster: INITIAL_CLUSTER,
    targets: [{ member: 'm1', dataDir: join(root, 'm1'), ...(walDir ? { walDir: logs } : {}) }],
    scratchDirectory: base,
    replace: true,
  };
  const command = [process.execPath, CHILD, JSON.stringify(spec)];
  const { calls, stdout } = await traceCalls(command, { PATH: process.env['PATH'] }, join(base, 'trace'));
  expect(JSON.parse(stdout) as BuildReport).toMatchObject({ ok: true });
  return { root, disks, calls };
}

describe.each([
  ['in the data directory', false, 'm1/member/wal/'],
  ['in a separate directory', true, 'logs/'],
])('a power loss while replacing a member whose WAL is %s', (_, walDir, logs) => {
  test('at any system call, etcd starts on the complete old data, on the complete new data or not at all, and no old data is lost', async () => {
    const { root, disks, calls } = await traceRestore(walDir);
    const newDatabase = readFileSync(join(root, 'm1/member/snap/db'));
    const cluster = newCluster(parseInitialCluster(INITIAL_CLUSTER), 'token');
    const newLog = encodeWal(cluster.members[0]!, cluster, '3.6');

    function problemOf({ files }: DiskState, reported: boolean): string | undefined {
      const texts = new Set([...files.values()].map((bytes) => (bytes !== null && bytes.length < 100 ? bytes.toString() : '')));
      const lost = ['old database', ...OLD_LOGS.map((name) => `old ${name}`)].filter((text) => !texts.has(text));
      if (lost.length > 0) return `lost: ${lost.join()}`;
      const database = files.get('m1/member/snap/db');
      const found = [...files.keys()].filter((path) => path.startsWith(logs)).map((path) => path.slice(logs.length));
      const logsHere = found.filter((name) => /^[0-9a-f]{16}-[0-9a-f]{16}\.wal$/.test(name)).sort();
      const isOld = database?.toString() === 'old database';
      if (logsHere.includes(WAL_FILE_NAME)) {
        const bytes = files.get(`${logs}${WAL_FILE_NAME}`);
        if (bytes?.length !== WAL_FILE_BYTES || !bytes.subarray(0, newLog.length).equals(newLog)) return 'the new log is incomplete';
        if (logsHere.length > 1) return 'old and new logs';
        if (database?.equals(newDatabase) !== true) return 'the new log without its database';
        if (!files.has('m1/member/snap/0000000000000001-0000000000000001.snap')) return 'no .snap file';
        return reported && found.includes('unfinished-restore.wal') ? 'success was reported, but the restore is unfinished' : undefined;
      }
      if (reported) return 'success was reported, but the new log is missing';
      if (logsHere.length > 0) {
        // With the old database, etcd either handles the end of the old log correctly or rejects it. The start of the
        // log alone would yield an older state.
        if (!isOld) return 'an old log without its database';
        return logsHere.at(-1) === OLD_LOGS.at(-1) ? undefined : 'the old log without its end';
      }
      if (database === undefined && !walDir) return undefined;
      return found.includes('unfinished-restore.wal') ? undefined : 'the log is missing, and nothing prevents etcd from starting';
    }

    function problemsOn(disk: DiskModel): { readonly problems: ReadonlySet<string>; readonly states: number } {
      const problems = new Set<string>();
      const seen = new Set<string>();
      for (const call of calls) {
        if (!disk.apply(call)) continue;
        for (const state of disk.afterPowerLoss()) {
          const stateKey = `${state.key}\n${disk.reported}`;
          if (seen.has(stateKey)) continue;
          seen.add(stateKey);
          const problem = problemOf(state, disk.reported);
          if (problem !== undefined) problems.add(`${problem} (${state.description}):\n${state.key}`);
        }
      }
      return { problems, states: seen.size };
    }

    const [disk, withoutFiles, withoutDirectories] = disks as [DiskModel, DiskModel, DiskModel];
    const { problems, states } = problemsOn(disk);
    expect([...problems]).toEqual([]);
    expect(states).toBeGreaterThan(30);
    // Replay the same calls on disks that ignore file syncs or directory syncs. The check must find problems on both.
    expect(problemsOn(withoutFiles).problems.size).toBeGreaterThan(0);
    expect(problemsOn(withoutDirectories).problems.size).toBeGreaterThan(0);
  });
});
