/** Probes the state that a replacement depends on. */
import { mkdir, readdir, rmdir } from 'node:fs/promises';
import type { JobContext } from '../../context.ts';
import { type DataPaths, findFreshStartObstacle, findMoveObstacle, inspectDataDir, walDirectoryOf } from '../../data-dir/data-dir.ts';
import { findStayingNames, type NeededPath, neededPathsOf } from '../../data-dir/other-files.ts';
import { asError } from '../../errors.ts';
import { credentialsOf } from '../../etcd/client/credentials.ts';
import { withMember } from '../../etcd/client/member-client.ts';
import { probePort } from '../../etcd/cluster/address-probes.ts';
import { probeCluster } from '../../etcd/cluster/probe.ts';
import { probeWrites } from '../../etcd/cluster/write-probe.ts';
import { evaluateMemberData } from '../../etcd/hashkv/data-verdict.ts';
import { compareHashes } from '../../etcd/hashkv/hash-comparison.ts';
import type { RecordedDifference } from '../../etcd/hashkv/recorded-difference.ts';
import { dialRefusalReason } from '../../etcd/transport/endpoint.ts';
import type { ClusterAccess, Stray } from '../../etcd/types.ts';
import { isSameFile } from '../../platform/instances/files.ts';
import { unknownLaunch } from '../../platform/instances/launch.ts';
import { tryEdits } from '../../platform/service/edits.ts';
import { cannotSetError, membershipChanges } from '../../platform/service/settings-text.ts';
import type { EtcdService } from '../../platform/service/types.ts';
import { givenSettings } from '../../platform/settings.ts';
import { initialClusterOfPods, type SidecarPod } from '../../platform/sidecar.ts';
import { maximum } from '../../util/values.ts';
import { command } from '../../util/quote.ts';
import { findJoinObstacle } from '../join-check.ts';
import { type EditTrial, type Evidence, symptomsOf, symptomsOfLog } from './diagnose.ts';
import { expectedSettingsOf, subjectOf, validRecord } from './next-step.ts';
import { type StartConfig, startConfig } from './start-config.ts';
import type { LocalService, StepContext } from './step-context.ts';
import type { ProcessState, ReplaceState } from './types.ts';

export interface ProbeOptions {
  readonly access: ClusterAccess;
  readonly manager: LocalService | undefined;
  readonly runState: StepContext['runState'];
  readonly now: () => Date;
  /** Once the cluster is chosen, a member that starts as a new cluster must not outvote it. */
  readonly clusterId?: bigint;
}

export async function probeReplaceState(
  {
    member: name,
    peerUrls,
    dataPaths,
  }: { readonly member: string; readonly peerUrls: ReplaceState['peerUrls']; readonly dataPaths: DataPaths | undefined },
  { access, manager, runState, now, clusterId }: ProbeOptions,
  signal: AbortSignal,
): Promise<ReplaceState> {
  const [view, data, running] = await Promise.all([
    probeCluster(access, { signal, reads: true, choose: (ids) => ids.find((id) => id === clusterId) }),
    dataPaths === undefined ? undefined : inspectDataDir(dataPaths, signal),
    manager?.isStarted(signal),
  ]);
  const record = validRecord(runState.record, name, view.clusterId, now().getTime());
  const strays = record === undefined ? [] : await probeStrays(record.clientUrls, access, view.clusterId, signal);
  const others = strays.filter(({ endpoint }) => !view.strays.some((stray) => stray.endpoint === endpoint));
  const known = { name, view: { ...view, strays: [...view.strays, ...others] }, record, peerUrls };
  return {
    ...known,
    data,
    process: {
      peerPort: await probePeers(subjectOf(known).peerUrls ?? [], signal),
      managed: running === undefined ? undefined : running ? 'running' : 'stopped',
    },
    dataMoved: runState.dataMoved,
    checked: runState.checked,
  };
}

