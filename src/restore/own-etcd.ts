/**
 * Tells the etcd of a backup from its neighbors on this host.
 *
 * For example, two Compose projects each have a service `etcd` with default settings. Their names, URLs and IDs are equal.
 * Such an instance counts only if its database continues the backup, or if the operator names its directory.
 */
import { stat } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { withFile } from '../archive/file-access.ts';
import { type Bucket, openBolt } from '../boltdb/bolt.ts';
import { newestAcceptedBackup } from '../catalog/choice.ts';
import { clusterIdsOf } from '../catalog/generations/cluster-ids.ts';
import { compareFingerprints, saltOf, takeFingerprints } from '../catalog/history/fingerprints.ts';
import type { Catalog } from '../catalog/types.ts';
import type { JobContext } from '../context.ts';
import { databaseOf } from '../data-dir/paths.ts';
import type { ClusterAccess } from '../etcd/types.ts';
import { parseFingerprint } from '../format/history-comparison.ts';
import { type Head, readHead } from '../mvcc/head.ts';
import { readRecords } from '../platform/attempts/read.ts';
import { findHostUrl, withDockerFacts } from '../platform/instances/docker-facts.ts';
import { findInstancesBehindEndpoints, isInOtherNetwork } from '../platform/instances/endpoints.ts';
import { isSameFile } from '../platform/instances/files.ts';
import { listInstances } from '../platform/instances/list.ts';
import { DEFAULT_CLUSTER_ID, isGeneric } from '../platform/instances/match.ts';
import type { EtcdInstance } from '../platform/instances/types.ts';
import { settingOf } from '../platform/settings.ts';
import { orUndefined } from '../util/values.ts';
import { raceTimeout } from '../util/timeouts.ts';
import { DEFAULT_NAME, DEFAULT_PEER_URL, PLACEHOLDER } from './build/targets.ts';
import { chooseBackup } from './choose-backup.ts';
import type { RestoreInputs, RestoreOptions } from './prepare/types.ts';

interface Request
  extends Pick<RestoreOptions, 'source' | 'dataDir' | 'directory'>, Pick<RestoreInputs, 'catalog' | 'access' | 'instances'> {
  /** No option named the endpoints. */
  readonly isAssumed: boolean;
  /** `--plan` was given. */
  readonly printsPlan: boolean;
}

interface Identified {
  /** All instances of this host. Those that lack evidence have `isUnproved`. */
  readonly instances: readonly EtcdInstance[];
  readonly access: ClusterAccess | undefined;
}

type Context = Pick<JobContext, 'signal' | 'now'>;

/**
 * @param root replaces `/` in tests
 * @throws only when the signal aborts
 */
export async function identifyOwnEtcd(request: Request, context: Context, root = '/'): Promise<Identified> {
  const { signal } = context;
  const { access, isAssumed } = request;
  const listed = request.instances ?? (await listInstances(signal, root));
  const all = await withDockerFacts(listed, namedDirectoriesOf(request)[0], signal, root);
  const isOnlyUnit = all.length === 1 && all[0]?.platform === 'systemd';
  const ambiguous = isOnlyUnit ? [] : await select(all, (instance) => hasAmbiguousIdentity(instance, signal, root));
  if (ambiguous.length === 0) return { instances: all, access };

  const serving = [...(await findInstancesBehindEndpoints(all, access?.endpoints ?? [], root))];
  const addressed = isAssumed ? [] : serving.filter(({ pid }) => pid !== undefined);
  const own = await findOwn(ambiguous, request, context, root);
  const unproved = ambiguous.filter((instance) => !own.includes(instance) && !addressed.includes(instance));
  const instances = all.map((instance) => (unproved.includes(instance) ? { ...instance, isUnproved: true as const } : instance));

  // Beside a certain member, a container with the same history is only a copy.
  const hasCertainMember = all.some((instance) => !ambiguous.includes(instance) && hasDistinctId(instance, request));
  if (access === undefined || !isAssumed || hasCertainMember) return { instances, access };
  // An etcd that was emptied has no evidence either. A preview and a restore must still compare with it.
  const leadsToNeighbor = request.printsPlan && unproved.some((instance) => instance.pid !== undefined && isPublishedAt(instance, access));
  return { instances, access: assumedAccessOf(access, own, leadsToNeighbor) };
}

