// @programs etcd-3.6
/** Tests the moment after the loss of the majority, in which a survivor still reports a leader. */
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { type Cluster, STABLE_LEADER, startCluster } from '../../support/etcd/cluster.ts';
import { runInProcess } from '../../support/run-in-process.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

describe('a survivor that is behind the newest backup', () => {
  let store: string;
  let cluster: Cluster;
  let atSurvivor: string[];
  let newest: string;

  beforeEach(async () => {
    store = temporaryDirectory('lagging-survivor');
    cluster = await startCluster({ minor: '3.6', members: 3, wires: true, flags: STABLE_LEADER });
    const leader = await cluster.leader();
    const [survivor, other] = await cluster.followers();
    await cluster.isolate(survivor!);
    await cluster.etcdctl(['put', 'missed', 'x'], { endpoints: [leader.endpoint] });
    const backup = await runInProcess(['backup', '--endpoints', leader.endpoint, '--no-discover', '--to', store, '--json']);
    if (backup.code !== 0) throw new Error(backup.stderr);
    newest = backup.json<{ id: string }>().id;
    await Promise.all([leader, other!].map((member) => member.kill('SIGKILL')));
    atSurvivor = ['--endpoints', survivor!.endpoint, '--request-timeout', '2s', '--json'];
  });

  afterEach(async () => {
    await cluster.stop();
    removeDirectory(store);
  });

  test('is backed up, and not refused as a restored cluster', async () => {
    const backup = await runInProcess(['backup', '--to', store, '--no-coordinate', '--accept-no-quorum', ...atSurvivor]);
    expect(backup.stdout).toContain('the member may just be lagging');
    expect(backup.code).toBe(0);
  });

  test('does not hide that backup with its own, even after it was accepted', async () => {
    const backUp = (...flags: string[]) => runInProcess(['backup', '--to', store, '--no-coordinate', ...atSurvivor, ...flags]);
    const lagging = (await backUp()).json<{ id: string }>().id;

    const plan = await runInProcess(['recover', '--plan', '--from', store, ...atSurvivor]);
    expect.soft(plan.json()).toMatchObject({
      newest: { sources: [{ kind: 'backup', name: newest, newest: true }, { kind: 'member' }] },
      warnings: expect.arrayContaining([expect.stringContaining(lagging)]),
    });

    const verify = await runInProcess(['verify', 'latest', '--from', store]);
    expect.soft(verify.stdout).toContain(newest);
    const status = await runInProcess(['status', '--from', store, ...atSurvivor.filter((flag) => flag !== '--json')]);
    expect.soft(status.stdout).toContain(`newest verified backup: ${newest}`);

    const accepted = await backUp('--accept-cluster');
    expect.soft(accepted.json()).toMatchObject({ loss: { verdict: 'lost', givenUp: [{ name: newest }] } });

    const prune = await runInProcess(['prune', '--from', store, '--keep-last', '1']);
    expect(prune.code, prune.stderr).toBe(0);
    const missed = await runInProcess(['get', 'latest', 'missed', '--raw', '--from', store]);
    expect(missed.stdout, missed.stderr).toBe('x');
  });

  test('gives accept-cluster nothing to record', async () => {
    const acceptance = await runInProcess(['accept-cluster', '--from', store, ...atSurvivor]);
    expect(acceptance.json(), acceptance.stdout).toMatchObject({ stores: [] });
  });
});
