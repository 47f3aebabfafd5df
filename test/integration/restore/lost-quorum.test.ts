// @programs etcd etcd-3.6
/** Tests how `restore --latest --plan` tells a lost quorum from a deliberate rollback. */
import { writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { type Cluster, STABLE_LEADER, startCluster } from '../../support/etcd/cluster.ts';
import type { Member } from '../../support/etcd/member.ts';
import type { PrintedPlan } from '../../support/restore/follow-plan.ts';
import { run } from '../../support/processes.ts';
import { WARDEN } from '../../support/run-warden.ts';
import { runInProcess } from '../../support/run-in-process.ts';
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

async function newestSourceAt({ endpoint, dataDir }: Member, flags: readonly string[] = []) {
  const where = ['--from', join(directory, 'store'), '--endpoints', endpoint, '--data-dir', join(dirname(dataDir), '{member}')];
  const plan = await runInProcess(['restore', '--latest', '--plan', '--json', '--platform', 'plain', ...where, ...flags]);
  expect(plan.code, plan.stdout).toBe(0);
  return plan.json<Partial<PrintedPlan>>().newest?.sources[0];
}

describe('the plan for the latest data', () => {
  test('uses the data of a survivor that still reports a leader', async () => {
    await using cluster = await startCluster({ minor: '3.6', members: 3, flags: STABLE_LEADER });
    await backUpAndWrite(cluster);
    const survivor = await cluster.leader();
    const revision = String(await cluster.revision());
    await Promise.all((await cluster.followers()).map((member) => member.kill('SIGKILL')));
    expect(await newestSourceAt(survivor, ['--request-timeout', '2s'])).toMatchObject({ kind: 'member', name: survivor.name, revision });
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
    const plan = await run('unshare', [...remote, 'restore', '--latest', '--plan', '--platform', 'plain', ...where]);
    expect(plan).toContain(`warning: a running member may have newer data: ${survivor.name} accepts connections at its peer URL`);
  });

  test('is a rollback to the backup if only a minority is lost', async () => {
    await using cluster = await startCluster({ minor: '3.6', members: 3, flags: STABLE_LEADER });
    await backUpAndWrite(cluster);
    const [lost, remaining] = await cluster.followers();
    await lost!.kill('SIGKILL');
    expect(await newestSourceAt(remaining!)).toBeUndefined();
  });

  test('is a rollback to the backup if a healthy cluster rejects the read for lack of credentials', async () => {
    await using cluster = await startCluster({ minor: '3.4', auth: true });
    const passwordFile = join(directory, 'password');
    writeFileSync(passwordFile, 'root', { mode: 0o600 });
    await backUpAndWrite(cluster, ['--user', 'root', '--password-file', passwordFile]);
    expect(await newestSourceAt(cluster.members[0]!)).toBeUndefined();
  });
});