/** Whether an unrelated etcd on this host can have the same name and peer URLs, from which the IDs are derived. */
export async function hasAmbiguousIdentity(
  { platform, container, pid, effective }: EtcdInstance,
  signal: AbortSignal,
  root: string,
): Promise<boolean> {
  const { name, peerUrls, clientUrls } = effective;
  // Only root sees Docker's files. To other users, and under Podman, a container is a process in another network.
  const isHiddenContainer =
    platform === 'plain' && pid !== undefined && peerUrls.every(isServiceUrl) && (await isInOtherNetwork(pid, root));
  if (container !== undefined || isHiddenContainer) return (await findHostUrl(peerUrls, signal)) === undefined;
  const hasDefaults = name === DEFAULT_NAME && peerUrls.join(',') === DEFAULT_PEER_URL && clientUrls.every(isGeneric);
  return hasDefaults && ['plain', 'systemd', 'docker'].includes(platform);
}

/** Matches a host without a domain, such as `etcd` and `localhost`. */
function isServiceUrl(url: string): boolean {
  return /:\/\/[\w-]+:/.test(url);
}

async function findOwn(candidates: readonly EtcdInstance[], request: Request, context: Context, root: string): Promise<EtcdInstance[]> {
  const named = await select(candidates, (instance) => isNamed(instance, request, root));
  const proved = named.length > 0 ? named : await findByHistory(candidates, request, context, root);
  return candidates.filter((instance) => proved.some((member) => member === instance || arePeers(member, instance)));
}

async function findByHistory(
  candidates: readonly EtcdInstance[],
  request: Request,
  context: Context,
  root: string,
): Promise<EtcdInstance[]> {
  const histories = await readHistories(request, request.catalog, context);
  const found = await select(candidates, (instance) => continuesHistory(instance, histories, context.signal, root));
  // A copy of a project has the history of its original.
  const hasCopies = found.some(({ effective: a }) => found.some(({ effective: b }) => a.name === b.name && a.dataDir !== b.dataDir));
  return hasCopies ? [] : found;
}

function namedDirectoriesOf({ source, dataDir, directory }: Request): string[] {
  const paths = [dataDir, 'member' in source ? source.member.path : undefined];
  return paths.flatMap((path) => (path === undefined ? [] : resolve(directory, path)));
}

async function isNamed({ effective, next }: EtcdInstance, request: Request, root: string): Promise<boolean> {
  const named = namedDirectoriesOf(request).map((path) => path.replaceAll(PLACEHOLDER, () => effective.name ?? ''));
  const used = [effective.dataDir, next?.dataDir].filter((path) => path !== undefined);
  const results = await Promise.all(named.flatMap((path) => used.map((dataDir) => isSameFile(root, path, dataDir))));
  return results.includes(true);
}

/** Within one Compose project, a service name is unique. So a member vouches for a peer that has lost its data. */
function arePeers(member: EtcdInstance, other: EtcdInstance): boolean {
  const project = member.container?.project;
  if (project === undefined || project !== other.container?.project) return false;
  const listed = (settingOf(member.effective, 'initial-cluster') ?? '').split(',');
  return other.effective.peerUrls.some((url) => !isGeneric(url) && listed.includes(`${other.effective.name}=${url}`));
}

function hasDistinctId({ identity }: EtcdInstance, { catalog }: Request): boolean {
  if (identity === undefined || catalog === undefined) return false;
  return identity.clusterId !== DEFAULT_CLUSTER_ID && clusterIdsOf(catalog).includes(identity.clusterId);
}

function isPublishedAt({ container }: EtcdInstance, { endpoints }: ClusterAccess): boolean {
  return endpoints.some((endpoint) => endpoint === container?.published);
}

/** Replaces endpoints that no option has named: the host cannot resolve a service name, and port 2379 may be a neighbor's. */
function assumedAccessOf(access: ClusterAccess, own: readonly EtcdInstance[], leadsToNeighbor: boolean): ClusterAccess | undefined {
  const containers = own.filter(({ container }) => container !== undefined);
  const running = containers.filter(({ pid }) => pid !== undefined);
  const endpoints = running.flatMap(({ container }) => container?.endpoint ?? []);
  if (endpoints.length > 0) return { ...access, endpoints, knownMembers: undefined };
  const areAllStopped = containers.length > 0 && running.length === 0;
  return areAllStopped || leadsToNeighbor ? undefined : access;
}

