/** Collects the candidates from which lost data could be recovered, also those of other hosts. Changes nothing. */
import { readdir } from 'node:fs/promises';
import { hostname } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { newestFor } from '../../catalog/choice.ts';
import type { Catalog } from '../../catalog/types.ts';
import type { StoredSegment } from '../../changes/segments/segments.ts';
import { findProcessUsing } from '../../data-dir/in-use.ts';
import { asError, messageWithHint, usageError, WardenError } from '../../errors.ts';
import { labelOf } from '../../etcd/cluster/cluster-view.ts';
import { hex } from '../../etcd/ids.ts';
import type { ClusterView } from '../../etcd/types.ts';
import { newerSchema } from '../../mvcc/schema.ts';
import { orUndefined, pushAll } from '../../util/values.ts';
import { refuseControlCharacters } from '../build/identity.ts';
import { PLACEHOLDER } from '../build/targets.ts';
import { type DataDirectory, inspectMemberData, lastPoint } from '../from-member/inspect.ts';
import { newerRestorePoints } from '../preview/newer-restore-points.ts';
import { isBeforeFirstElection } from './rank.ts';
import type { DataSource, DiskLocation } from './types.ts';

/**
 * Returns the members that respond although the cluster has no quorum. With quorum nothing is lost, and a restore is a
 * deliberate rollback.
 */
export function survivorsIn({ members, quorum }: Pick<ClusterView, 'members' | 'quorum'>): DataSource[] {
  if (quorum) return [];
  return members.flatMap((member): DataSource[] => {
    const { status, endpoint = '' } = member;
    if (status === undefined) return [];
    return [
      {
        kind: 'member',
        name: labelOf(member),
        memberId: hex(status.memberId),
        place: endpoint,
        clusterId: hex(status.clusterId),
        term: String(status.raftTerm),
        index: String(status.raftIndex),
        revision: String(status.revision),
        time: undefined,
        reported: { bytes: status.dbSize, version: status.version },
        doubts: status.alarms.some(({ type }) => type === 'CORRUPT') ? ['the CORRUPT alarm is active: its data may be incorrect'] : [],
      },
    ];
  });
}

/** Returns the newest usable backup, and the latest point in time after it that the change log covers. */
export function storedSources({ backups }: Pick<Catalog, 'backups'>, segments: readonly StoredSegment[]): DataSource[] {
  const newest = newestFor('restore', backups);
  if (newest === undefined) return [];
  const { id, generationId, manifest, asOfMs, copies } = newest;
  const backupIndex = manifest.history?.raftIndex;
  const common = { name: id, clusterId: manifest.clusterId, backupIndex, doubts: [], place: copies.map(({ store }) => store).join(', ') };
  const revision = BigInt(manifest.revision);
  const pointInTime = newerRestorePoints({ timeMs: asOfMs, revision, generationId }, { backups }, segments).find(
    ({ kind }) => kind === 'changes',
  );
  return [
    ...(pointInTime === undefined ? [] : [{ ...common, kind: 'changes' as const, revision: pointInTime.revision, time: pointInTime.time }]),
    { ...common, kind: 'backup', revision: manifest.revision, time: new Date(asOfMs).toISOString() },
  ];
}

/** @param pattern may contain `{member}`, which matches any name. Nothing matches if the parent directory does not exist */
export async function findDiskLocations(pattern: string, walDir: string | undefined): Promise<DiskLocation[]> {
  if (!pattern.includes(PLACEHOLDER)) return [{ dataDir: pattern, walDir }];
  const [before = '', after = ''] = basename(pattern).split(PLACEHOLDER);
  const directory = dirname(pattern);
  const names = await readdir(directory).catch(() => []);
  return names
    .filter((name) => name.startsWith(before) && name.endsWith(after) && name.length > before.length + after.length)
    .map((name) => {
      const member = name.slice(before.length, name.length - after.length);
      return { dataDir: join(directory, name), walDir: walDir?.replaceAll(PLACEHOLDER, () => member) };
    });
}

/** @returns undefined if the directory holds no data */
export async function inspectDisk(disk: DiskLocation, signal: AbortSignal): Promise<DataSource | undefined> {
  const { dataDir, walDir } = disk;
  const common = { kind: 'disk', place: dataDir, disk } as const;
  try {
    const found = await inspectMemberData(dataDir, walDir, signal);
    const usedBy = await findProcessUsing([dataDir, ...(walDir === undefined ? [] : [walDir])], signal);
    const facts = factsOf(found);
    const isUnused = found.log !== undefined && isBeforeFirstElection(facts);
    const newer = newerSchema(found.summary.head);
    return {
      ...common,
      ...facts,
      doubts: [
        ...facts.doubts,
        ...(usedBy === undefined ? [] : [`etcd is still writing to it: ${usedBy}`]),
        ...(isUnused ? ['etcd has never run on it'] : []),
        ...(newer === undefined ? [] : [newer]),
      ],
      ...(found.log === undefined || isUnused || newer !== undefined ? { unfit: true } : {}),
    };
  } catch (thrown) {
    signal.throwIfAborted();
    const error = asError(thrown);
    if (error instanceof WardenError && (error.code === 'nothing-found' || error.code === 'usage')) return undefined;
    const nothing = { clusterId: undefined, revision: undefined, time: undefined };
    const isRefused = error instanceof WardenError && error.code === 'refused';
    const reason = isRefused
      ? messageWithHint(error)
      : `${error.message}. --from-data-dir ${dataDir} tries to reconstruct it from its raft log`;
    return {
      ...common,
      ...nothing,
      name: basename(dataDir),
      doubts: [`its database cannot be read: ${reason}`],
      unfit: true,
    };
  }
}