/**
 * After the removal, no other probe queries the old addresses. This requests only the status, and only from addresses
 * that may be dialed.
 */
async function probeStrays(urls: readonly string[], access: ClusterAccess, clusterId: bigint, signal: AbortSignal): Promise<Stray[]> {
  const credentials = credentialsOf(access);
  const found = await Promise.all(
    urls.map(async (url): Promise<Stray[]> => {
      try {
        if (dialRefusalReason(credentials.parse(url), credentials.endpoints) !== undefined) return [];
        const {
          endpoint,
          clusterId: reportedClusterId,
          memberId,
          version,
        } = await withMember(access, url, (client) => client.status(signal));
        return reportedClusterId === clusterId
          ? []
          : [{ endpoint, clusterId: reportedClusterId, memberId, version, advertisedBy: undefined, removed: false }];
      } catch {
        return []; // Usually nothing is running there anymore.
      }
    }),
  );
  return found.flat();
}

export async function probePeers(urls: readonly string[], signal: AbortSignal): Promise<ProcessState['peerPort']> {
  const portStates = await Promise.all(urls.map((url) => probePort(url, signal)));
  signal.throwIfAborted();
  if (portStates.includes('open')) return 'open';
  return portStates.length === 0 || portStates.includes('unknown') ? 'unknown' : 'refused';
}

interface EvidenceSources {
  readonly manager: LocalService | undefined;
  readonly dataPaths: DataPaths | undefined;
  /** Reads what the backups found out about the members' data. */
  readonly readRecorded: () => Promise<RecordedDifference | undefined>;
}

/** Runs only once, because the log describes the past, and HashKV blocks writes on each member. */
export async function gatherEvidence(
  state: ReplaceState,
  access: ClusterAccess,
  { manager, dataPaths, readRecorded }: EvidenceSources,
  context: JobContext,
): Promise<Evidence> {
  const { view } = state;
  const { signal } = context;
  const log = symptomsOfLog(subjectOf(state).old === undefined ? [] : ((await manager?.readLog(signal)) ?? []));
  const { managed, edit } = manager === undefined ? {} : await trySettings(state, manager, signal);
  const needed = neededPathsOf(context.config);
  const staying = dataPaths === undefined ? [] : await findStayingNames(dataPaths.dataDir, needed);
  const obstacles = manager === undefined || dataPaths === undefined ? [] : await findObstacles(dataPaths, manager, signal, needed);
  const bytes = maximum([0, ...view.members.map(({ status }) => status?.dbSize ?? 0)]);
  // For an unreadable disk, `obstacles` has more detail.
  const freshStartObstacle =
    dataPaths === undefined ? undefined : await findFreshStartObstacle(dataPaths, bytes, signal, needed).catch(() => undefined);
  const isOther = managed?.dataDir !== undefined && dataPaths !== undefined && !(await isSameFile('/', managed.dataDir, dataPaths.dataDir));
  const { old } = subjectOf(state);
  const writeFailure = old && (await probeWrites(access, { ...view, members: [old] }, signal)).members[0]?.writeFailure;
  const others = view.members.flatMap(({ id, peerUrls, status }) => (status === undefined || id === old?.id ? [] : [{ peerUrls, status }]));
  const joinObstacle = manager !== undefined && managed !== undefined ? await findJoinObstacle(manager, others, signal) : undefined;
  const known = {
    log,
    dropsWrites: writeFailure === 'dropped',
    managed,
    otherDataDir: isOther ? managed.dataDir : undefined,
    edit,
    staying,
    obstacles,
    freshStartObstacle,
    joinObstacle,
  };
  // Wrong data has no other symptom. But HashKV blocks writes on each member, so the comparison is skipped if the
  // member is broken anyway.
  const seemsHealthy = old !== undefined && symptomsOf(old, state, { ...known, differing: undefined }).length === 0;
  const hasDiverged = view.divergence !== undefined;
  if (!seemsHealthy && !hasDiverged && !view.alarms.some(({ type }) => type === 'CORRUPT')) return { ...known, differing: undefined };
  const { kind, wrong, evidence } = evaluateMemberData(
    hasDiverged ? { view, recorded: await readRecorded() } : { view, hashes: await compareHashes(view, { access, context }) },
  );
  if (kind === 'unknown') return { ...known, differing: undefined, uncertainty: evidence[0] };
  return { ...known, differing: wrong.map(({ id }) => id) };
}

