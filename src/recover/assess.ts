/** Decides what `recover` would do on this host, and runs every check. Changes nothing. */
import { randomBytes } from 'node:crypto';
import { describeLackingKeys } from '../backup/inventory/kept-keys.ts';
import { accessOf } from '../etcd/client/access.ts';
import { isLoopback, parseEndpoint } from '../etcd/transport/endpoint.ts';
import { supersededBy } from '../format/succession.ts';
import { hasV2Data } from '../local-data/v2-data.ts';
import type { RankedSources } from '../restore/candidates/types.ts';
import { DEFAULT_REVISION_BUMP } from '../restore/database/revision-bump.ts';
import { refused } from '../restore/errors.ts';
import { previewPrepared } from '../restore/flows/preview.ts';
import { hostOf } from '../restore/plan/shell.ts';
import type { PreparedRestore } from '../restore/prepare.ts';
import type { Preview } from '../restore/preview/preview.ts';
import { watchStoredWrites } from '../succession/stored-writes.ts';
import { command } from '../util/quote.ts';
import type { RecoverContext } from './context.ts';
import { type ControlPlaneOptions, ControlPlanePlanner, type PlannedControlPlane } from './control-plane.ts';
import { checkHost } from './host/local-member.ts';
import { readPrivateChanges } from './host/private-address.ts';
import { alone, checkEdits, readMembershipChanges, serviceOf } from './host/service.ts';
import { checkLogin } from './login.ts';
import { isRunning, othersOf } from './old-cluster.ts';
import { checkDiskSpace, fillsQuota, quotaOf } from './room.ts';
import { mustBeDeclared } from './rules.ts';
import { listedFrom, type Situation } from './situation.ts';
import { chooseSource, revisionReached, type SourceRequest } from './source.ts';
import type { OldCluster, OldMember, Rebuild } from './types.ts';

export interface Proposal {
  readonly rebuild: Omit<Rebuild, 'lost'>;
  /** Set if this host needs a new control plane. */
  readonly planned: PlannedControlPlane | undefined;
  /** The members that the operator has to declare off. */
  readonly undeclared: readonly OldMember[];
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
  /** The raft log entries that are lost because no etcd binary can apply them. */
  readonly dropped: { readonly entries: number; readonly reason: string } | undefined;
  /** What is damaged or missing in the raft log. */
  readonly flaws: readonly string[];
  /** The old cluster has data of the v2 API, which no source contains. */
  readonly losesV2: boolean;
  /** The files with settings that will change. */
  readonly edits: readonly string[];
  readonly notes: readonly string[];
  readonly warnings: readonly string[];
}

const PREVIEW_TIMEOUT_MS = 20_000;

/** An old member must join its successor. A rebuild there would make a second cluster. */
export async function refuseSuperseded({ member, probe, successions }: Situation, isNamed: boolean): Promise<void> {
  const clusterId = member.identity?.clusterId;
  const successor = clusterId === undefined ? undefined : supersededBy(successions, clusterId);
  if (successor === undefined) return;
  const record = successions.findLast((each) => each.successor === successor);
  const running = (await probe.sight([])).find((each) => each.clusterId === successor);
  if (isNamed && running === undefined) return;
  const join = command('etcd-warden', 'recover', '--join', running === undefined ? (record?.host ?? 'HOST') : hostOf(running.endpoint));
  throw refused(
    `${member.name} is a member of cluster ${clusterId}, which cluster ${successor} has superseded${record === undefined ? '' : `: it was recovered on ${record.host} at ${record.time}`}`,
    `run \`${join}\`${running === undefined ? '. If that cluster is lost too, name the source, such as --latest' : ''}`,
  );
}

