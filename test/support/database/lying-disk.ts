/** Records the files of a real etcd after each write, and builds the data directory that a lying disk leaves after a power cut. */
import { closeSync, cpSync, mkdirSync, openSync, readdirSync, readFileSync, readSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { openBolt } from '../../../src/boltdb/bolt.ts';
import { check } from '../../../src/boltdb/check.ts';
import { readHead } from '../../../src/mvcc/head.ts';
import { parseKeyValue } from '../../../src/mvcc/key-value.ts';
import { openRecords } from '../../../src/mvcc/records.ts';
import { liveRecords } from '../../../src/mvcc/state.ts';
import { type EtcdMinor, program } from '../../../tools/programs.ts';
import { startCluster } from '../etcd/cluster.ts';
import { KubernetesWorkload } from '../etcd/kubernetes-workload.ts';
import type { Random } from '../random.ts';
import { type CliResult, runInProcess } from '../run-in-process.ts';
import { inMemory } from './bolt-file.ts';

export const PAGE = 4096;
const SECTOR = 512;

/** The files after one request. Moments without a new transaction share their database. */
export interface Moment {
  readonly database: Buffer;
  readonly wal: Buffer;
  readonly revision: number;
}

export interface Recording {
  readonly minor: EtcdMinor;
  readonly workload: KubernetesWorkload;
  readonly moments: readonly Moment[];
  readonly walName: string;
  readonly snapshots: ReadonlyMap<string, Buffer>;
}

export interface RecordingOptions {
  readonly minor: EtcdMinor;
  readonly seed: number;
  /** The requests before the raft log starts. They are only in the database, as after a restore or after etcd has purged old WAL files. */
  readonly unlogged: number;
  readonly logged: number;
  /** The requests after those, for which the files are recorded. */
  readonly recorded: number;
  /** Receives a backup before the recorded requests. */
  readonly store?: string;
}

export async function recordEtcd({ minor, seed, unlogged, logged, recorded, store }: RecordingOptions): Promise<Recording> {
  const workload = new KubernetesWorkload(seed);
  await using cluster = await startCluster({ minor, flags: ['--backend-batch-interval=1h', '--backend-batch-limit=8'] });
  const member = cluster.members[0]!;
  const { dataDir } = member;
  const [snap, walDir] = [join(dataDir, 'member/snap'), join(dataDir, 'member/wal')];
  const succeed = async (...args: readonly string[]): Promise<void> => {
    const { code, stderr } = await runInProcess(args);
    if (code !== 0) throw new Error(`${args[0]} failed: ${stderr}`);
  };
  if (unlogged > 0) {
    await workload.run(member.rpc, unlogged);
    await member.stop();
    cpSync(join(snap, 'db'), `${dataDir}.db`);
    rmSync(dataDir, { recursive: true });
    const target = ['--data-dir', dataDir, '--initial-cluster', `m1=${member.peer}`, '--etcd-version', minor, '--platform', 'plain'];
    await succeed('restore', `${dataDir}.db`, ...target, '--no-bump', '--endpoints', member.endpoint);
    await member.restart();
  }
  await workload.run(member.rpc, logged);
  if (store !== undefined) {
    await succeed('backup', '--endpoints', member.endpoint, '--to', store);
    workload.revision = Number(await cluster.revision());
  }
  const walName = readdirSync(walDir).find((name) => name.endsWith('.wal'))!;
  const moments: Moment[] = [];
  let walBytes = 0;
  const walEnds: number[] = [];
  for (let step = 0; step < recorded; step += 1) {
    await workload.run(member.rpc, 1);
    const database = readSettled(join(snap, 'db'));
    const before = moments.at(-1)?.database;
    walEnds.push((walBytes = findWalEnd(join(walDir, walName), walBytes)));
    moments.push({ database: before?.equals(database) === true ? before : database, wal: Buffer.alloc(0), revision: workload.revision });
  }
  await member.kill('SIGKILL');
  const wal = Buffer.from(readFileSync(join(walDir, walName)).subarray(0, walBytes));
  const snapshots = readdirSync(snap).flatMap((name) => (name.endsWith('.snap') ? [[name, readFileSync(join(snap, name))] as const] : []));
  const withWal = moments.map((moment, i) => ({ ...moment, wal: wal.subarray(0, walEnds[i]) }));
  return { minor, workload, moments: withWal, walName, snapshots: new Map(snapshots) };
}

function readSettled(path: string): Buffer {
  for (let bytes = readFileSync(path); ;) {
    const again = readFileSync(path);
    if (again.equals(bytes)) return bytes;
    bytes = again;
  }
}

function findWalEnd(path: string, from: number): number {
  const [file, field] = [openSync(path, 'r'), Buffer.alloc(8)];
  let at = from;
  while (readSync(file, field, 0, 8, at) === 8 && field.readUInt32LE() > 0) at += 8 + field.readUInt32LE() + (field[7]! & 7);
  closeSync(file);
  return at;
}

export interface Crash extends Moment {
  /** The revision up to which the raft log has survived. */
  readonly loggedRevision: number;
}

export const FAULTS = ['dropped', 'torn', 'zeroed'] as const;

/** Spoils one to three page writes of the last one to three transactions before a random moment. */
export function cutPower({ moments }: Recording, random: Random, fault: (typeof FAULTS)[number], losesLogEnd: boolean): Crash {
  const at = 30 + random.below(moments.length - 30);
  const moment = moments[at]!;
  const versions = [...new Set(moments.slice(0, at + 1).map(({ database }) => database))].slice(-2 - random.below(3));
  const pageOf = (bytes: Buffer, id: number): Buffer => Buffer.concat([bytes.subarray(id * PAGE, (id + 1) * PAGE)], PAGE);
  const ids = Array.from({ length: moment.database.length / PAGE }, (_, id) => id);
  // A later write of the same page replaces an earlier one.
  const writes = ids.flatMap((id) => {
    const old = versions.findLast((version) => !pageOf(version, id).equals(pageOf(moment.database, id)));
    return old === undefined ? [] : [{ id, old: pageOf(old, id) }];
  });
  const database = Buffer.from(moment.database);
  for (let left = 1 + random.below(3); left > 0; left -= 1) {
    const { id, old } = writes[random.below(writes.length)]!;
    const from = fault === 'torn' ? SECTOR * (1 + random.below(PAGE / SECTOR - 1)) : 0;
    (fault === 'zeroed' ? Buffer.alloc(PAGE) : old).copy(database, id * PAGE + from, from);
  }
  const logged = moments[losesLogEnd ? at - 1 - random.below(20) : at]!;
  return { database, wal: logged.wal, revision: moment.revision, loggedRevision: logged.revision };
}

export function zeroPages(moment: Moment, ...ids: readonly number[]): Crash {
  const database = Buffer.from(moment.database);
  for (const id of ids) database.fill(0, id * PAGE, (id + 1) * PAGE);
  return { ...moment, database, loggedRevision: moment.revision };
}

/** Lists the leaves of a bucket in key order. */
export async function listLeaves(database: Buffer, bucket = 'key'): Promise<number[]> {
  const leaves: number[] = [];
  await check(inMemory(database), { visitor: () => ({ leaf: ({ id, path }) => void (path[0] === bucket && leaves.push(id)) }) });
  return leaves;
}

export function writeDataDir({ walName, snapshots }: Recording, { database, wal }: Moment, dataDir: string): string {
  rmSync(dataDir, { recursive: true, force: true });
  for (const name of ['snap', 'wal']) mkdirSync(join(dataDir, 'member', name), { recursive: true, mode: 0o700 });
  for (const [name, bytes] of [...snapshots, ['db', database] as const]) writeFileSync(join(dataDir, 'member/snap', name), bytes);
  writeFileSync(join(dataDir, 'member/wal', walName), Buffer.concat([wal, Buffer.alloc(PAGE)]));
  return dataDir;
}

export type State = ReadonlyMap<string, { readonly value: string; readonly lease: bigint }>;

export async function readState(file: string): Promise<{ readonly revision: number; readonly state: State }> {
  const db = await openBolt(inMemory(readFileSync(file)));
  const head = await readHead(db);
  const state = new Map<string, { value: string; lease: bigint }>();
  for await (const batch of liveRecords(await openRecords(db), head, head.revision))
    for (const { key, value, lease } of batch.map((record) => parseKeyValue(record.value)))
      state.set(String(key), { value: String(value), lease });
  return { revision: Number(head.revision), state };
}

/** Returns the keys that differ from the client's record at a revision, with the revision of their last real change. */
export function differences({ workload }: Recording, state: State, revision: number): { key: string; revision: number }[] {
  const truth = workload.stateAt(revision);
  return [...new Set([...truth.keys(), ...state.keys()])].flatMap((key) => {
    const [real, found] = [truth.get(key), state.get(key)];
    const isSame = real?.value === found?.value && (found === undefined || found.lease === real?.lease);
    return isSame || !key.startsWith('/registry/') ? [] : [{ key, revision: real?.revision ?? 0 }];
  });
}

/**
 * `earlier` is the exact state at a named revision before the last acknowledged one. It counts only if the log has lost
 * its end. `warned` has wrong values, but only in revisions that the command has reported as unchecked, with exit code 3.
 */
export type Verdict = 'exact' | 'earlier' | 'partial' | 'warned' | 'refused' | 'wrong';

export interface ExportedJson {
  readonly notes: readonly string[];
  readonly valueCheck?: {
    readonly backup: string | null;
    readonly corrected: { readonly keys: readonly string[] } | null;
    readonly unchecked: { readonly from: string; readonly keys: readonly string[] } | null;
  };
  readonly reconstruction?: {
    readonly base: string;
    readonly backup?: string;
    readonly revision: string;
    readonly loss?: {
      readonly holes: readonly { readonly from: string; readonly to: string | null; readonly unlistedKeys: string }[];
      readonly doubtfulKeys: readonly { readonly key: string }[];
      readonly olderVersions: { readonly file: string; readonly keys: number } | null;
    };
  };
}

export interface Trial {
  readonly verdict: Verdict;
  readonly base: string;
  readonly result: CliResult;
  readonly file: string;
}

/** Exports the data directory of a crash, and compares the result with the client's record. */
export async function exportCrash(recording: Recording, crash: Crash, directory: string, ...flags: readonly string[]): Promise<Trial> {
  const [dataDir, file] = [writeDataDir(recording, crash, join(directory, 'damaged')), join(directory, 'saved.db')];
  const common = ['--force', '--json', '--etcd', program('etcd', recording.minor), '--state-dir', join(directory, 'state')];
  const result = await runInProcess(['export', dataDir, file, ...common, ...flags]);
  if (result.code === 13 || result.code === 14) return { verdict: 'refused', base: 'none', result, file };
  if (result.code !== 0 && result.code !== 3) throw new Error(`export exited with ${result.code}: ${result.stdout}`);
  const { reconstruction, valueCheck } = result.json<ExportedJson>();
  const { state, revision: own } = await readState(file);
  const revision = Number(reconstruction?.revision ?? own);
  const trial = { base: reconstruction?.base ?? 'database', result, file };
  const { holes = [], doubtfulKeys = [] } = reconstruction?.loss ?? {};
  const isReported = ({ key, revision: changed }: { key: string; revision: number }): boolean =>
    doubtfulKeys.some((each) => each.key === key) ||
    holes.some(({ from, to, unlistedKeys }) => {
      const isAdmitted = unlistedKeys === 'may-differ' || (unlistedKeys === 'may-be-missing' && !state.has(key));
      return isAdmitted && changed >= Number(from) && changed <= Number(to ?? Infinity);
    });
  const isPartial = holes.length + doubtfulKeys.length > 0;
  if (!isPartial && revision < crash.loggedRevision) return { ...trial, verdict: 'wrong' };
  const unreported = differences(recording, state, Math.max(revision, crash.loggedRevision)).filter((each) => !isReported(each));
  if (unreported.length === 0) return { ...trial, verdict: isPartial ? 'partial' : revision >= crash.revision ? 'exact' : 'earlier' };
  const uncheckedFrom = result.code === 3 ? Number(valueCheck?.unchecked?.from) : Infinity;
  return { ...trial, verdict: unreported.every((each) => each.revision >= uncheckedFrom) ? 'warned' : 'wrong' };
}