/** Merges a member that runs on this host with its disk into one source. The disk provides more detail than the member's status. */
export function mergeSources(members: readonly DataSource[], disks: readonly DataSource[]): DataSource[] {
  const isOf = (disk: DataSource, member: DataSource): boolean => disk.memberId !== undefined && disk.memberId === member.memberId;
  return [
    ...members.map((member) => {
      const own = disks.find((disk) => isOf(disk, member));
      if (own === undefined) return member;
      const { term, index, waiting, uncommitted, time, disk } = own;
      return { ...member, term, index, waiting, uncommitted, time, disk };
    }),
    ...disks.filter((disk) => !members.some((member) => isOf(disk, member))),
  ];
}

/** Returns the facts that the table, the ranking and the `--survivor` argument share. */
export function factsOf(
  found: DataDirectory,
): Pick<DataSource, 'name' | 'memberId' | 'clusterId' | 'term' | 'index' | 'revision' | 'waiting' | 'uncommitted' | 'time' | 'doubts'> {
  const { log, summary, warnings, writtenMs } = found;
  const { index, term } = lastPoint(found);
  const own = summary.members.find(({ id }) => id === log?.memberId);
  return {
    name: own?.name || (log === undefined ? 'an unknown member' : hex(log.memberId)),
    memberId: log === undefined ? undefined : hex(log.memberId),
    clusterId: log === undefined ? undefined : hex(log.clusterId),
    term: String(term),
    index: String(index),
    revision: String(summary.head.revision),
    waiting: log?.entries.length ?? 0,
    uncommitted: log?.entries.filter((_, offset) => log.first + offset > log.commit).length,
    time: new Date(writtenMs).toISOString(),
    doubts: [
      ...warnings,
      ...(log?.flaw?.kind === 'torn' ? ['its last WAL record is only partially written, which is normal after a crash'] : []),
    ],
  };
}

// Encodes the facts about a data directory as a single argument, which a plan on another host accepts with `--survivor`.

const FIELDS = ['name', 'host', 'place', 'memberId', 'clusterId', 'term', 'index', 'revision', 'waiting', 'uncommitted', 'time'] as const;

export function formatSurvivorArg(source: Omit<DataSource, 'kind' | 'place'>, dataDir: string): string {
  const facts = { ...source, place: dataDir, host: hostname() };
  return FIELDS.flatMap((field) => (facts[field] === undefined ? [] : [`${field}=${encoded(String(facts[field]))}`])).join(',');
}

/** @throws WardenError `usage` */
export function parseSurvivorArg(text: string): DataSource {
  const values = new Map(
    text.split(',').map((part): [string, string] => {
      const at = part.indexOf('=');
      return [part.slice(0, Math.max(at, 0)).trim(), decoded(part.slice(at + 1).trim())];
    }),
  );
  const [name, location, host] = [values.get('name'), values.get('place'), values.get('host')];
  const numbers = ['term', 'index', 'revision'].map((field) => values.get(field) ?? '');
  const entryCounts = ['waiting', 'uncommitted'].flatMap((field) => values.get(field) ?? []);
  pushAll(numbers, entryCounts);
  if (name === undefined || location === undefined || host === undefined || !numbers.every((value) => /^\d{1,20}$/.test(value)))
    throw usageError(
      `--survivor ${JSON.stringify(text)} is not a valid data directory summary from another host`,
      'run `etcd-warden restore --from-data-dir DIR --preview` on that host, and copy the entire value after --survivor',
    );
  for (const value of [name, location, host]) refuseControlCharacters(value, 'in --survivor,');
  return {
    kind: 'disk',
    name,
    place: location,
    host,
    memberId: values.get('memberId'),
    clusterId: values.get('clusterId'),
    term: values.get('term'),
    index: values.get('index'),
    revision: values.get('revision'),
    waiting: Number(values.get('waiting') ?? 0),
    uncommitted: values.has('uncommitted') ? Number(values.get('uncommitted')) : undefined,
    time: values.get('time'),
    doubts: [],
  };
}

/** Also escapes the characters that a shell would interpret. */
function encoded(text: string): string {
  return encodeURIComponent(text).replace(/[!'()*~]/g, (char) => `%${char.charCodeAt(0).toString(16).toUpperCase()}`);
}

function decoded(text: string): string {
  return orUndefined(() => decodeURIComponent(text)) ?? text;
}