async function select<T>(items: readonly T[], test: (item: T) => Promise<boolean>): Promise<T[]> {
  const results = await Promise.all(items.map(test));
  return items.filter((_, index) => results[index]);
}

const READ_TIMEOUT_MS = 10_000;
const MAX_OTHER_BACKUPS = 50;

/** The fingerprints of one snapshot. */
export interface KnownHistory {
  readonly salt: string;
  readonly revision: bigint;
  readonly records: readonly string[];
  /** Set for a backup that is older than the chosen one. It may have only the first writes, which a neighbor has too. */
  readonly olderBackupId?: string;
}

/** Includes other backups of the chosen generation, because an earlier attempt may have restored one of those. */
async function readHistories(
  { source, directory }: Pick<RestoreOptions, 'source' | 'directory'>,
  catalog: Catalog | undefined,
  { signal, now }: Pick<JobContext, 'signal' | 'now'>,
): Promise<KnownHistory[]> {
  if ('file' in source) return readFileHistory(resolve(directory, source.file), signal);
  if ('member' in source) return readFileHistory(databaseOf({ dataDir: source.member.path }), signal);
  if (catalog === undefined) return [];
  // The restore itself reports a wrong selector, and finds a revision in the change log.
  const chosen =
    orUndefined(() => chooseBackup(catalog, { ...source, revision: undefined }, now()).backup) ?? newestAcceptedBackup(catalog);
  if (chosen === undefined) return [];
  const others = catalog.backups.filter((backup) => backup !== chosen && backup.generationId === chosen.generationId);
  return [chosen, ...others.slice(-MAX_OTHER_BACKUPS)].map(({ manifest }) => ({
    salt: saltOf(manifest),
    revision: BigInt(manifest.revision),
    records: manifest.history?.records ?? [],
    ...(BigInt(manifest.revision) < BigInt(chosen.manifest.revision) && { olderBackupId: manifest.id }),
  }));
}

async function readFileHistory(path: string, signal: AbortSignal): Promise<KnownHistory[]> {
  const history = await readDatabase(path, signal, async (bucket, head, limited) => ({
    salt: '',
    revision: head.revision,
    records: await takeFingerprints(bucket, head, { salt: '', signal: limited }),
  }));
  return history === undefined ? [] : [history];
}

/** An older backup counts only where it was restored. False also if the database is missing or unreadable. */
async function continuesHistory(
  { effective: { readAt, dataDir } }: EtcdInstance,
  histories: readonly KnownHistory[],
  signal: AbortSignal,
  root: string,
): Promise<boolean> {
  if (readAt === undefined) return false;
  const continues = await readDatabase(databaseOf(readAt), signal, async (bucket, head, limited) => {
    const restores = dataDir === undefined ? [] : await readRecords(join(root, dataDir)).catch(() => []);
    const restoredIds = restores.map(({ source }) => source.backup);
    const relevant = histories.filter(({ olderBackupId }) => olderBackupId === undefined || restoredIds.includes(olderBackupId));
    for (const history of relevant) {
      const matches = async (records: readonly string[]): Promise<boolean> =>
        (await compareFingerprints(records, bucket, head, { salt: history.salt, signal: limited })).kind === 'same';
      if ((await matches(decisiveRecordsOf(history))) && (await matches(history.records))) return true;
    }
    return false;
  });
  return continues === true;
}

/**
 * Two installations of one application start with the same writes, so old records prove nothing. The newest one counts,
 * and so does the first in the list, which is our random identity key if the backup has it.
 */
function decisiveRecordsOf({ records, revision }: KnownHistory): string[] {
  return records.filter((text, index) => index === 0 || parseFingerprint(text)?.main === revision);
}

/** @returns undefined if the file is missing, compressed or damaged, or if etcd has overwritten a page during the read */
async function readDatabase<T>(
  path: string,
  signal: AbortSignal,
  read: (records: Bucket, head: Head, signal: AbortSignal) => Promise<T>,
): Promise<T | undefined> {
  const result = await raceTimeout(READ_TIMEOUT_MS, signal, async (limited) => {
    // Opening a pipe would take it from its real reader.
    if (!(await stat(path)).isFile()) return undefined;
    return withFile(path, async (file) => {
      const db = await openBolt(file, limited);
      const records = await db.bucket('key', limited);
      return records && read(records, await readHead(db, limited), limited);
    });
  }).catch(() => undefined);
  signal.throwIfAborted();
  return result;
}
