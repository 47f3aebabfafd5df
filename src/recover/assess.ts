/** Prepares a rebuild: reads its source, and tries what its steps will need. Changes nothing. */
import { randomBytes } from 'node:crypto';
import { describeLackingKeys } from '../backup/inventory/kept-keys.ts';
import { accessOf } from '../etcd/client/access.ts';
import { isLoopback, parseEndpoint } from '../etcd/transport/endpoint.ts';
import { hasV2Data } from '../local-data/v2-data.ts';
import type { Omission } from '../loss/types.ts';
import type { RankedSources } from '../restore/candidates/types.ts';
import { DEFAULT_REVISION_BUMP } from '../restore-build/database/revision-bump.ts';
import { refused } from '../restore-build/errors.ts';
import { previewPrepared } from '../restore/flows/preview.ts';
import { raftLogLossOf, revisionReached } from '../restore/loss/prepared.ts';
import { leaseWarningsOf } from '../restore-plan/lease-warning.ts';
import { hostOf } from '../restore-plan/shell.ts';
import type { PreparedRestore } from '../restore/prepare.ts';
import type { Preview } from '../restore/preview/preview.ts';
import type { RecoverContext } from './context.ts';
import { type ControlPlaneOptions, ControlPlanePlanner, type PlannedControlPlane } from './control-plane.ts';
import { sourceChoices } from './decide/history.ts';
import { isRunning, lostHostsOf, othersOf } from './decide/members.ts';
import type { ConfirmedRebuild, GatheredFacts, OldCluster } from './decide/types.ts';
import { checkHost } from './host/local-member.ts';
import { readPrivateChanges } from './host/private-address.ts';
import { alone, checkEdits, readMembershipChanges, serviceOf } from './host/service.ts';
import { checkLogin } from './login.ts';
import { checkDiskSpace, fillsQuota, quotaOf } from './room.ts';
import { listedFrom, type Situation } from './situation.ts';
import { chooseSource, newestBackupIn, type SourceRequest } from './source.ts';
import type { LocalMember } from './host/types.ts';
import type { Rebuild } from './types.ts';

export interface Proposal {
  readonly rebuild: Omit<Rebuild, keyof ConfirmedRebuild> & Pick<Rebuild, 'named' | 'controlPlane' | 'sourceHosts'>;
  readonly origin: GatheredFacts['source'];
  readonly databaseBytes: number;
  /** Set if this host needs a new control plane. */
  readonly planned: PlannedControlPlane | undefined;
  readonly ranked: RankedSources | undefined;
  /** What going back would undo. Undefined for a member's data. */
  readonly preview: Preview | undefined;
  readonly revisions: {
    /** That of the source, or an estimate if a raft log has yet to be applied. */
    readonly source: bigint;
    /** The highest one that clients are known to have seen. */
    readonly seen: bigint;
    readonly bump: bigint | undefined;
  };
  /** How many raft log entries are lost because no etcd binary can apply them. */
  readonly droppedEntries: number;
  readonly raftLogLoss: readonly Omission[];
  /** What the choice of a backup or a time has found. They are among the notes too. */
  readonly sourceNotes: readonly string[];
  /** The files with settings that will change. */
  readonly edits: readonly string[];
  readonly notes: readonly string[];
  readonly warnings: readonly string[];
}

const PREVIEW_TIMEOUT_MS = 20_000;

/** @returns the files with settings that will change */
async function checkSettings({ member }: Situation, { signal }: RecoverContext): Promise<string[]> {
  const changes = await readMembershipChanges(member, alone(member), signal);
  await checkEdits(member, [...changes, ...(await readPrivateChanges(member, signal))], signal);
  return checkEdits(member, changes, signal);
}

