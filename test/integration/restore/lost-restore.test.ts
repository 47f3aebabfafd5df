// @programs etcd-3.6
/** The first backup after a restore is emptied if the member has lost its disk, and never after a correct restore. */
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { variants } from '../../../tools/programs.ts';
import { type PlainEtcd, startEmptyLike, startPlainEtcd } from '../../support/etcd/plain-etcd.ts';
import { runInProcess } from '../../support/run-in-process.ts';
import { runWarden } from '../../support/run-warden.ts';
import { temporaryDirectory } from '../../support/watchdog.ts';

interface Listed {
  readonly backups: readonly { readonly id: string; readonly emptiedAfter?: string }[];
  readonly generations: readonly { readonly accepted: boolean }[];
}

/** Backs up an etcd with these writes, and restores it. */
async function restoreAfter(write: (etcd: PlainEtcd) => Promise<unknown>, flags: readonly string[] = []) {
  const directory = temporaryDirectory('lost-restore');
  const [store, dataDir] = [join(directory, 'store'), join(directory, 'restored')];
  const target = ({ endpoint }: PlainEtcd) => ['--endpoints', endpoint, '--to', store, '--state-dir', join(directory, 'state')];
  async function own(starting: Promise<PlainEtcd>): Promise<PlainEtcd> {
    const etcd = await starting;
    onTestFinished(() => etcd.stop());
    return etcd;
  }
  const original = await own(startPlainEtcd('3.6', join(directory, 'original')));
  await write(original);
  const good = (await runInProcess(['backup', ...target(original), '--json'])).json<{ id: string }>().id;
  await original.stop();

  const member = ['--name', 'default', '--initial-cluster', 'default=http://127.0.0.1:1', '--endpoints', original.endpoint];
  async function restore(into: string): Promise<void> {
    const restored = await runInProcess(['restore', good, '--from', store, '--data-dir', into, ...member, ...flags]);
    expect(restored.code, restored.stderr).toBe(0);
  }
  await restore(dataDir);
  const list = async (): Promise<Listed> => (await runInProcess(['list', '--from', store, '--json'])).json<Listed>();
  return { store, dataDir, good, target, own, restore, list };
}

async function compact(etcd: PlainEtcd): Promise<void> {
  const { header } = JSON.parse(await etcd.etcdctl('put', '/etcd-warden/probe', '', '--write-out=json')) as {
    header: { revision: number };
  };
  await etcd.etcdctl('compact', '--physical', String(header.revision));
}

test('a member that loses its disk before the first backup stays emptied, until the same restore is repeated', async () => {
  const { store, dataDir, good, target, own, restore, list } = await restoreAfter(
    (etcd) => etcd.fill(30),
    ['--initial-cluster-token', 'the-same'],
  );
  const empty = await own(startEmptyLike('3.6', dataDir));
  await empty.fill(1);
  const failed = await runWarden(['run', '--once', ...target(empty), '--keep-last', '1']);
  expect(failed.code).toBe(14);
  expect(failed.stdout.replaceAll(/\s+/g, ' ')).toMatch(
    new RegExp(`IS GONE: the cluster started without the restored data.*recover ${good}`),
  );
  expect((await runInProcess(['verify', 'latest', '--from', store])).stdout).toMatch(/`restore --latest` would refuse/);
  await empty.stop();

  await restore(`${dataDir}-again`);
  const restored = await own(startPlainEtcd('3.6', `${dataDir}-again`));
  expect((await runInProcess(['status', ...target(restored), '--json'])).stdout).toContain('has no backup since it was restored');
  expect((await runInProcess(['backup', ...target(restored)])).stdout).not.toContain('GONE');
  expect((await list()).backups.map(({ emptiedAfter }) => emptiedAfter)).toEqual([undefined, good, undefined]);
  expect((await runInProcess(['verify', 'latest', '--from', store])).stdout).not.toContain('restore --latest');
});

test("an empty start is noticed after etcd-warden's own writes have passed the restored revision, and by the next backups", async () => {
  const { dataDir, good, target, own, list } = await restoreAfter((etcd) => etcd.fill(1), ['--no-bump']);
  const empty = await own(startEmptyLike('3.6', dataDir));
  for (const index of [1, 2, 3, 4, 5]) await empty.etcdctl('put', '/etcd-warden/probe', String(index));
  expect((await runInProcess(['backup', ...target(empty)])).stdout).toContain('no client has written to it');
  await empty.fill(30);
  expect((await runInProcess(['backup', ...target(empty)])).stdout).toContain('RESTORED DATA IS GONE');
  expect((await list()).backups.map(({ emptiedAfter }) => emptiedAfter)).toEqual([undefined, good, good]);

  expect((await runInProcess(['backup', ...target(empty), '--accept-cluster'])).stdout).not.toContain('GONE');
  expect((await list()).backups.at(-1)?.emptiedAfter).toBeUndefined();
});

test('the next step after a lost restore leads to the restored revision, and not to the writes that the restore had undone', async () => {
  const { dataDir, good, target, own } = await restoreAfter((etcd) => etcd.fill(30), ['--revision', '20']);
  const empty = await own(startEmptyLike('3.6', dataDir));
  expect((await runInProcess(['backup', ...target(empty)])).stdout).toContain('RESTORED DATA IS GONE');
  expect((await runInProcess(['status', ...target(empty)])).stdout).toMatch(new RegExp(`(restore|recover) ${good} --revision 20 `));
});

interface CorrectRestore {
  readonly name: string;
  readonly flags?: readonly string[];
  readonly write?: (etcd: PlainEtcd) => Promise<unknown>;
  readonly afterStart?: (etcd: PlainEtcd) => Promise<unknown>;
}

async function loseAllKeys(etcd: PlainEtcd): Promise<void> {
  await etcd.etcdctl('del', 'k', '--prefix');
  await compact(etcd);
}

test.each(
  variants<CorrectRestore>(
    [{ name: 'whose keys have all expired and been compacted', afterStart: loseAllKeys }],
    [
      { name: 'with bumped revisions', flags: ['--bump-revision', '1000000'] },
      { name: 'with bumped revisions, and no key left', flags: ['--bump-revision', '1000000'], afterStart: loseAllKeys },
      { name: 'without any key of a client', flags: ['--without', 'k'] },
      { name: 'without any key', flags: ['--without', 'k', '--without', '/'] },
      { name: 'of a revision before the first write', flags: ['--revision', '1'] },
      { name: 'of an idle cluster', write: () => Promise.resolve() },
    ],
  ),
)('a restore $name is accepted', async ({ flags, write = (etcd) => etcd.fill(5), afterStart }) => {
  const { dataDir, target, own, list } = await restoreAfter(write, flags);
  const restored = await own(startPlainEtcd('3.6', dataDir));
  await afterStart?.(restored);
  const backup = await runInProcess(['backup', ...target(restored)]);
  expect(backup).toMatchObject({ code: 0, stdout: expect.not.stringContaining('GONE') });
  expect((await list()).generations).toMatchObject([{ accepted: true }, { accepted: true }]);
});