/** A quorum is no proof that all is well: members that lost their data can form a new, empty cluster. */
export function refuseEmptied({ member, disk, quorum, stored, current }: Situation): void {
  const reported = (quorum?.view.members ?? []).reduce(
    (most, { status }) => (status && status.revision > most ? status.revision : most),
    0n,
  );
  const own = member.identity?.clusterId === current.clusterId ? (disk?.summary.head.revision ?? 0n) : 0n;
  if (own > reported)
    throw refused(
      `the cluster has a quorum, but only at revision ${reported}, and ${member.dataDir} is at revision ${own}: the other members may have started without their data`,
      `to recover from this host's data, add ${command('--from-data-dir', member.dataDir)}. If they are right, use \`${command('etcd-warden', 'member', 'replace', member.name)}\``,
    );
  if (stored === undefined || stored.isRestored) return;
  const { id, manifest } = stored.backup;
  const difference = stored.clusterId === current.clusterId ? `is at revision ${manifest.revision}` : `is of cluster ${stored.clusterId}`;
  const running = stored.members.find(isRunning);
  throw refused(
    `cluster ${current.clusterId} has a quorum at revision ${reported}, but the newest backup, ${id}, ${difference}: etcd may have started without its data`,
    running === undefined
      ? 'to go back to that backup, add --latest. If the running cluster is right, run `etcd-warden accept-cluster`'
      : `${running.name} is still running: if it has the right data, add ${command('--endpoints', running.clientUrls.join(','))}`,
  );
}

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
  const { member, quorum } = situation;
  const { signal, cluster } = context;
  const planner = request.controlPlane && new ControlPlanePlanner(context);
  const hostWarnings = planner === undefined ? await checkHost(member, { joins: false }, context) : [];
  const edits = planner === undefined ? await checkSettings(situation, context) : [];
  await refuseWritingCluster(situation, context);
  const { prepared, source, ranked, skipped } = await chooseSource(situation, { ...request, sink: planner?.sink }, context).catch(
    async (error: unknown) => {
      await planner?.close();
      throw error;
    },
  );
  try {
    const planned = await planner?.plan(member, source, request.controlPlane!);
    const { summary, request: built, survivor } = prepared;
    const entries = survivor?.lostEntries ?? 0;
    const login = await checkLogin(summary, accessOf(cluster), { ...member, mayChange: (survivor?.log?.unapplied ?? 0) > entries });
    const clusters = await listSuperseded(situation, prepared);
    const bytes = built.source.databaseBytes;
    const appliesLog = source.kind === 'disk' && survivor?.noEtcd === undefined;
    await checkDiskSpace(planned?.member ?? member, {
      bytes,
      defragments: planner === undefined && fillsQuota(bytes, quotaOf(await serviceOf(member).readLaunch(signal))),
      scratch: appliesLog ? { directory: request.applier.directory, bytes: source.onto === undefined ? bytes : 2 * bytes } : undefined,
    });
    const obstacles = planner === undefined ? await findLaterObstacles(situation, clusters, bytes, signal) : [];
    const access = await situation.probe.accessTo(situation.current.clusterId);
    const previewOptions = { keyPrefix: cluster.keyPrefix, names: 0, timeoutMs: PREVIEW_TIMEOUT_MS, store: request.options.store };
    const revisions = revisionsOf(situation, prepared, context);
    return {
      rebuild: {
        named: request.named,
        source,
        dropsLog: entries > 0,
        // Every recovery makes a new cluster, also after an undo.
        token: request.options.token ?? `recover-${randomBytes(12).toString('hex')}`,
        bump: revisions.bump?.toString(),
        only: built.content.only.map(String),
        without: built.content.without.map(String),
        defragmented: built.content.defragmented,
        acceptSuspect: built.acceptSuspect,
        hadQuorum: quorum !== undefined,
        etcdVersion: prepared.minor.minor,
        clusters,
        running: othersOf(clusters).flatMap((other) => (isRunning(other) ? [other.name] : [])),
        kubernetes: built.source.kubernetes === true,
        controlPlane: planned?.controlPlane,
      },
      planned,
      undeclared: mustBeDeclared(
        clusters,
        request.elsewhere.flatMap(({ memberId }) => memberId ?? []),
      ),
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
      dropped: entries === 0 ? undefined : { entries, reason: survivor!.noEtcd!.reason },
      flaws: survivor?.log?.warnings ?? [],
      losesV2:
        built.source.backup?.manifest.warnings.some(({ code }) => code === 'v2-data-not-backed-up') || (await hasV2Data(member, signal)),
      edits,
      notes: prepared.notes,
      warnings: [
        ...skipped,
        ...hostWarnings,
        ...obstacles,
        ...login,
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
async function findLaterObstacles(
  { member }: Situation,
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

/** A store that shows nothing proves nothing, so this only ever adds a refusal. */
async function refuseWritingCluster({ current, stored, quorum, revision }: Situation, context: RecoverContext): Promise<void> {
  const { catalog, stores } = context.inputs;
  if (catalog === undefined) return;
  for (const { clusterId, members } of [...(quorum === undefined ? [current] : []), ...(stored === undefined ? [] : [stored])]) {
    if (clusterId === undefined || !members.some(({ state }) => state === 'unknown' || state === 'stopped')) continue;
    const question = { cluster: catalog.cluster, clusterId, revision: clusterId === current.clusterId ? revision : 0n };
    const writes = await watchStoredWrites(stores, question, context);
    if (writes.state !== 'writing') continue;
    const { kind, store, revision: newest } = writes.newest;
    throw refused(
      `cluster ${clusterId} is still running: store ${store} has just received ${kind === 'backup' ? 'a backup' : 'its change log'} at revision ${newest}`,
      'this host is cut off from the other members: repair the network. For a separate copy of that cluster, use `etcd-warden restore`',
    );
  }
}

/** The cluster of the newest backup is superseded too if this host has lost it, for example after a new `kubeadm init`. */
async function listSuperseded({ current, stored, probe }: Situation, { summary, request }: PreparedRestore): Promise<OldCluster[]> {
  const fromSource = (summary?.members ?? []).map(listedFrom);
  const sourceId = request.source.backup?.manifest.clusterId ?? request.source.clusterId;
  // Members without an ID are known only from `initial-cluster`.
  const isKnown = current.members.some(({ id }) => id !== '0') || fromSource.length === 0;
  const own = isKnown ? current : await probe.describe(current.clusterId ?? sourceId, fromSource);
  if (stored === undefined) return [own];
  const { clusterId, members } = stored.members.length > 0 ? stored : await probe.describe(stored.clusterId, fromSource);
  const running = members.find(isRunning);
  if (running !== undefined && clusterId !== own.clusterId)
    throw refused(
      `the backups are of cluster ${clusterId}, whose member ${running.name} is running, and this host belongs to cluster ${own.clusterId}`,
      'run `recover` on a host of that cluster, or without its stores. For a separate copy of it, such as for staging, use `etcd-warden restore --plan`',
    );
  const isListed = clusterId === own.clusterId && members.every(({ id }) => own.members.some((each) => each.id === id));
  if (isListed || (sourceId !== undefined && sourceId !== clusterId && sourceId === own.clusterId)) return [own];
  return [own, { clusterId, members }];
}

/** The default bump starts from the highest known revision, because an earlier restore may have bumped beyond the source. */
function revisionsOf({ revision, stored }: Situation, prepared: PreparedRestore, { inputs }: RecoverContext): Proposal['revisions'] {
  const { request } = prepared;
  const source = revisionReached(prepared);
  const newest = (stored?.backup ?? inputs.catalog?.backups.at(-1))?.manifest.revision ?? 0;
  const seen = [revision, BigInt(newest), source].reduce((most, each) => (each > most ? each : most));
  const { bump } = request.content;
  const automatic = bump === 'auto' && request.source.kubernetes === true ? DEFAULT_REVISION_BUMP + seen - source : undefined;
  return { source, seen, bump: typeof bump === 'object' ? bump.by : automatic };
}
