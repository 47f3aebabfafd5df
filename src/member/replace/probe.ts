/** Probes the state that a replacement depends on. */
import type { JobContext } from '../../context.ts';
import { asError } from '../../errors.ts';
import { credentialsOf } from '../../etcd/client/credentials.ts';
import { dialRefusalReason } from '../../etcd/transport/endpoint.ts';
import { compareHashes } from '../../etcd/hashkv/hash-comparison.ts';
import { probeCluster } from '../../etcd/cluster/probe.ts';
import { probePort } from '../../etcd/cluster/port-state.ts';
import { withMember } from '../../etcd/client/member-client.ts';
import type { ClusterAccess, Stray } from '../../etcd/types.ts';
import { evaluateMemberData } from '../../etcd/hashkv/data-verdict.ts';
import { inspectDataDir, type DataPaths, findFreshStartObstacle } from '../../data-dir/data-dir.ts';
import { findStayingNames, neededPathsOf } from '../../data-dir/other-files.ts';
import { isSameFile } from '../../platform/instances/files.ts';
import { tryEdits } from '../../platform/service/edits.ts';
import { membershipChanges } from '../../platform/service/settings-text.ts';
import { findJoinObstacle } from '../join-check.ts';
import { maximum } from '../../util/arrays.ts';
import { symptomsOf, symptomsOfLog, type EditTrial, type Evidence } from './diagnose.ts';
import type { LocalService } from './local/service-manager.ts';
import { findObstacles } from './local/obstacles.ts';
import { type StartConfig, startConfig } from './local/start-config.ts';
import { expectedSettingsOf, subjectOf, validRecord } from './subject.ts';
import type { StepContext } from './step-context.ts';
import type { ProcessState, ReplaceState } from './types.ts';
import { probeWrites } from '../../etcd/cluster/write-probe.ts';
import type { RecordedDifference } from '../../etcd/hashkv/recorded-difference.ts';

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