/** @throws WardenError the first reason why the recovery could not finish, or must not start */
export async function proposeRebuild(
  situation: Situation,
  request: SourceRequest & { readonly controlPlane?: ControlPlaneOptions | undefined },
  context: RecoverContext,
): Promise<Proposal> {
  const { member } = situation;
  const { signal, cluster } = context;
  const planner = request.controlPlane && new ControlPlanePlanner(context);
  const startsHere = planner === undefined && member.pod === undefined;
  const hostWarnings = startsHere ? await checkHost(member, { joins: false }, context) : [];
  const edits = startsHere ? await checkSettings(situation, context) : [];
  const { prepared, source, ranked, skipped } = await chooseSource(situation, { ...request, sink: planner?.sink }, context).catch(
    async (error: unknown) => {
      await planner?.close();
      throw error;
    },
  );
  try {
    const sourceHosts = (prepared.summary?.members ?? []).flatMap(({ peerUrls }) => peerUrls.map(hostOf));
    const clusters = [situation.current, ...(situation.stored === undefined ? [] : [situation.stored])];
    const lost = othersOf(clusters).map(({ name }) => name);
    const planned = await planner?.plan(member, source, request.controlPlane!, lostHostsOf({ clusters, sourceHosts, lost, running: [] }));
    // Without a manifest, only the data shows where this host's etcd has its own.
    if (planned?.member.hasData === true && planned.member.dataDir !== member.dataDir && request.named === '')
      throw refused(
        `${planned.member.dataDir} has data of etcd that was not compared, and may be the newest`,
        `name the source: ${sourceChoices({ dataDir: planned.member.dataDir, newestBackup: newestBackupIn(context) })}`,
      );
    const { summary, request: built, survivor } = prepared;
    const entries = survivor?.lostEntries ?? 0;
    const login = await checkLogin(summary, accessOf(cluster), { ...member, mayChange: (survivor?.log?.unapplied ?? 0) > entries });
    const bytes = built.source.databaseBytes;
    const appliesLog = source.kind === 'disk' && survivor?.noEtcd === undefined;
    await checkDiskSpace(planned?.member ?? member, {
      bytes,
      defragments: planner === undefined && fillsQuota(bytes, quotaOf(await serviceOf(member).readLaunch(signal))),
      scratch: appliesLog ? { directory: request.applier.directory, bytes: source.onto === undefined ? bytes : 2 * bytes } : undefined,
    });
    const access = await situation.probe.accessTo(situation.current.clusterId);
    const previewOptions = { keyPrefix: cluster.keyPrefix, names: 0, timeoutMs: PREVIEW_TIMEOUT_MS, store: request.options.store };
    const { shortfall, notes: choiceNotes = [] } = prepared.chosen ?? {};
    const revisions = revisionsOf(situation, prepared, context);
    return {
      rebuild: {
        named: request.named,
        source,
        revision: String(revisions.source),
        dropsLog: entries > 0,
        losesV2:
          built.source.backup?.manifest.warnings.some(({ code }) => code === 'v2-data-not-backed-up') || (await hasV2Data(member, signal)),
        // Every recovery makes a new cluster, also after an undo.
        token: request.options.token ?? `recover-${randomBytes(12).toString('hex')}`,
        bump: revisions.bump?.toString(),
        only: built.content.only.map(String),
        without: built.content.without.map(String),
        defragmented: built.content.defragmented,
        acceptSuspect: built.acceptSuspect,
        etcdVersion: prepared.minor.minor,
        kubernetes: built.source.kubernetes === true,
        sourceHosts,
        controlPlane: planned?.controlPlane,
      },
      planned,
      origin: await describeOrigin(situation, prepared),
      databaseBytes: bytes,
      ranked,
      preview:
        source.kind === 'disk' || (source.kind === 'file' && source.identity === undefined)
          ? undefined
          : await previewPrepared(
              { ...prepared, responding: access !== undefined },
              { ...context.inputs, access },
              previewOptions,
              context,
            ),
      revisions,
      droppedEntries: entries,
      raftLogLoss: raftLogLossOf(prepared, { inPod: member.pod !== undefined }),
      sourceNotes: choiceNotes.filter((note) => note !== shortfall),
      edits,
      notes: prepared.notes,
      warnings: [
        ...(shortfall === undefined ? [] : [shortfall]),
        ...skipped,
        ...hostWarnings,
        ...login,
        ...leaseWarningsOf(built.source, prepared),
        ...(planned?.controlPlane.warnings ?? (await describeLackingKeys(built.source.backup, cluster, signal))),
      ],
    };
  } finally {
    await planner?.close();
    await prepared.close();
  }
}

/**
 * @returns warnings
 * @throws WardenError `refused` if members would be stopped that cannot join
 */
export async function findLaterObstacles(
  member: LocalMember,
  clusters: readonly OldCluster[],
  bytes: number,
  signal: AbortSignal,
): Promise<string[]> {
  const launch = await serviceOf(member).readLaunch(signal);
  const isLocal = (url: string): boolean => !/^https?:/.test(url) || isLoopback(parseEndpoint(url, false));
  const cutOff = launch.listenClientUrls.every(isLocal) ? othersOf(clusters).filter(({ peerUrls }) => !peerUrls.every(isLocal)) : [];
  const closed = `${member.label} listens for clients only on this host, so no other host can join it`;
  if (cutOff.some(isRunning))
    throw refused(closed, `add ${member.clientUrl} to listen-client-urls and advertise-client-urls on every host`);
  const full = 'the database fills the quota, so it is defragmented, and its history is compacted if that is not enough';
  return [...(cutOff.length > 0 ? [closed] : []), ...(fillsQuota(bytes, quotaOf(launch)) ? [full] : [])];
}

/** The members that the source lists are probed only if nothing else names them. */
async function describeOrigin({ current, stored, probe }: Situation, { summary, request }: PreparedRestore): Promise<Proposal['origin']> {
  const clusterId = request.source.backup?.manifest.clusterId ?? request.source.clusterId;
  const isNeeded = current.members.every(({ id }) => id === '0') || stored?.members.length === 0;
  const listed = isNeeded ? (summary?.members ?? []).map(listedFrom) : [];
  return { clusterId, members: (await probe.describe(stored?.clusterId ?? current.clusterId ?? clusterId, listed)).members };
}

/** The default bump starts from the highest known revision, because an earlier restore may have bumped beyond the source. */
function revisionsOf({ revision, stored }: Situation, prepared: PreparedRestore, { inputs }: RecoverContext): Proposal['revisions'] {
  const { request } = prepared;
  const source = revisionReached(prepared);
  const newest = stored?.revision ?? inputs.catalog?.backups.at(-1)?.manifest.revision ?? 0;
  const seen = [revision, BigInt(newest), source].reduce((most, each) => (each > most ? each : most));
  const { bump } = request.content;
  const automatic = bump === 'auto' && request.source.kubernetes === true ? DEFAULT_REVISION_BUMP + seen - source : undefined;
  return { source, seen, bump: typeof bump === 'object' ? bump.by : automatic };
}
