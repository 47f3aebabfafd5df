// @programs etcd
/** Tests defragmentation on a small volume, which is a tmpfs in the member's own mount namespace. */
import { readdirSync, rmSync, statfsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { minorsUnderTest, program, type EtcdMinor } from '../../../tools/programs.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { runWarden, WARDEN } from '../../support/run-warden.ts';
import { temporaryDirectory } from '../../support/watchdog.ts';
import { canMount } from '../store/run-child.ts';

const MIB = 1024 * 1024;

function script(directory: string, name: string, line: string): string {
  writeFileSync(join(directory, name), `#!/bin/sh\n${line}\n`, { mode: 0o755 });
  return join(directory, name);
}

/** Starts a member with 4 MiB of keys and an active NOSPACE alarm, on a disk with 2 MiB of free space. */
async function startCramped(minor: EtcdMinor) {
  const [directory, volume] = [temporaryDirectory('room'), temporaryDirectory('volume')];
  const mounted = `mount -t tmpfs -o size=200m,mode=700 none "$0" && exec "$@"`;
  const etcd = script(directory, 'start', `exec unshare -rm sh -c '${mounted}' '${volume}' '${program('etcd', minor)}' "$@"`);
  const programs = { etcd, etcdctl: program('etcdctl', minor) };
  const cluster = await startCluster({ minor, members: 1, programs, dataDir: volume, quotaBackendBytes: 8 * MIB });
  await cluster.fill({ keys: 400, valueBytes: 10_000, compressible: false });
  await cluster.exhaustQuota('history');
  const dataDir = `/proc/${cluster.members[0]!.pid}/root${volume}`;
  const { bavail, bsize } = statfsSync(dataDir);
  writeFileSync(join(dataDir, 'other-files'), Buffer.alloc(bavail * bsize - 2 * MIB));
  // From its own PID namespace, the command sees no etcd on this host.
  const remote = script(directory, 'remote', `exec unshare -rpf --kill-child --mount-proc '${process.execPath}' '${WARDEN}' "$@"`);
  const flags = ['--endpoints', cluster.endpoints[0]!, '--state-dir', join(directory, 'state')];
  return {
    cluster,
    copies: () => readdirSync(join(dataDir, 'member/snap')).filter((name) => name.startsWith('db.tmp')),
    makeRoom: () => rmSync(join(dataDir, 'other-files')),
    onHost: (...args: string[]) => runWarden([...args, ...flags]),
    elsewhere: (...args: string[]) => runWarden([...args, ...flags], { program: remote }),
    [Symbol.asyncDispose]: () => cluster.stop(),
  };
}

const RECOVERY = ['defrag', '--all', '--yes', '--no-coordinate'];
const newest = minorsUnderTest().at(-1)!;

describe.skipIf(!canMount)('a disk without room for the copy', () => {
  test("on the member's host, no defragmentation starts until there is room", async () => {
    await using world = await startCramped(newest);
    const refused = await world.onHost(...RECOVERY);
    expect([refused.code, world.copies()], refused.stdout).toEqual([14, []]);
    expect(refused.stdout).toMatch(/refused \(disk-space\): m1 has [\d.]+ MiB free on its disk[^]*1\. make room on the member's disk/);
    world.makeRoom();
    expect((await world.onHost(...RECOVERY)).code).toBe(0);
  });

  test('elsewhere, one failure pauses the automatic attempts and names the file, until a manual run succeeds', async () => {
    await using world = await startCramped(newest);
    expect((await world.elsewhere('maintain', '--no-coordinate')).stdout).toMatch(/its disk is full[^]*delete \/\S+\/db\.tmp/);

    const status = await world.elsewhere('status', '--cluster-only', '--json');
    const { findings, steps } = status.json<{ findings: unknown[]; steps: { commands: string[] }[] }>();
    expect(findings).toContainEqual(expect.objectContaining({ code: 'defrag-paused', measured: expect.stringContaining('/db.tmp') }));
    expect(steps.flatMap(({ commands }) => commands)).toEqual([]);
    expect((await world.elsewhere('maintain', '--no-coordinate')).stdout).toContain('refused (disk-filled)');

    world.makeRoom();
    const recovered = await world.elsewhere(...RECOVERY);
    expect(recovered.code, recovered.stdout).toBe(0);
    expect((await world.elsewhere('status', '--cluster-only')).stdout).not.toContain('db.tmp');
  });

  test('the failure is recorded even if the member crashes from it', async () => {
    await using world = await startCramped(minorsUnderTest()[0]!);
    expect((await world.elsewhere('maintain', '--no-coordinate')).stdout).toMatch(/its disk is full[^]*delete \/\S+\/db\.tmp/);
  });
});
