// @programs etcd-3.5 etcd-3.6
import { chmodSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { runDoctor } from '../../../src/doctor/run-checks.ts';
import type { DoctorState } from '../../../src/doctor/types.ts';
import { program } from '../../../tools/programs.ts';
import { startCluster, type Cluster } from '../../support/etcd/cluster.ts';
import { freePorts, startProcess, until } from '../../support/processes.ts';
import { product } from '../../support/product.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const DAY_MS = 24 * 3_600_000;

let directory: string;
/** m3 runs a newer etcd than the others, with a smaller quota. */
let cluster: Cluster;

beforeAll(async () => {
  directory = temporaryDirectory('doctor-members');
  const etcd = join(directory, 'etcd');
  const [old, fresh] = [program('etcd', '3.5'), program('etcd', '3.6')];
  writeFileSync(
    etcd,
    `#!/bin/sh\ncase "$*" in *--name=m3*) exec '${fresh}' --quota-backend-bytes=1073741824 "$@" ;; *) exec '${old}' "$@" ;; esac\n`,
  );
  chmodSync(etcd, 0o755);
  cluster = await startCluster({ minor: '3.5', members: 3, programs: { etcd, etcdctl: program('etcdctl', '3.5') } });
});

afterAll(async () => {
  await cluster.stop();
  removeDirectory(directory);
});

/** Runs only the members check. With a metrics sample in the state, the doctor does not wait for a second sample. */
async function runCheck({
  by = 'operator',
  inMs = 0,
  learned = {},
  clusterOptions = {},
}: { by?: 'operator' | 'schedule'; inMs?: number; learned?: DoctorState['learned']; clusterOptions?: object } = {}) {
  const { config, context } = product({ directory, cluster, clusterOptions: { ...clusterOptions } });
  const now = (): Date => new Date(Date.now() + inMs);
  const { checks, memory } = await runDoctor(
    config.clusters['main']!,
    { by, checks: ['members'], memory: { figures: {}, learned } },
    context({ now }),
  );
  return { report: checks[0]!, learned: memory.learned, codes: checks[0]!.findings.map(({ code }) => code) };
}

test('mixed versions and quotas are reported immediately in a manual run, and after a day by the daemon', async () => {
  const { report } = await runCheck();
  expect(report).toMatchObject({
    verdict: 'warn',
    measured: expect.stringMatching(/^3 of 3 voters respond; etcd 3\.5\.\d+ and 3\.6\.\d+$/),
    findings: [
      { code: 'mixed-versions', measured: expect.stringMatching(/^m1, m2: etcd 3\.5\.\d+; m3: etcd 3\.6\.\d+$/) },
      { code: 'quotas-differ', measured: 'm3: 1.00 GiB; m1, m2: 2.00 GiB' },
    ],
  });
  expect(JSON.stringify(report.findings[1]?.steps)).toContain('quota-backend-bytes=2147483648');

  const first = await runCheck({ by: 'schedule' });
  expect(first.report.verdict).toBe('ok');
  expect((await runCheck({ by: 'schedule', learned: first.learned, inMs: DAY_MS / 2 })).codes).toEqual([]);
  expect((await runCheck({ by: 'schedule', learned: first.learned, inMs: DAY_MS })).codes).toEqual(['mixed-versions', 'quotas-differ']);
});

test('a paused follower leaves no spare member', async () => {
  const [, follower] = await cluster.followers();
  follower!.pause();
  try {
    const { report } = await runCheck({ clusterOptions: { dialTimeout: '3s', requestTimeout: '5s' } });
    expect(report.verdict).toBe('bad');
    expect(report.findings[0]).toMatchObject({
      code: 'no-spare-member',
      subject: follower!.name,
      measured: expect.stringMatching(/^m\d does not respond: .*; 2 of 3 voters respond, 2 are needed: one more failure loses quorum$/),
    });
  } finally {
    follower!.resume();
  }
  await follower!.waitHealthy();
});

test('a member that was added but never started counts as missing', async () => {
  const [port] = await freePorts(1);
  await cluster.etcdctl(['member', 'add', 'm4', `--peer-urls=http://127.0.0.1:${port}`]);
  const { report, codes } = await runCheck();
  const id = report.findings[0]?.subject ?? '';
  expect(codes).toEqual(['no-spare-member', 'mixed-versions', 'quotas-differ']);
  expect(report.findings[0]?.measured).toBe(
    `${id} (http://127.0.0.1:${port}) was never started; 3 of 4 voters respond, 3 are needed: one more failure loses quorum`,
  );
  await cluster.etcdctl(['member', 'remove', id]);
});

test('a member that was started as a new cluster is found at its old address', async () => {
  const member = cluster.members[2]!;
  await member.stop();
  // The stopped member may have been the leader.
  await cluster.leader();
  const [port] = await freePorts(1);
  const peer = `http://127.0.0.1:${port}`;
  const foreign = startProcess(program('etcd', '3.6'), [
    '--name=m3',
    `--data-dir=${join(directory, 'stranger')}`,
    `--listen-client-urls=${member.endpoint}`,
    `--advertise-client-urls=${member.endpoint}`,
    `--listen-peer-urls=${peer}`,
    `--initial-advertise-peer-urls=${peer}`,
    `--initial-cluster=m3=${peer}`,
  ]);
  try {
    await until(
      () => foreign.output().includes('serving client traffic'),
      () => foreign.output(),
    );
    const { report, codes } = await runCheck();
    expect(codes).toEqual(['foreign-member']);
    expect(report.findings[0]).toMatchObject({
      subject: 'm3',
      measured: expect.stringMatching(
        /^a member of cluster [0-9a-f]+, not of [0-9a-f]+, responds at http:.*, which m3 advertises; 2 of 3 voters respond$/,
      ),
      steps: [{}, { commands: [expect.stringMatching(/^etcd-warden member replace m3\b/)] }],
    });
  } finally {
    await foreign.stop();
  }
});
