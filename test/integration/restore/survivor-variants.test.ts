// @programs etcd etcd-3.6
/**
 * Tests special cases of the surviving disk. `test:slow` runs only the basic case in survivor.test.ts, on the oldest and
 * the newest etcd.
 */
import { closeSync, mkdirSync, openSync, rmSync, writeFileSync, writeSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { numberField } from '../../../src/restore/build/directory/encoding.ts';
import { CRC, ENTRY, METADATA } from '../../../src/data-dir/wal.ts';
import { recordEncoder } from '../../../src/restore/build/directory/raft-files.ts';
import { emptyEntry } from '../../../src/restore/from-member/scratch-member.ts';
import { readRaftLog } from '../../../src/restore/from-member/raft-log.ts';
import { type EtcdMinor, isEveryVariantTested, minorsUnderTest, program } from '../../../tools/programs.ts';
import { type CliResult, runInProcess } from '../../support/run-in-process.ts';
import { writeCertificates } from '../../support/network/certificates.ts';
import { type Cluster, type ClusterOptions, startCluster } from '../../support/etcd/cluster.ts';
import { follow, planOfSurvivor, runbookFor, type PrintedPlan, shellWith } from '../../support/restore/follow-plan.ts';
import type { Member } from '../../support/etcd/member.ts';
import { missingWrites, type RecordedWrite, startRecordingWriter } from '../../support/etcd/recording-writer.ts';
import { until } from '../../support/processes.ts';
import { recordChanges } from '../../support/backups/change-log.ts';
import { initialClusterOf, newSites, type RestoredCluster, startRestored } from '../../support/restore/restored-cluster.ts';
import { encode, messages } from '../../support/etcd/protobuf.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const MINOR = '3.6';
const { signal } = new AbortController();

let directory: string;
beforeAll(() => {
  directory = temporaryDirectory('survivors');
});
afterAll(() => removeDirectory(directory));

let count = 0;

interface RestoreOptions {
  readonly minor?: EtcdMinor;
  readonly flags?: readonly string[];
}

async function restore(
  dataDir: string,
  { minor = MINOR, flags = [] }: RestoreOptions = {},
): Promise<{ answer: CliResult; start: (auth?: boolean) => Promise<RestoredCluster> }> {
  count += 1;
  const location = join(directory, String(count));
  const sites = await newSites(3, location);
  const commandLine = `restore --from-data-dir ${dataDir} --etcd ${program('etcd', minor)} --state-dir ${join(directory, 'state')} --member all --initial-cluster ${initialClusterOf(sites)} --data-dir ${location}/{member} --no-bump --json`;
  const answer = await runInProcess([...commandLine.split(' '), ...flags]);
  return {
    answer,
    async start(auth = false) {
      expect(answer.code, answer.stdout + answer.stderr).toBe(0);
      const { token } = answer.json<{ token: string }>();
      return startRestored({ minor, sites, token, ...(auth ? { auth: { user: 'root', password: 'root' } } : {}) });
    },
  };
}

async function writeAndKill(cluster: Cluster, learner?: Member): Promise<readonly RecordedWrite[]> {
  const writer = await startRecordingWriter(cluster);
  await until(() => writer.writes.length > 5, 'no writes are acknowledged');
  await delay(400);
  if (learner !== undefined) {
    // etcd acknowledges writes that a learner does not have yet.
    await writer.stop();
    const last = writer.writes.reduce((newest, { revision }) => (revision > newest ? revision : newest), 0n);
    await until(async () => (await learner.status()).revision >= last, 'the learner does not catch up');
  }
  await Promise.all(cluster.members.map((member) => member.kill('SIGKILL')));
  await writer.stop();
  return writer.writes;
}

async function expectAllWrites(options: ClusterOptions, restoreOptions: RestoreOptions = {}, pick = 0): Promise<void> {
  await using cluster = await startCluster(options);
  const noted = await writeAndKill(cluster, options.learner === true ? cluster.members.at(-1) : undefined);
  const { start } = await restore(cluster.members.at(pick)!.dataDir, { minor: options.minor, ...restoreOptions });
  await using running = await start(options.auth);
  const rpc = running.members[0]!.rpc;
  if (options.auth === true) {
    const found = await running.etcdctl(['get', '--prefix', '/noted/', '--keys-only']);
    expect(found.split('\n').filter(Boolean).length).toBe(new Set(noted.map(({ key }) => key)).size);
  } else expect(await missingWrites(rpc, noted)).toEqual([]);
}

describe.runIf(isEveryVariantTested())('the data of a member is recovered', () => {
  test.each(minorsUnderTest())('with uncommitted entries of etcd %s', async (minor) => {
    await using cluster = await startCluster({ minor, members: 3 });
    const leader = await cluster.leader();
    for (const member of cluster.members) if (member !== leader) member.pause();
    // The threads of the paused members do not all stop immediately.
    await delay(30);
    // The leader appends the entry to its log, but the followers never acknowledge it.
    const late = await leader.rpc.call('etcdserverpb.KV/Put', encode([1, 'late'], [2, 'x']), { timeoutMs: 1_000 }).catch(() => undefined);
    expect(late).toBeUndefined();
    await Promise.all(cluster.members.map((member) => member.kill('SIGKILL')));
    const { start } = await restore(leader.dataDir, { minor });
    await using running = await start();
    const reply = await running.members[0]!.rpc.call('etcdserverpb.KV/Range', encode([1, 'late']));
    expect(messages(reply, 2)).toHaveLength(1);
  });

  test('from its log and a backup, if its database is damaged', async () => {
    const store = join(directory, 'store');
    await using cluster = await startCluster({ minor: MINOR });
    await cluster.fill({ keys: 200, valueBytes: 500 });
    expect(await runInProcess(['backup', '--endpoints', cluster.endpoints[0]!, '--to', store])).toMatchObject({ code: 0 });
    const noted = await writeAndKill(cluster);
    const { dataDir } = cluster.members[0]!;
    const database = openSync(join(dataDir, 'member/snap/db'), 'r+');
    for (let page = 4; page < 20; page += 1) writeSync(database, Buffer.alloc(4_096, 'x'), 0, undefined, page * 4_096);
    closeSync(database);
    const exportArgs = [
      'export',
      dataDir,
      join(directory, 'saved.db'),
      '--etcd',
      program('etcd', MINOR),
      '--state-dir',
      join(directory, 'state'),
    ];
    expect(await runInProcess([...exportArgs, '--onto', 'latest', '--from', store])).toMatchObject({ code: 0 });
    expect(await runInProcess([...exportArgs, '--force', '--onto', 'latest', '--from', store, '--etcd', '/bin/true'])).toMatchObject({
      code: 14,
      stderr: expect.stringContaining('cannot use --etcd: /bin/true is not a working etcd') as string,
    });
    const { start } = await restore(dataDir, { flags: ['--onto', 'latest', '--from', store] });
    await using running = await start();
    expect(await missingWrites(running.members[0]!.rpc, noted)).toEqual([]);
  });

  test('while the member runs with TLS, until the plan stops it', async () => {
    const { tls } = writeCertificates(directory, { clientCertRequired: true });
    const shell = shellWith(MINOR, join(directory, 'running'));
    await using cluster = await startCluster({ minor: MINOR, members: 3, tls });
    const flags = `--cacert ${tls.caFile} --cert ${tls.certFile} --key ${tls.keyFile}`;
    await shell.paste(`etcd-warden backup --endpoints ${cluster.endpoints.join(',')} ${flags} --to ${shell.store}`);
    const writer = await startRecordingWriter(cluster);
    await delay(400);
    const [m1, ...lost] = cluster.members;
    await Promise.all(lost.map((member) => member.kill('SIGKILL')));
    for (const { dataDir } of lost) rmSync(dataDir, { recursive: true });
    await writer.stop();
    const runbook = await runbookFor(cluster, shell, flags);
    expect(runbook.newest.why).toMatch(/^the data of the running member m1 is .* backup /);
    expect(runbook.steps.filter(({ name }) => name === 'join').map(({ member }) => member)).toEqual(['m2', 'm3']);
    const plan = await planOfSurvivor(cluster, shell, runbook, `${flags} --no-bump --initial-cluster m1=${m1!.peer}`);
    expect(plan.steps.slice(0, 5).map(({ name }) => name)).toEqual(['safety-copy', 'stop-clients', 'stop-others', 'stop-etcd', 'save']);
    await using restored = await follow(plan, shell, { stop: () => m1!.stop(), tls });
    // The survivor only has the writes that were replicated to it before the other members were lost.
    const missing = await missingWrites(restored.rpc, writer.writes);
    const newest = BigInt(runbook.newest.sources[0]!.revision);
    expect(missing.filter(({ revision }) => revision <= newest)).toEqual([]);
  });

  test('and a restore of an older backup over it warns about the newer data', async () => {
    const store = join(directory, 'older');
    await using cluster = await startCluster({ minor: MINOR });
    expect(await runInProcess(['backup', '--endpoints', cluster.endpoints[0]!, '--to', store])).toMatchObject({ code: 0 });
    await writeAndKill(cluster);
    const { dataDir, peer } = cluster.members[0]!;
    const target = ['--data-dir', dataDir, '--initial-cluster', `m1=${peer}`, '--replace'];
    const answer = await runInProcess(['restore', '--latest', '--from', store, '--endpoints', cluster.endpoints[0]!, ...target]);
    expect(answer).toMatchObject({ code: 0, stderr: expect.stringMatching(/NEWER DATA EXISTS: the disk of m1 .* the backup/) as string });
  });

  test('from the change log, if all disks are lost', async () => {
    const store = join(directory, 'recorded');
    await using cluster = await startCluster({ minor: MINOR });
    const backup = await runInProcess(['backup', '--endpoints', cluster.endpoints[0]!, '--to', store, '--json']);
    const listed = (await runInProcess(['list', '--from', store, '--json'])).json<{
      backups: { id: string; revision: string; lineage: string }[];
    }>();
    const [{ id, revision, lineage }] = listed.backups as [(typeof listed.backups)[0]];
    expect(backup.code).toBe(0);
    await cluster.etcdctl(['put', 'later', 'x']);
    const { key, body, last } = await recordChanges(cluster.access(), { from: BigInt(revision), lineage });
    mkdirSync(join(store, dirname(key)), { recursive: true });
    writeFileSync(join(store, key), body);
    await cluster.members[0]!.kill('SIGKILL');
    const location = ['--endpoints', cluster.endpoints[0]!, '--data-dir', join(directory, 'lost'), '--platform', 'plain'];
    const plan = (await runInProcess(['recover', '--plan', '--from', store, ...location, '--json'])).json<PrintedPlan>();
    expect(plan.newest.sources.map((source) => [source.kind, source.name])).toEqual([
      ['changes', id],
      ['backup', id],
    ]);
    expect(plan.newest.sources[0]!.revision).toBe(String(last));
    expect(plan.steps.find(({ name }) => name === 'recover')!.commands[0]).toContain(`--from ${store}`);
  });

  test('with authentication enabled', () => expectAllWrites({ minor: MINOR, auth: true }));

  test('from a learner', () => expectAllWrites({ minor: MINOR, learner: true }, {}, -1));

  test('with a separate WAL directory, which must be specified', async () => {
    const walDir = join(directory, 'own-wal');
    await using cluster = await startCluster({ minor: MINOR, flags: [`--wal-dir=${walDir}`] });
    const noted = await writeAndKill(cluster);
    const [member] = cluster.members;
    const refused = await restore(member!.dataDir);
    expect(refused.answer).toMatchObject({ code: 14, stdout: expect.stringContaining('--from-wal-dir') as string });
    const { start } = await restore(member!.dataDir, { flags: ['--from-wal-dir', walDir] });
    await using running = await start();
    expect(await missingWrites(running.members[0]!.rpc, noted)).toEqual([]);
  });

  test('up to a torn record', async () => {
    await using cluster = await startCluster({ minor: MINOR });
    const [member] = cluster.members;
    await cluster.etcdctl(['put', 'before', 'x']);
    await member!.rpc.call('etcdserverpb.KV/Put', encode([1, 'torn'], [2, Buffer.alloc(5_000, 'y')]));
    await member!.kill('SIGKILL');
    const log = await readRaftLog(join(member!.dataDir, 'member/wal'), 2, signal);
    const last = typeof log === 'string' ? undefined : log.entries.at(-1);
    const file = openSync(last!.path, 'r+');
    writeSync(file, Buffer.alloc(last!.bytes - 2_000 + 64), 0, undefined, last!.at + 2_000);
    closeSync(file);
    const { start } = await restore(member!.dataDir);
    await using running = await start();
    expect(await running.etcdctl(['get', 'before', '--print-value-only'])).toContain('x');
  });

  test('but not from a directory with an unfinished restore, or whose log has lost its start', async () => {
    await using cluster = await startCluster({ minor: MINOR });
    await writeAndKill(cluster);
    const { dataDir } = cluster.members[0]!;
    const wal = join(dataDir, 'member/wal');
    rmSync(wal, { recursive: true });
    mkdirSync(wal);
    writeFileSync(join(wal, 'unfinished-restore.wal'), '{}');
    expect((await restore(dataDir)).answer).toMatchObject({ code: 14 });
    const record = recordEncoder();
    const id = (field: number, value: number): Buffer => numberField(field, value);
    const frames = [record(CRC), record(METADATA, Buffer.concat([id(1, 7), id(2, 9)])), record(ENTRY, emptyEntry(2, 100_000))];
    writeFileSync(join(wal, `${'0'.repeat(15)}9-${(100_000).toString(16).padStart(16, '0')}.wal`), Buffer.concat(frames));
    const { answer } = await restore(dataDir);
    expect(answer).toMatchObject({ code: 14, stdout: expect.stringMatching(/the log starts at entry 100000/) as string });
  });
});
