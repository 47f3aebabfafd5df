// @programs etcd etcd-3.6 bbolt
/** A member's database is damaged. Every result is compared with the client's own record. */
import { createHash } from 'node:crypto';
import { existsSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { openBolt } from '../../../src/boltdb/bolt.ts';
import { readMetas } from '../../../src/boltdb/meta.ts';
import { loadConfig } from '../../../src/config/load/load.ts';
import { readHead } from '../../../src/mvcc/head.ts';
import { openRecords } from '../../../src/mvcc/records.ts';
import { inspectMemberData } from '../../../src/restore/from-member/inspect.ts';
import { openMemberData } from '../../../src/restore/from-member/member-data.ts';
import { writeDatabase } from '../../../src/restore/from-member/replay.ts';
import { minorsUnderTest, program, variants } from '../../../tools/programs.ts';
import { inMemory } from '../../support/database/bolt-file.ts';
import {
  type Crash,
  cutPower,
  differences,
  exportCrash,
  type ExportedJson,
  FAULTS,
  listLeaves,
  PAGE,
  readState,
  recordEtcd,
  type Recording,
  writeDataDir,
  zeroPages,
} from '../../support/database/lying-disk.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { encode, integer, messages, text } from '../../support/etcd/protobuf.ts';
import { freePorts, run } from '../../support/processes.ts';
import { seeded } from '../../support/random.ts';
import { restoreContext } from '../../support/restore/database-source.ts';
import { initialClusterOf, newSites, startRestored } from '../../support/restore/restored-cluster.ts';
import { runInProcess } from '../../support/run-in-process.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

let directory: string;
let store: string;
/** Its raft log lacks the start of its history, and has seen two compactions. */
let recording: Recording;
let intact: Crash;
let leaves: number[];
/** A leaf below the compaction that holds the current value of a key. */
let oldLeaf: number;
/** An endpoint at which nothing listens. */
let nowhere: string[];

beforeAll(async () => {
  directory = temporaryDirectory('damaged');
  store = join(directory, 'store');
  recording = await recordEtcd({ minor: '3.6', seed: 1, unlogged: 200, logged: 200, recorded: 60, store });
  intact = zeroPages(recording.moments.at(-1)!);
  leaves = await listLeaves(intact.database);
  oldLeaf = leaves.find(isLastRecordFinal)!;
  nowhere = ['--endpoints', `http://127.0.0.1:${(await freePorts(1))[0]}`];
});
afterAll(() => removeDirectory(directory));

const save = (crash: Crash, ...flags: readonly string[]) => exportCrash(recording, crash, directory, ...flags);
const rootOf = async ({ database }: Crash): Promise<number> => Number((await readMetas(inMemory(database))).current.root);
const hashOf = (dataDir: string): string[] =>
  readdirSync(dataDir, { recursive: true, encoding: 'utf8' })
    .filter((name) => statSync(join(dataDir, name)).isFile())
    .map(
      (name) =>
        `${name} ${createHash('sha256')
          .update(readFileSync(join(dataDir, name)))
          .digest('hex')}`,
    );

function isLastRecordFinal(id: number): boolean {
  const element = id * PAGE + 16 * intact.database.readUInt16LE(id * PAGE + 10);
  const revision = Number(intact.database.readBigInt64BE(element + intact.database.readUInt32LE(element + 4)));
  return [...recording.workload.stateAt(Infinity).values()].some((change) => change.revision === revision);
}

/** Returns the crash in which the newest value that the database has lost a sector. No page structure changes. */
function withTornValue(): Crash {
  const { value } = recording.workload.changes.findLast((each) => each.value !== undefined && intact.database.includes(each.value))!;
  const database = Buffer.from(intact.database);
  for (let at = database.indexOf(value!); at !== -1; at = database.indexOf(value!)) database.fill('x', at + 20, at + 60);
  return { ...intact, database };
}

describe('an exact base is chosen automatically', () => {
  test('an intact database is used as it is', async () => {
    expect(await save(intact, '--from', store)).toMatchObject({ verdict: 'exact', base: 'database' });
  });

  test('a backup comes before the older meta page, which needs no store', async () => {
    const crash = zeroPages(intact, await rootOf(intact));
    expect(await save(crash, '--from', store)).toMatchObject({ verdict: 'exact', base: 'backup' });
    expect(await save(crash)).toMatchObject({ verdict: 'exact', base: 'older-meta-page' });
  });

  test.each(minorsUnderTest())('the complete raft log of etcd %s needs no database, and provides the members', async (minor) => {
    const own = await recordEtcd({ minor, seed: 2, unlogged: 0, logged: 250, recorded: 1 });
    const { verdict, base, file } = await exportCrash(own, zeroPages(own.moments[0]!, 0, 1), directory);
    expect({ verdict, base }).toEqual({ verdict: 'exact', base: 'empty-database' });
    expect((await runInProcess(['verify', file, '--json'])).stdout).toMatch(/"members": ?\[\s*"m1"/);
  });

  test('the log of a restored member is not taken for its whole history, even if etcd has created an empty database', async () => {
    const { verdict, result } = await save(zeroPages(intact, 0, 1));
    expect([verdict, result.stdout]).toEqual(['refused', expect.stringContaining('restored from a snapshot')]);
    const dataDir = writeDataDir(recording, intact, join(directory, 'recreated'));
    rmSync(join(dataDir, 'member/snap/db'));
    await run(
      program('etcd', '3.6'),
      [`--data-dir=${dataDir}`, '--listen-client-urls=unix://c:1', '--advertise-client-urls=unix://c:1', '--listen-peer-urls=unix://p:1'],
      { cwd: directory },
    ).catch(() => undefined);
    expect(await save({ ...intact, database: readFileSync(join(dataDir, 'member/snap/db')) })).toMatchObject({ verdict: 'refused' });
  });

  test.each([
    ['on a host', false, /specify an etcd 3\.6 binary with --etcd/, 'StatefulSet'],
    ['in a StatefulSet', true, /give the StatefulSet an image with etcd 3\.6/, '--etcd'],
  ])('without an etcd binary, the error names only the fix that works %s', async (name, isEtcdFromPodImage, fix, otherFix) => {
    const path = writeDataDir(recording, zeroPages(intact, await rootOf(intact)), join(directory, name.toLowerCase()));
    const applier = { etcd: join(directory, 'missing'), etcdRequired: true, isEtcdFromPodImage, directory };
    const context = { ...restoreContext(), config: loadConfig({ env: {}, uses: [] }).config };
    const opening = openMemberData({ ...applier, path, walDir: undefined, planned: false }, (work) => work([]), context);
    await expect(opening).rejects.toThrow(fix);
    await expect(opening).rejects.not.toThrow(otherFix);
  });

  test('a wrong value in an intact page is found with the raft log', async () => {
    const { verdict, result } = await save(withTornValue(), '--from', store);
    expect(verdict).toBe('exact');
    expect(result.stdout).toContain('the raft log does not have the write of revision');
  });

  test('an old tree of records below a new index is found, although every page is intact', async () => {
    const old = await openBolt(inMemory(recording.moments[0]!.database));
    const [now, file] = [await openBolt(inMemory(intact.database)), join(directory, 'mixed.db')];
    rmSync(file, { force: true });
    await writeDatabase(file, { records: await openRecords(old), buckets: [], rest: now }, new AbortController().signal);
    const { verdict, result } = await save({ ...intact, database: readFileSync(file) }, '--from', store);
    expect([verdict, result.stdout]).toEqual(['exact', expect.stringMatching(/has a write after revision \d+ that it lacks/)]);
  });

  test('a database that is cut off after its meta pages gives way to a backup', async () => {
    const crash = { ...intact, database: intact.database.subarray(0, 2 * PAGE) };
    expect(await save(crash, '--from', store)).toMatchObject({ verdict: 'exact', base: 'backup' });
  });

  test('a log that ends before the last known commit is not enough', async () => {
    const crash = { ...zeroPages(intact, leaves.at(-1)!), wal: recording.moments.at(-25)!.wal, loggedRevision: 0 };
    const { verdict, result } = await save(crash);
    expect({ verdict, code: result.code }).toEqual({ verdict: 'refused', code: 13 });
    expect(result.stdout).toContain('--salvage');
  });

  test('the output says reconstructed, and neither the damaged files nor a copy are left changed', async () => {
    const dataDir = writeDataDir(recording, zeroPages(intact, await rootOf(intact)), join(directory, 'untouched'));
    const before = hashOf(dataDir);
    const state = join(directory, 'own-state');
    const flags = ['--force', '--etcd', program('etcd', '3.6'), '--state-dir', state];
    const { stdout } = await runInProcess(['export', dataDir, join(directory, 'saved.db'), ...flags]);
    expect(stdout.replaceAll(/\s+/g, ' ')).toContain(
      `reconstructed up to revision ${intact.revision} from the database's older meta page and the raft log, not verified`,
    );
    expect([hashOf(dataDir), readdirSync(join(state, 'drill'))]).toEqual([before, []]);
  });
});

describe('without an etcd binary', () => {
  const withoutEtcd = async (...args: readonly string[]) => {
    const before = process.env['PATH'];
    process.env['PATH'] = join(directory, 'missing');
    return runInProcess([...args, '--state-dir', join(directory, 'state'), '--json']).finally(() => (process.env['PATH'] = before));
  };

  test('the writes that only the raft log has are given up only with a flag', async () => {
    const dataDir = writeDataDir(recording, { ...intact, database: recording.moments[0]!.database }, join(directory, 'unapplied'));
    const [file, target] = [join(directory, 'unapplied.db'), join(directory, 'unapplied-target')];
    const [peer] = await freePorts(1);
    const member = ['--initial-cluster', `m1=http://127.0.0.1:${peer}`, '--data-dir', target, '--platform', 'plain', ...nowhere];
    for (const [output, args] of [
      [file, ['export', dataDir, file]],
      [target, ['restore', '--from-data-dir', dataDir, ...member]],
    ] as const) {
      const refusal = await withoutEtcd(...args);
      const { hint } = refusal.json<{ error: { hint: string } }>().error;
      expect([refusal.code, existsSync(output)]).toEqual([14, false]);
      expect(hint).toMatch(new RegExp(`--etcd.*\`etcd-warden ${args[0]} .*${output}.* --accept-missing-writes`));
      expect([(await withoutEtcd(...args, '--accept-missing-writes')).code, existsSync(output)]).toEqual([0, true]);
    }
  });

  test('entries without a write, such as those of an election, need no flag', async () => {
    await using cluster = await startCluster({ minor: '3.6', flags: ['--backend-batch-interval=1h'] });
    const member = cluster.members[0]!;
    await cluster.etcdctl(['put', 'key', 'value']);
    await member.stop();
    const database = readFileSync(join(member.dataDir, 'member/snap/db'));
    await member.restart();
    await member.stop();
    writeFileSync(join(member.dataDir, 'member/snap/db'), database);
    const { log } = await inspectMemberData(member.dataDir, undefined, new AbortController().signal);
    expect(log?.entries.length).toBeGreaterThan(0);
    expect(await withoutEtcd('export', member.dataDir, join(directory, 'idle.db'))).toMatchObject({ code: 0 });
  });
});

describe('a raft log that has lost its end', () => {
  const withShortLog = (crash: Crash): Crash => ({ ...crash, wal: recording.moments.at(-50)!.wal, loggedRevision: 0 });

  test('does not let a backup hide the newer pages of a damaged database', async () => {
    const crash = withShortLog(zeroPages(intact, oldLeaf));
    const { revision } = await readHead(await openBolt(inMemory(intact.database)));
    const refusal = (await save(crash, '--from', store)).result;
    expect(refusal.code).toBe(14);
    expect(refusal.stdout).toMatch(new RegExp(`had reached revision ${revision},.*--salvage.*--accept-missing-writes`, 's'));

    const accepted = await save(crash, '--from', store, '--accept-missing-writes');
    expect(accepted).toMatchObject({ verdict: 'earlier', base: 'backup' });
    expect(accepted.result.stdout).toContain(`the database had reached revision ${revision}`);
    const salvaged = await save(crash, '--from', store, '--salvage');
    expect(salvaged).toMatchObject({ verdict: 'partial', base: 'salvage' });
    expect(salvaged.result.json<ExportedJson>().reconstruction?.revision).toBe(String(revision));
  });

  test('leaves a backup to correct a torn value, and the later keys unchecked', async () => {
    const backedUp = recording.workload.stateAt(recording.moments[0]!.revision - 5);
    const current = [...recording.workload.stateAt(Infinity)].filter(([key, { revision }]) => backedUp.get(key)?.revision === revision);
    const [key, { value }] = current.findLast(([, each]) => intact.wal.includes(each.value!))!;
    const database = Buffer.from(intact.database);
    for (let at = database.indexOf(value!); at !== -1; at = database.indexOf(value!)) database.fill('x', at + 20, at + 60);
    const crash = { ...intact, database, wal: intact.wal.subarray(0, intact.wal.indexOf(value!)), loggedRevision: 0 };

    const corrected = await save(crash, '--from', store);
    const { valueCheck } = corrected.result.json<ExportedJson>();
    expect([corrected.result.code, valueCheck?.corrected?.keys]).toEqual([3, [key]]);
    expect((await readState(corrected.file)).state.get(key)?.value).toBe(value);
    expect(corrected.verdict).toMatch(/exact|earlier/);
    expect(valueCheck?.unchecked?.keys).not.toContain(key);

    const alone = await save(crash);
    expect([alone.verdict, alone.result.code]).toEqual(['warned', 3]);
    expect(alone.result.json<ExportedJson>().valueCheck?.unchecked?.keys).toContain(key);
  });
});

describe('a plan checks the disk first', () => {
  const plan = async (crash: Crash, ...flags: readonly string[]) => {
    const dataDir = writeDataDir(recording, crash, join(directory, 'planned'));
    const before = process.env['PATH'];
    process.env['PATH'] = `${join(program('etcd', '3.6'), '..')}:${before}`;
    const args = ['recover', '--plan', '--data-dir', dataDir, '--platform', 'plain', ...nowhere, '--json', ...flags];
    const result = await runInProcess(args).finally(() => (process.env['PATH'] = before));
    type Plan = {
      steps: { name: string; commands: string[] }[];
      newest: { sources: { kind: string; usable: boolean; doubts: string[] }[] };
    };
    const { steps = [], newest } = result.json<Partial<Plan>>();
    return { result, newest, recover: steps.find(({ name }) => name === 'recover')?.commands.join() };
  };

  test('and builds on the backup if a leaf or the whole database is damaged', async () => {
    for (const crash of [zeroPages(intact, oldLeaf), zeroPages(intact, 0, 1)])
      expect((await plan(crash, '--from', store)).result.json()).toMatchObject({
        newest: { sources: [{ kind: 'disk', newest: true }, { kind: 'backup' }] },
        reconstruction: { backup: expect.any(String) },
      });
  });

  test('and salvages only if it is told to', async () => {
    const crash = zeroPages(intact, oldLeaf);
    const { result } = await plan(crash);
    expect([result.code === 0, result.stdout]).toEqual([false, expect.stringContaining('--salvage')]);
    expect((await plan(crash, '--salvage')).recover).toContain('--salvage');
  });
});

describe('--salvage', () => {
  const lossOf = async (crash: Crash) => {
    const trial = await save(crash, '--salvage');
    return { ...trial, loss: trial.result.json<ExportedJson>().reconstruction!.loss! };
  };

  test('refills a hole above the compaction from the raft log', async () => {
    const { verdict, base } = await lossOf(zeroPages(intact, leaves.at(-12)!));
    expect({ verdict, base }).toEqual({ verdict: 'exact', base: 'salvage' });
  });

  test('reports a hole below the compaction, brings no deleted key back, and bumps the revision', async () => {
    const { verdict, loss, file } = await lossOf(zeroPages(intact, oldLeaf));
    expect({ verdict, holes: loss.holes }).toMatchObject({ verdict: 'partial', holes: [{ unlistedKeys: 'may-be-missing' }] });
    const { state, revision } = await readState(file);
    const lost = differences(recording, state, intact.revision).filter(({ revision: changed }) => changed <= Number(loss.holes[0]!.to));
    expect(lost.map(({ key }) => state.has(key))).toEqual(Array.from({ length: Math.max(1, lost.length) }, () => false));
    expect(revision).toBeGreaterThan(1_000_000_000);
  });

  test('puts older versions of lost keys into a separate snapshot', async () => {
    // A free page holds a copy of the lost leaf, as it does after a compaction.
    const [leaf, spare] = [oldLeaf, intact.database.length / PAGE];
    const copy = Buffer.from(intact.database.subarray(leaf * PAGE, (leaf + 1 + intact.database.readUInt32LE(leaf * PAGE + 12)) * PAGE));
    copy.writeBigUInt64LE(BigInt(spare));
    const crash = zeroPages({ ...intact, database: Buffer.concat([intact.database, copy]) }, leaf);
    const { loss, file } = await lossOf(crash);
    const { state } = await readState(file);
    const { key } = differences(recording, state, intact.revision).find(({ revision }) => revision <= Number(loss.holes[0]!.to))!;
    const { stdout } = await runInProcess(['get', loss.olderVersions!.file, key, '--raw']);
    expect([state.has(key), stdout]).toEqual([false, recording.workload.stateAt(intact.revision).get(key)!.value]);
    expect(statSync(loss.olderVersions!.file).mode & 0o077).toBe(0);
  });

  test('restores a cluster on which etcd serves the salvaged keys, and never without a bump', async () => {
    const dataDir = writeDataDir(recording, zeroPages(intact, oldLeaf, leaves.at(-12)!), join(directory, 'restored-from'));
    const sites = await newSites(1, join(directory, 'restored'));
    const target = ['--initial-cluster', initialClusterOf(sites), '--data-dir', join(directory, 'restored/{member}'), ...nowhere];
    const args = ['restore', '--from-data-dir', dataDir, '--salvage', '--etcd', program('etcd', '3.6'), ...target, '--json'];
    expect(await runInProcess([...args, '--no-bump'])).toMatchObject({ code: 2 });
    const { token, reconstruction } = (await runInProcess(args)).json<ExportedJson & { token: string }>();
    await using running = await startRestored({ minor: '3.6', sites, token });
    const reply = await running.members[0]!.rpc.call('etcdserverpb.KV/Range', encode([1, '/'], [2, '0']));
    const state = new Map(messages(reply, 2).map((record) => [text(record, 1), { value: text(record, 5), lease: integer(record, 6) }]));
    const { holes, doubtfulKeys } = reconstruction!.loss!;
    const unlisted = differences(recording, state, intact.revision).filter(({ key }) => !doubtfulKeys.some((each) => each.key === key));
    expect(unlisted.filter(({ revision }) => revision < Number(holes[0]!.from) || revision > Number(holes[0]!.to))).toEqual([]);
    expect(integer(messages(reply, 1)[0]!, 3)).toBeGreaterThan(1_000_000_000n);
  });

  test('refuses if users are lost', async () => {
    await using cluster = await startCluster({ minor: '3.6', auth: true });
    for (let user = 0; user < 3; user += 1) await cluster.etcdctl(['user', 'add', `${'u'.repeat(400)}${user}`, '--no-password']);
    await cluster.etcdctl(['put', 'key', 'value']);
    const [member] = cluster.members;
    await member!.stop();
    const path = join(member!.dataDir, 'member/snap/db');
    const database = readFileSync(path);
    // Both trees lose their users. Its own raft log would rebuild them, so the database gets that of a restored member.
    for (let at = database.indexOf('u'.repeat(400)); at !== -1; at = database.indexOf('u'.repeat(400)))
      database.fill(0, at - (at % PAGE), at - (at % PAGE) + PAGE);
    const { verdict, result } = await save({ ...intact, database }, '--salvage');
    expect({ verdict, stdout: result.stdout }).toEqual({
      verdict: 'refused',
      stdout: expect.stringContaining('users and roles are lost') as string,
    });
  });

  test.each(variants([1], [2, 3, 4, 5]))('reports every difference after random power cuts, seed %i', async (seed) => {
    const random = seeded(seed);
    const verdicts = [];
    for (const fault of FAULTS) verdicts.push((await save(cutPower(recording, random, fault, false), '--salvage')).verdict);
    verdicts.push((await save(cutPower(recording, random, 'zeroed', true), '--salvage')).verdict);
    expect(verdicts).not.toContain('wrong');
  });
});

describe('a file from which bbolt surgery has cleared the last elements of a page', () => {
  async function clear(candidates: readonly number[]): Promise<string> {
    const [source, output] = [join(directory, 'before-surgery.db'), join(directory, 'after-surgery.db')];
    const page = candidates.find((id) => intact.database.readUInt16LE(id * PAGE + 10) > 1)!;
    const last = String(intact.database.readUInt16LE(page * PAGE + 10) - 1);
    writeFileSync(source, intact.database);
    rmSync(output, { force: true });
    const range = ['--pageId', String(page), '--from-index', last, '--to-index', '-1'];
    await run(program('bbolt'), ['surgery', 'clear-page-elements', source, '--output', output, ...range]);
    return output;
  }
  const warning = expect.stringMatching(/was repaired, and data may be missing/) as string;

  test('is verified and restored with a warning, but is not imported', async () => {
    // The last record of a leaf must not be one that a later change needs.
    const file = await clear(leaves.slice(0, 20).filter(isLastRecordFinal));
    expect(await runInProcess(['verify', file, '--json'])).toMatchObject({ code: 0, stdout: warning });
    const target = ['--data-dir', join(directory, 'repaired'), '--platform', 'plain', ...nowhere, '--json'];
    const [peer] = await freePorts(1);
    expect(await runInProcess(['restore', file, '--initial-cluster', `m1=http://127.0.0.1:${peer}`, ...target])).toMatchObject({
      code: 0,
      stdout: warning,
    });
    expect((await runInProcess(['import', file, '--to', join(directory, 'imports'), '--cluster', 'main'])).code).not.toBe(0);
  });

  test('still fails if its history has a gap, or if its hash is that of the file before', async () => {
    expect(await runInProcess(['verify', await clear(leaves.slice(-12))])).toMatchObject({ code: 13 });
    const file = await clear(leaves.slice(0, 20).filter(isLastRecordFinal));
    const length = Number((await readMetas(inMemory(intact.database))).current.highWater) * PAGE;
    const trailer = createHash('sha256').update(intact.database.subarray(0, length)).digest();
    writeFileSync(file, Buffer.concat([readFileSync(file).subarray(0, length), trailer]));
    expect(await runInProcess(['verify', file])).toMatchObject({ code: 13 });
  });
});
