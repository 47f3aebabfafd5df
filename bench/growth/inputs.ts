/** Builds the inputs of the growth benchmark. Only a few commands run; the bulk is written directly. */
import { createHash } from 'node:crypto';
import { linkSync, mkdirSync, utimesSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { encodeRecord, encodeTime } from '../../src/changes/segments/frames.ts';
import { hex } from '../../src/etcd/ids.ts';
import { indexKey } from '../../src/format/object-keys.ts';
import type { Manifest } from '../../src/format/types.ts';
import { encodeKeyValue } from '../../src/mvcc/key-value.ts';
import { encodeRevision } from '../../src/mvcc/revision.ts';
import { writeSegment, type WrittenSegment } from '../../test/support/backups/change-log.ts';
import { type ManifestFields, sampleManifest } from '../../test/support/backups/manifests.ts';
import { backupIn, copyAs, type FoundBackup, writeBackup } from '../../test/support/backups/many-clusters.ts';
import { PEM_KEY } from '../../test/support/backups/signing-keys.ts';
import { encode, type Field } from '../../test/support/etcd/protobuf.ts';
import { connect } from '../../test/support/etcd/rpc.ts';
import { run } from '../../test/support/processes.ts';
import { program } from '../../tools/programs.ts';
import { CLUSTER, type Installation } from './installation.ts';
import type { Dimension } from './rows.ts';

const KEY = '/app/leader';
const PUTS_AT_ONCE = 100;
const WRITES_PER_SEGMENT = 10;
const REVISIONS_PER_BACKUP = 2;
const BACKUPS_PER_CLUSTER = 10;
const HOUR_MS = 3_600_000;
const BACKUP_INTERVAL_MS = HOUR_MS / 4;
const RECORDS_CHANGES = { changes: { keep: '30d' } };

export const INPUTS: Readonly<Record<Dimension, (installation: Installation, size: number) => Promise<void> | void>> = {
  keys: buildKeys,
  writes: async (installation, writes) => {
    await buildChangeLog(installation, 1, writes);
    const snapshot = (installation.values['SNAPSHOT'] = join(installation.directory, 'snapshot.db'));
    await installation.prepare('export', 'latest', snapshot, '--revision', String(installation.values['LAST']));
  },
  backups: buildBackups,
  'backups between segments': buildBackupsBetweenSegments,
  generations: buildGenerations,
  segments: (installation, segments) => buildChangeLog(installation, segments, WRITES_PER_SEGMENT),
  'segments of two recorders': (installation, segments) => buildChangeLog(installation, segments, WRITES_PER_SEGMENT, 2),
  'snapshot files': buildSnapshotFiles,
  'host files': buildHostFiles,
  'log lines': (installation, lines) => {
    installation.values['LOG'] = writeFile(installation, 'etcd.log', range(lines).map(logLine).join('\n'));
  },
  'config keys': (installation, keys) => {
    const lines = range(keys).map((index) => `key${index}: 1\n`);
    installation.values['UNKNOWN_KEYS'] = writeFile(installation, 'unknown-keys.yaml', lines.join(''));
  },
  clusters: buildClusters,
};

/** Two backups, between which every key was rewritten. Half of the keys are Kubernetes objects. */
async function buildKeys(installation: Installation, keys: number): Promise<void> {
  const { etcd, directory, values } = installation;
  await putKeys(installation, range(keys), 'first');
  await installation.prepare('backup');
  values['FIRST'] = backupIn(installation.template, CLUSTER).manifest.id;
  await putKeys(installation, range(keys).toReversed(), 'second');
  await installation.prepare('backup');
  values['SNAPSHOT'] = await saveSnapshot(installation);
  const copy = (values['DATA_DIR'] = join(directory, 'data-dir'));
  await run('cp', ['--archive', '--sparse=always', etcd.members[0]!.dataDir, copy]);
}

async function putKeys({ etcd }: Installation, indexes: readonly number[], version: string): Promise<void> {
  const rpc = connect(etcd.endpoints[0]!);
  for (let at = 0; at < indexes.length; at += PUTS_AT_ONCE) {
    const puts = indexes.slice(at, at + PUTS_AT_ONCE).map((index): Field => {
      const { key, value } = entryOf(index, version);
      return [2, encode([2, encode([1, key], [2, value])])];
    });
    await rpc.call('etcdserverpb.KV/Txn', encode(...puts), { timeoutMs: 60_000 });
  }
  rpc.close();
}

/** Names are hashes, so that the order of the keys differs from that of the writes, as in any cluster. */
function entryOf(index: number, version: string): { readonly key: string; readonly value: string } {
  const name = digestOf(index).slice(0, 16);
  const data = { version, checksum: digestOf(`${version} ${index}`), settings: 'retries = 3\n'.repeat(20) };
  if (index % 2 === 0) return { key: `/app/${name}`, value: JSON.stringify(data) };
  // One namespace grows, and so does the number of namespaces.
  const namespace = index % 4 === 1 ? 'shop' : `team-${Math.floor(index / 40)}`;
  const object = { kind: 'ConfigMap', apiVersion: 'v1', metadata: { name, namespace, uid: name }, data };
  return { key: `/registry/configmaps/${namespace}/${name}`, value: JSON.stringify(object) };
}

async function backUpOneKey(installation: Installation): Promise<void> {
  installation.values['KEY'] = KEY;
  await installation.etcd.etcdctl(['put', KEY, 'first']);
  await installation.prepare('backup');
}

async function buildBackups(installation: Installation, backups: number): Promise<void> {
  await backUpOneKey(installation);
  const [first, held] = addCopies(installation, backupIn(installation.template, CLUSTER), CLUSTER, backups - 1) as [string, string];
  await installation.prepare('hold', held, '--reason', 'audit');
  Object.assign(installation.values, { FIRST: first, HELD: held, SIGNING_KEY: writeFile(installation, 'signing-key', PEM_KEY) });
}

/**
 * Adds intact backups before a real one. They link to its data and its key index.
 * @returns their IDs, oldest first
 */
function addCopies({ template }: Installation, real: FoundBackup, cluster: string, count: number): string[] {
  const times = range(count).map((index) => Date.parse(real.manifest.time) - (count - index) * BACKUP_INTERVAL_MS);
  const ids = copyAs(real, cluster, times).map(({ id }) => id);
  const index = join(template, indexKey(CLUSTER, real.manifest.id, 'none'));
  for (const id of ids) linkSync(index, join(template, indexKey(cluster, id, 'none')));
  return ids;
}

/** A backup, and then a change log with writes of one key. */
async function buildChangeLog(installation: Installation, segments: number, writesPerSegment: number, recorders = 1): Promise<void> {
  installation.options = RECORDS_CHANGES;
  await backUpOneKey(installation);
  const { lineage, revision, time } = backupIn(installation.template, CLUSTER).manifest;
  const base = BigInt(revision);
  const writes = segments * writesPerSegment;
  // The log must not end in the future, so the writes share the time since the backup.
  const startMs = Date.parse(time);
  const spanMs = Date.now() - startMs;
  const entriesOf = (write: number): Buffer[] => {
    const main = base + BigInt(write) + 1n;
    const value = Buffer.from(JSON.stringify({ holder: 'node-1', renewal: write }));
    const fields = { createRevision: 2n, modRevision: main, version: BigInt(write + 2), lease: 0n, unknown: [] };
    const record = encodeKeyValue({ key: Buffer.from(KEY), value, ...fields });
    const timeMs = startMs + Math.ceil((spanMs * (write + 1)) / writes);
    return [encodeRecord(encodeRevision({ main, sub: 0n, tombstone: false }), record), encodeTime(timeMs, main)];
  };
  for (let done = 0; done < writes; done += writesPerSegment) {
    const entries = range(writesPerSegment).flatMap((index) => entriesOf(done + index));
    const [first, last] = [base + BigInt(done + 1), base + BigInt(done + writesPerSegment)];
    const content = { cluster: CLUSTER, lineage, first, last, entries, records: writesPerSegment };
    for (let recorder = 0; recorder < recorders; recorder += 1) storeSegment(installation, writeSegment(content));
  }
  installation.values['LAST'] = String(base + BigInt(writes));
  installation.values['MIDDLE'] = new Date(startMs + spanMs * 0.9).toISOString();
}

/** Each backup is followed by a segment, but for every fifth: the recorder was down, and etcd has compacted the changes. */
async function buildBackupsBetweenSegments(installation: Installation, backups: number): Promise<void> {
  const clusterId = await advanceEtcd(installation, backups);
  installation.options = RECORDS_CHANGES;
  for (const index of range(backups)) {
    const { lineage, revision } = writeListedBackup(installation, index, backups, { clusterId, clusterIdAtEnd: clusterId });
    if (index % 5 === 2) continue;
    const [first, last] = [BigInt(revision) + 1n, BigInt(revision) + BigInt(REVISIONS_PER_BACKUP)];
    const segment = writeSegment({ cluster: CLUSTER, lineage, first, last, entries: [], records: 0 });
    storeSegment(installation, segment);
  }
}

/** A cluster that is rebuilt again and again under one name, with three backups each time. */
async function buildGenerations(installation: Installation, generations: number): Promise<void> {
  const currentId = await advanceEtcd(installation, 3 * generations);
  for (const index of range(3 * generations)) {
    const generation = Math.floor(index / 3);
    const lineage = `a${digestOf(generation).slice(0, 15)}`;
    const clusterId = generation === generations - 1 ? currentId : lineage;
    writeListedBackup(installation, index, 3 * generations, { lineage, clusterId, clusterIdAtEnd: clusterId });
  }
}

/** Writes one of `count` backups with rising revisions. Its data is no database, so commands can only list it. */
function writeListedBackup({ template }: Installation, index: number, count: number, fields: ManifestFields): Manifest {
  const time = new Date(Date.now() - (count - index) * BACKUP_INTERVAL_MS).toISOString();
  const revision = String((index + 1) * REVISIONS_PER_BACKUP);
  const compactRevision = revision;
  const proof = { revision, compactRevision, hash: index, members: ['m1'] };
  const marks = [{ time, revision }];
  const manifest = sampleManifest({
    cluster: CLUSTER,
    stores: ['main'],
    raftTerm: '1',
    time,
    revision,
    compactRevision,
    marks,
    proof,
    ...fields,
  });
  return writeBackup(template, manifest).manifest;
}

/** `copy` skips a segment that has just been stored, because the recorder may still upload it. */
function storeSegment(installation: Installation, { key, body }: WrittenSegment): void {
  const stored = new Date(Date.now() - BACKUP_INTERVAL_MS);
  utimesSync(writeFile(installation, join('template', key), body), stored, stored);
}

/**
 * Brings etcd to the revision of the last of these backups, because `prune` refuses a cluster that is behind them.
 * @returns the cluster ID
 */
async function advanceEtcd({ etcd }: Installation, backups: number): Promise<string> {
  const rpc = connect(etcd.endpoints[0]!);
  const put = (): Promise<unknown> => rpc.call('etcdserverpb.KV/Put', encode([1, KEY]), { timeoutMs: 60_000 });
  for (let done = 0; done < backups * REVISIONS_PER_BACKUP; done += PUTS_AT_ONCE) await Promise.all(range(PUTS_AT_ONCE).map(put));
  rpc.close();
  return hex((await etcd.members[0]!.status()).clusterId);
}

/** Each snapshot differs, because `import` stores equal files only once. */
async function buildSnapshotFiles(installation: Installation, files: number): Promise<void> {
  const link = (snapshot: string, name: string): string => {
    const path = join(installation.directory, name);
    mkdirSync(dirname(path), { recursive: true });
    linkSync(snapshot, path);
    return path;
  };
  const flat: string[] = [];
  const dated: string[] = [];
  for (const index of range(files)) {
    await putKeys(installation, [0], String(index));
    const snapshot = await saveSnapshot(installation);
    const day = new Date(Date.now() - (files - index) * 24 * HOUR_MS).toISOString().slice(0, 10);
    flat.push(link(snapshot, `flat/etcd-${day}.db`));
    dated.push(link(snapshot, `dated/${day}/snapshot.db`));
  }
  Object.assign(installation.values, { DATED_NAMES: flat, DATED_DIRECTORIES: dated });
}

async function buildHostFiles(installation: Installation, files: number): Promise<void> {
  for (const index of range(files)) writeFile(installation, `host/${index % 10}/${index}.pem`, digestOf(index).repeat(8));
  const identity = await run(program('age-keygen'), []);
  const recipients = [/age1\w+/.exec(identity)![0]];
  const identityFile = writeFile(installation, 'identity', identity);
  installation.options = { encryption: { recipients, identityFile }, backup: { files: [join(installation.directory, 'host')] } };
  await backUpOneKey(installation);
}

/** All clusters share one etcd. */
async function buildClusters(installation: Installation, clusters: number): Promise<void> {
  await backUpOneKey(installation);
  const backup = backupIn(installation.template, CLUSTER);
  const others = range(clusters - 1).map((index) => `team-${index + 1}`);
  for (const name of others) addCopies(installation, backup, name, BACKUPS_PER_CLUSTER);
  installation.clusters = [CLUSTER, ...others];
}

/** A member with a slow disk, which often loses its leader. */
function logLine(index: number): string {
  const ts = new Date(Date.UTC(2026, 0, 1) + index * 1_000).toISOString();
  const term = Math.floor(index / 20) + 2;
  const events = [
    { level: 'info', logger: 'raft', msg: `raft.node: 8e9e05c52164694d lost leader 91bc3c398fb3c146 at term ${term}` },
    { level: 'info', logger: 'raft', msg: `raft.node: 8e9e05c52164694d elected leader 91bc3c398fb3c146 at term ${term}` },
    { level: 'warn', msg: 'slow fdatasync', took: '1.2s', 'expected-duration': '1s' },
  ];
  const slowRequest = {
    level: 'warn',
    msg: 'apply request took too long',
    took: `${100 + (index % 900)}ms`,
    'expected-duration': '100ms',
    prefix: 'read-only range ',
    request: `key:"/registry/pods/team-${index}/web" `,
  };
  return JSON.stringify({ ts, caller: 'etcdserver/util.go:170', ...(events[index % 20] ?? slowRequest) });
}

async function saveSnapshot({ etcd, directory }: Installation): Promise<string> {
  const path = join(directory, 'snapshot.db');
  await etcd.etcdctl(['snapshot', 'save', path]);
  return path;
}

/** @returns the path of the file */
function writeFile({ directory }: Installation, name: string, content: string | Buffer): string {
  const path = join(directory, name);
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, content, { mode: 0o600 });
  return path;
}

function range(length: number): number[] {
  return Array.from({ length }, (_, index) => index);
}

function digestOf(seed: string | number): string {
  return createHash('sha256').update(String(seed)).digest('hex');
}
