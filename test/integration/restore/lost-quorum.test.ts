// @programs etcd etcd-3.6
/** Tests that `recover --plan` finds the newest data, and that `restore --plan` plans what is named. */
import { rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { type Cluster, STABLE_LEADER, startCluster } from '../../support/etcd/cluster.ts';
import type { LossAccount } from '../../../src/restore/loss/account/types.ts';
import { splitCommand } from '../../../src/suggest/complete.ts';
import { program } from '../../../tools/programs.ts';
import type { Member } from '../../support/etcd/member.ts';
import type { PrintedPlan } from '../../support/restore/follow-plan.ts';
import { run, until } from '../../support/processes.ts';
import { WARDEN } from '../../support/run-warden.ts';
import { runInProcess } from '../../support/run-in-process.ts';
import { screenOf } from '../../support/screens.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

let directory: string;
beforeEach(() => {
  directory = temporaryDirectory('lost-quorum');
});
afterEach(() => removeDirectory(directory));

async function backUpAndWrite(cluster: Cluster, flags: readonly string[] = []): Promise<void> {
  const backup = await runInProcess(['backup', '--endpoints', cluster.endpoints.join(','), '--to', join(directory, 'store'), ...flags]);
  expect(backup).toMatchObject({ code: 0 });
  await cluster.etcdctl(['put', 'unsaved', 'x']);
}

interface Planned extends PrintedPlan {
  readonly outcome: string;
  readonly loss: LossAccount;
  readonly keepCommand: string;
  readonly warnings: readonly string[];
}

function flagsAt({ endpoint, dataDir }: Member): string[] {
  return [
    '--platform',
    'plain',
    '--from',
    join(directory, 'store'),
    '--endpoints',
    endpoint,
    '--data-dir',
    join(dirname(dataDir), '{member}'),
  ];
}

async function planOf(...args: readonly string[]): Promise<Planned> {
  const plan = await runInProcess([...args, '--json']);
  expect(plan.code, plan.stdout).toBe(0);
  return plan.json<Planned>();
}

const argsOf = (line: string): readonly string[] => splitCommand(line).words.slice(1);
const recoverOf = ({ steps }: Planned): string => steps.find(({ name }) => name === 'recover')!.commands.join();

describe('recover --plan', () => {
  test('uses the data of a survivor that still reports a leader', async () => {
    await using cluster = await startCluster({ minor: '3.6', members: 3, flags: STABLE_LEADER });
    await backUpAndWrite(cluster);
    const survivor = await cluster.leader();
    const revision = String(await cluster.revision());
    await Promise.all((await cluster.followers()).map((member) => member.kill('SIGKILL')));
    const flags = [...flagsAt(survivor), '--request-timeout', '2s'];
    const [newest, named] = await Promise.all([planOf('recover', '--plan', ...flags), planOf('restore', '--latest', '--plan', ...flags)]);
    expect(newest.newest.sources[0]).toMatchObject({ kind: 'member', name: survivor.name, revision });
    expect(named.loss.givenUp).toContainEqual(expect.objectContaining({ certainty: 'lost', kind: 'member', until: revision }));
    expect(named.keepCommand).toMatch(/^etcd-warden recover --plan /);
    expect(newest.steps.map(({ name }) => name)).toEqual(['stop-others', 'recover', 'restart-caches', 'join', 'join']);
    expect(recoverOf(newest)).toContain(`--member ${survivor.name} --data-dir ${survivor.dataDir}`);
    const { text } = await screenOf(['recover', '--plan', ...flags]);
    expect(text.trimEnd().split('\n').length, text).toBeLessThanOrEqual(40);
  });

  test('warns of a survivor on another host that the endpoints do not name', async () => {
    await using cluster = await startCluster({ minor: '3.6', members: 3, flags: STABLE_LEADER });
    await backUpAndWrite(cluster);
    const survivor = await cluster.leader();
    const lost = await cluster.followers();
    await Promise.all(lost.map((member) => member.kill('SIGKILL')));
    // A PID namespace hides the survivor's process, and thus its disk.
    const remote = ['-rpf', '--kill-child', '--mount-proc', process.execPath, WARDEN];
    const where = ['--from', join(directory, 'store'), '--endpoints', lost[0]!.endpoint, '--data-dir', join(directory, '{member}')];
    const plan = await run('unshare', [...remote, 'recover', '--plan', '--platform', 'plain', ...where]);
    expect(plan).toContain(`warning: a running member may have newer data: ${survivor.name} accepts connections at its peer URL`);
  });

  test('restores nothing if only a minority is lost, and names the command that goes back', async () => {
    await using cluster = await startCluster({ minor: '3.6', members: 3, flags: STABLE_LEADER });
    await backUpAndWrite(cluster);
    const revision = String(await cluster.revision());
    const [lost, remaining] = await cluster.followers();
    await lost!.kill('SIGKILL');
    const plan = await planOf('recover', '--plan', ...flagsAt(remaining!));
    expect(plan.outcome).toBe('healthy');
    expect(plan).not.toHaveProperty('members');

    const back = await planOf(...argsOf(plan.steps.at(-1)!.commands[0]!));
    expect(back.source.kind).toBe('backup');
    expect(back.loss.givenUp[0]).toMatchObject({ certainty: 'lost', kind: 'cluster', until: revision });
    expect(back.keepCommand).toMatch(/^etcd-warden backup --to /);
  });

  test('restores nothing if a healthy cluster rejects the read for lack of credentials', async () => {
    await using cluster = await startCluster({ minor: '3.4', auth: true });
    const passwordFile = join(directory, 'password');
    writeFileSync(passwordFile, 'root', { mode: 0o600 });
    await backUpAndWrite(cluster, ['--user', 'root', '--password-file', passwordFile]);
    expect((await planOf('recover', '--plan', ...flagsAt(cluster.members[0]!))).outcome).toBe('healthy');
  });
});

test('with etcd stopped, a plan of the latest backup starts with the writes that it gives up, and the command that keeps them', async () => {
  await using cluster = await startCluster({ minor: '3.6' });
  await backUpAndWrite(cluster);
  const member = cluster.members[0]!;
  const revision = String(await cluster.revision());
  await member.kill('SIGTERM');
  const flags = [...flagsAt(member), '--without', '/cache/', '--no-bump'];

  for (const name of ['restore', 'recover']) {
    const plan = await planOf(name, '--latest', '--plan', ...flags);
    expect(plan.source.kind).toBe('backup');
    expect(plan.loss.givenUp).toContainEqual(expect.objectContaining({ certainty: 'lost', name: member.dataDir, until: revision }));
  }

  const { stdout } = await runInProcess(['restore', 'latest', '--plan', ...flags]);
  expect(stdout).toMatch(/^lost .*\n +the writes of revision/);
  const kept = await planOf(...argsOf(/^ +(etcd-warden .*)$/m.exec(stdout)![1]!));
  expect(kept.newest.sources[0]).toMatchObject({ kind: 'disk', revision });
  expect(recoverOf(kept)).toMatch(/ --without \/cache\/ .*--no-bump| --no-bump .*--without \/cache\//);

  // Only a plan without a source may do without the stores.
  rmSync(join(directory, 'store'), { recursive: true });
  expect((await runInProcess(['restore', '--latest', '--plan', ...flags])).code).toBe(1);
  const alone = await planOf('recover', '--plan', '--accept-missing-writes', '--etcd', program('etcd', '3.6'), ...flags);
  expect(alone.warnings[0]).toContain('made without the stores');
  expect(recoverOf(alone)).toContain(`--accept-missing-writes --etcd ${program('etcd', '3.6')}`);
});

test('the plan of a join is the same command without --plan', async () => {
  const args = ['recover', '--join', 'http://127.0.0.1:1', '--data-dir', directory, '--platform', 'plain'];
  expect((await planOf(...args, '--plan')).steps.map(({ commands }) => commands)).toEqual([[`etcd-warden ${args.join(' ')}`]]);
});

test('`status` takes a backup without quorum for lost writes only if older data was restored, also after a compaction', async () => {
  await using cluster = await startCluster({ minor: '3.6', members: 3, flags: STABLE_LEADER });
  await backUpAndWrite(cluster);
  const [store, older, newest] = ['store', 'older.db', 'newest.db'].map((name) => join(directory, name)) as [string, string, string];
  const survivor = await cluster.leader();
  expect(await runInProcess(['export', 'latest', older, '--from', store])).toMatchObject({ code: 0 });
  await Promise.all((await cluster.followers()).map((member) => member.kill('SIGKILL')));
  const safetyBackup = ['backup', '--accept-no-quorum', '--endpoints', survivor.endpoint, '--to', store];
  await until(async () => (await runInProcess(safetyBackup)).stderr.includes('has no quorum'), 'the survivor kept its quorum');
  await survivor.kill('SIGTERM');
  const etcd = ['--etcd', program('etcd', '3.6')];
  expect(await runInProcess(['export', survivor.dataDir, newest, ...etcd])).toMatchObject({ code: 0 });

  const { name, peer, dataDir, endpoint } = survivor;
  const withoutDirectory = await runInProcess(['restore', newest, '--plan', '--endpoints', endpoint]);
  expect(withoutDirectory).toMatchObject({ code: 14, stderr: expect.stringMatching(/add --data-dir.*set restore\.dataDir/) });

  const writeAndCompact = async (): Promise<void> => {
    for (let count = 0; count < 10; count += 1) await cluster.etcdctl(['put', 'new', '1']);
    const { header } = JSON.parse(await cluster.etcdctl(['get', 'new', '-w', 'json'])) as { header: { revision: number } };
    await cluster.etcdctl(['compact', String(header.revision)]);
  };
  const statusAfter = async (file: string): Promise<string> => {
    const target = ['--initial-cluster', `${name}=${peer}`, '--data-dir', dataDir, '--replace'];
    expect(await runInProcess(['restore', file, ...target])).toMatchObject({ code: 0 });
    await survivor.restart();
    if (file === older) await writeAndCompact();
    const status = await runInProcess(['status', '--endpoints', endpoint, '--from', store]);
    await survivor.kill('SIGTERM');
    expect(status).toMatchObject({ code: 1, stdout: expect.stringContaining('do not belong to this cluster') });
    return status.stdout;
  };
  expect(await statusAfter(newest)).not.toContain('the stores have writes');
  expect(await statusAfter(older)).toContain('the stores have writes');
});
