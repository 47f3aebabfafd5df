/** Finds the settings of an etcd that has exited and has no unit or container: in the flags, its data and the backups. */
import { hostname } from 'node:os';
import { resolve } from 'node:path';
import { clusterIdsOf } from '../../catalog/generations/cluster-ids.ts';
import type { Catalog } from '../../catalog/types.ts';
import { hasData } from '../../data-dir/data-dir.ts';
import { listNames } from '../../data-dir/set-aside.ts';
import { refused } from '../../errors.ts';
import { hex } from '../../etcd/ids.ts';
import type { ListedMember } from '../../etcd/types.ts';
import { unknownLaunch } from '../../platform/instances/launch.ts';
import { readIdentity } from '../../platform/instances/list.ts';
import { isAnyOnThisHost, isGeneric } from '../../platform/instances/match.ts';
import type { Directories, Launch } from '../../platform/instances/types.ts';
import { traceMembers } from '../../restore/from-member/member-traces.ts';
import { readMembersIn } from '../situation.ts';

export interface DeadEtcdHints {
  /** From `--member`. */
  readonly name: string | undefined;
  readonly dataDir: string | undefined;
  readonly walDir: string | undefined;
  /** From `--initial-advertise-peer-urls`. */
  readonly peerUrls: readonly string[];
  /** The endpoints that the operator has given. */
  readonly endpoints: readonly string[];
  readonly catalog: Catalog | undefined;
  /** Reads the member list of the newest backup. */
  readonly readBackedUpMembers: () => Promise<readonly ListedMember[]>;
}

type Addresses = Pick<ListedMember, 'name' | 'peerUrls' | 'clientUrls'>;

/**
 * @returns undefined if nothing names a data directory, or if the member belongs on another host
 * @throws WardenError `refused` with the flags for what is unknown
 */
export async function findDeadEtcd(hints: DeadEtcdHints, signal: AbortSignal): Promise<Launch | undefined> {
  const directories = namedDirectoriesOf(hints) ?? (await findBackedUpDirectory(hints));
  if (directories === undefined) return undefined;
  const listed = (await readOwnEntry(directories, signal)) ?? (await findInBackup(hints, signal));
  const name = listed?.name || hints.name;
  const peerUrls = hints.peerUrls.length > 0 ? hints.peerUrls : (listed?.peerUrls ?? []);
  if (peerUrls.length > 0 && !(await isAnyOnThisHost(peerUrls, signal))) return undefined;
  const clientUrls = await findClientUrls(listed, hints, signal);

  const lacking = [
    ...(name === undefined ? ['--member NAME'] : []),
    ...(peerUrls.length === 0 ? ['--initial-advertise-peer-urls URLS'] : []),
    ...(clientUrls.length === 0 ? ['--endpoints with its client URL'] : []),
  ];
  const isWalLost = directories.walDir === undefined && (await lacksWal(directories));
  if (isWalLost) lacking.push(`--wal-dir with its WAL directory, or with ${directories.dataDir}/member/wal if it had none`);
  if (lacking.length > 0)
    throw refused(`etcd does not run, and ${directories.dataDir} does not show all its settings`, `add ${lacking.join(', and ')}`);
  if (hints.name !== undefined && hints.name !== name)
    throw refused(`${directories.dataDir} has the data of member ${name}, not ${hints.name}`, 'correct --member or --data-dir');

  const walDir = directories.walDir === `${directories.dataDir}/member/wal` ? undefined : directories.walDir;
  const paths = { dataDir: directories.dataDir, walDir };
  const launch = { ...unknownLaunch('etcd does not run'), name, peerUrls, clientUrls, listenClientUrls: clientUrls };
  return { ...launch, ...paths, unknown: undefined, inside: paths, readAt: paths };
}

function namedDirectoriesOf({ name, dataDir, walDir }: DeadEtcdHints): Directories | undefined {
  const expand = (path: string): string => resolve(path.replaceAll('{member}', () => name ?? '{member}'));
  if (dataDir === undefined || expand(dataDir).includes('{member}')) return undefined;
  return { dataDir: expand(dataDir), walDir: walDir && expand(walDir) };
}

/** Any writer of a store can choose that path. So it counts only if it has this cluster's data, or nothing at all. */
async function findBackedUpDirectory({ catalog, walDir }: DeadEtcdHints): Promise<Directories | undefined> {
  const dataDir = catalog?.backups.findLast(({ manifest }) => manifest.host === hostname())?.manifest.dataDir;
  if (catalog === undefined || dataDir === undefined) return undefined;
  const directories = { dataDir: resolve('/', dataDir), walDir: walDir && resolve(walDir) };
  const identity = await readIdentity(directories);
  if (identity !== undefined) return clusterIdsOf(catalog).includes(identity.clusterId) ? directories : undefined;
  const names = await listNames(directories.dataDir);
  return names.every((name) => name === 'lost+found') ? directories : undefined;
}

/** With `--wal-dir`, the data directory has no WAL. A recovery that missed it would start the new database with the old log. */
async function lacksWal({ dataDir }: Directories): Promise<boolean> {
  return (await hasData(dataDir)) && (await listNames(`${dataDir}/member/wal`)).length === 0;
}

async function readOwnEntry(directories: Directories, signal: AbortSignal): Promise<Addresses | undefined> {
  const identity = await readIdentity(directories);
  if (identity === undefined) return undefined;
  const stored = await readMembersIn(directories.dataDir, signal);
  const members = stored.length > 0 ? stored : (await traceMembers(directories, signal)).members;
  return members.find(({ id }) => hex(id) === identity.memberId);
}

/** Without a name, the member is the only one with an address of this host. */
async function findInBackup({ name, readBackedUpMembers }: DeadEtcdHints, signal: AbortSignal): Promise<Addresses | undefined> {
  const members = await readBackedUpMembers();
  if (name !== undefined) return members.find((member) => member.name === name);
  const areHere = await Promise.all(members.map(({ peerUrls }) => isAnyOnThisHost(peerUrls, signal)));
  const [only, another] = members.filter((_, index) => areHere[index]);
  const isLoopbackOfMany = members.length > 1 && only?.peerUrls.every(isGeneric) === true;
  return another === undefined && !isLoopbackOfMany ? only : undefined;
}

async function findClientUrls(
  listed: Addresses | undefined,
  { endpoints }: DeadEtcdHints,
  signal: AbortSignal,
): Promise<readonly string[]> {
  if (listed !== undefined && (await isAnyOnThisHost(listed.clientUrls, signal))) return listed.clientUrls;
  const urls = endpoints.filter((url) => /^https?:/.test(url));
  const areHere = await Promise.all(urls.map((url) => isAnyOnThisHost([url], signal)));
  const own = urls.filter((_, index) => areHere[index]);
  return own.length === 1 ? own : [];
}