/** Edits the settings in memory. */
async function trySettings(
  state: ReplaceState,
  manager: LocalService,
  signal: AbortSignal,
): Promise<{ managed?: StartConfig; edit: EditTrial }> {
  const launch = await manager.readLaunch(signal).catch(asError);
  if (launch instanceof Error) return { edit: { paths: [], failure: launch.message } };
  const managed = startConfig(manager.name, launch);
  const expected = expectedSettingsOf(state);
  const changes = expected === undefined ? [] : membershipChanges(expected.peerUrls, expected.initialCluster, launch);
  const paths = await tryEdits(manager, changes, signal).catch(asError);
  return {
    managed,
    edit: paths instanceof Error ? { paths: [], failure: paths.message, isManual: manager.allowsManualEdit === true } : { paths },
  };
}

// Checks, before a member is removed, whether this command can stop its process and move its data.

/** @returns the reasons why it cannot; empty if there are none */
export async function findObstacles(
  { dataDir, walDir }: DataPaths,
  manager: EtcdService,
  signal: AbortSignal,
  needed: readonly NeededPath[] = [],
): Promise<string[]> {
  const found = await Promise.all([
    manager.findObstacle(signal),
    findMoveObstacle(dataDir, (await findStayingNames(dataDir, needed)).length > 0),
    walDir === undefined ? undefined : findMoveObstacle(walDir),
  ]);
  return found.flatMap((obstacle) => obstacle ?? []);
}

// Manages the etcd container from its sidecar. The kubelet restarts etcd forever, but etcd exits at once unless its WAL
// directory exists. A running etcd exits when its member is removed.

export function podManager(pod: SidecarPod): LocalService {
  const { dataDir } = pod;
  const wal = walDirectoryOf({ dataDir, walDir: undefined });
  const listWal = (): Promise<string[] | undefined> => readdir(wal).catch(() => undefined);
  // The DNS record of a new pod can be stale.
  const ownPeerUrl = `http://127.0.0.1:${new URL(pod.peerUrls.get(pod.name)!).port}`;
  const where = `the etcd container of pod ${pod.name}`;
  const flags = [
    `--name=${pod.name}`,
    `--initial-advertise-peer-urls=${pod.peerUrls.get(pod.name)}`,
    `--initial-cluster=${initialClusterOfPods(pod)}`,
    '--initial-cluster-state=existing',
  ];
  async function isStarted(signal: AbortSignal): Promise<boolean> {
    const files = await listWal();
    return files !== undefined && (files.length === 0 || (await probePeers([ownPeerUrl], signal)) === 'open');
  }
  return {
    name: where,
    commands: { stop: command('rmdir', wal), start: command('mkdir', '-p', wal), log: command('kubectl', 'logs', pod.name, '-c', 'etcd') },
    allowsManualEdit: true,
    isStarted,
    findExit: async (_, signal) => ((await isStarted(signal)) ? undefined : 'has exited'),
    findObstacle: () => Promise.resolve(undefined),
    async stop() {
      if ((await listWal())?.length === 0) await rmdir(wal);
    },
    readLaunch: () => Promise.resolve({ ...unknownLaunch('it is in another container'), settings: givenSettings(flags, []) }),
    planEdits: ([change]) => (change === undefined ? Promise.resolve([]) : Promise.reject(cannotSetError(where, change))),
    async start() {
      await mkdir(wal, { recursive: true, mode: 0o700 });
    },
    readLog: () => Promise.resolve([]),
  };
}
