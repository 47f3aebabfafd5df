// @programs etcd-3.6
/** After a rollback to an earlier state, etcd reuses revision numbers for different writes. */
import { cpSync, mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { runCli } from '../../support/run-cli.ts';
import { coverage, listSegments, type Segment } from '../../../src/changes/segments/segments.ts';
import { openLocalStore } from '../../../src/store/local/store.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { until } from '../../support/processes.ts';
import { recordsOnly } from '../../support/backups/change-log.ts';
import { recordedOutput } from '../../support/recorded-output.ts';
import { type Daemon, startDaemon } from '../../support/run-warden.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';
import { encode } from '../../support/etcd/protobuf.ts';

const directory = temporaryDirectory('histories');
mkdirSync(join(directory, 'store'));
const store = openLocalStore({ type: 'local', name: 'local', path: join(directory, 'store') }, { stateDir: directory });
afterAll(() => removeDirectory(directory));

const segments = (): Promise<Segment[]> => listSegments(store, 'main', { signal: AbortSignal.timeout(5000) });

async function warden(...args: string[]): Promise<{ readonly code: number; readonly stdout: string; readonly stderr: string }> {
  const output = recordedOutput();
  const state = ['--state-dir', join(directory, 'cli-state')];
  const code = await runCli([...args, ...state], { env: { PATH: process.env['PATH'] }, output });
  return { code, stdout: output.printed.join('\n'), stderr: output.errLines.join('\n') };
}

test('after a VM rollback, new changes are never mixed with the earlier change log', async () => {
  await using cluster = await startCluster({ minor: '3.6', members: 1 });
  const [member] = cluster.members;
  const start = (): Promise<Daemon> =>
    startDaemon({
      clusters: {
        main: { endpoints: cluster.endpoints, ...recordsOnly(join(directory, 'changes')) },
      },
      stores: { local: { type: 'local', path: join(directory, 'store') } },
    });
  const waitForRevision = (revision: bigint, daemon: Daemon): Promise<void> =>
    until(
      async () => (await segments()).some(({ last }) => last >= revision),
      () => `revision ${revision} is not stored:\n${daemon.output()}`,
    );
  const write = async (name: string, last: number): Promise<void> => {
    for (let at = Number(await cluster.revision()) + 1; at <= last; at += 1)
      await member!.rpc.call('etcdserverpb.KV/Put', encode([1, `${name}/${at}`], [2, `${name} ${at}`]));
  };

  {
    await using daemon = await start();
    await until(
      async () => (await daemon.metric('etcd_warden_backup_last_revision')) !== undefined,
      () => daemon.output(),
    );
    await write('first', 29);
    await waitForRevision(29n, daemon);
    await member!.stop();
    cpSync(member!.dataDir, join(directory, 'saved'), { recursive: true });
    await member!.restart();
    await write('lost', 50);
    await waitForRevision(50n, daemon);
    await daemon.stop();
  }
  await member!.stop();
  rmSync(member!.dataDir, { recursive: true });
  cpSync(join(directory, 'saved'), member!.dataDir, { recursive: true });
  await member!.restart();
  await write('second', 79);

  await using daemon = await start();
  await until(
    async () =>
      new Set((await segments()).map(({ generationId }) => generationId)).size === 1 &&
      (await daemon.metric('etcd_warden_backup_last_revision')) === 79,
    () => daemon.output(),
  );
  await write('second', 85);
  await waitForRevision(85n, daemon);
  expect(await daemon.metric('etcd_warden_changes_breaks_total', { reason: 'other-history' })).toBe(1);
  const histories = Map.groupBy(await segments(), ({ generationId }) => generationId);
  expect([...histories.values()].map((own) => coverage(own).map(({ last }) => last))).toEqual(expect.arrayContaining([[50n], [85n]]));

  const from = ['--from', join(directory, 'store'), '--cluster', 'main'];
  // Nobody has accepted the rollback yet, so its backup must be named.
  const refusal = await warden('export', 'latest', join(directory, 'now.db'), '--at', 'now', '--json', ...from);
  expect(refusal.stdout).toMatch(/accepted cluster, run `etcd-warden export \S+ \S+ --revision 50 /);
  const { id } = JSON.parse((await warden('show', 'latest', '--json', ...from)).stdout) as { id: string };
  for (const revision of ['77', '83']) {
    const path = join(directory, `${revision}.db`);
    expect(await warden('export', id, path, '--revision', revision, ...from)).toMatchObject({ code: 0 });
    const exported = (await warden('keys', path, '--revision', revision)).stdout;
    const live = await cluster.etcdctl(['get', '', '--prefix', '--keys-only', `--rev=${revision}`]);
    expect(exported.match(/(first|second|lost)\/\d+/g)?.toSorted()).toEqual(live.match(/(first|second|lost)\/\d+/g)?.toSorted());
  }
  expect((await warden('list', ...from)).stdout).toMatch(/gap|different history|restored or replaced/);
  await daemon.stop();

  // The newest backup is of the cluster that was rolled back. Only the earlier change log has the lost writes.
  const doctor = await warden('doctor', '--endpoints', member!.endpoint, ...from);
  expect(doctor).toMatchObject({ code: 15, stdout: expect.stringMatching(/etcd-warden (recover|restore) \S+ --revision 50/) });
  const accepted = await warden('accept-cluster', '--endpoints', member!.endpoint, '--json', ...from);
  expect(JSON.parse(accepted.stdout)).toMatchObject({ loss: { verdict: 'lost', givenUp: [{ kind: 'changes', until: '50' }] } });
});
