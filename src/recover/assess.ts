/** Prepares a rebuild: reads its source, and tries what its steps will need. Changes nothing. */
import { randomBytes } from 'node:crypto';
import { existsSync } from 'node:fs';
import { describeLackingKeys } from '../backup/inventory/kept-keys.ts';
import { scratchDirectory } from '../config/scratch-directory.ts';
import { exists } from '../data-dir/files.ts';
import { hasV2Data } from '../data-dir/v2-data.ts';
import { readCertificateFile } from '../doctor/certificates/chain.ts';
import { refused, WardenError } from '../errors.ts';
import { accessOf } from '../etcd/client/access.ts';
import { redactUser } from '../etcd/client/etcdctl.ts';
import { isLoopback, parseEndpoint } from '../etcd/transport/endpoint.ts';
import type { ClusterAccess } from '../etcd/types.ts';
import type { RootUser } from '../mvcc/auth.ts';
import { configuredQuotaOf, fillsQuota } from '../platform/quota-setting.ts';
import type { SnapshotSummary } from '../restore/build/snapshot-source.ts';
import type { RankedSources } from '../restore/candidates/types.ts';
import { findLeftOutNotes, lacksV2Data, previewPrepared } from '../restore/flows/preview.ts';
import { valueCheckSentences } from '../restore/from-member/value-check.ts';
import type { LoginChanges } from '../restore/logins/changes.ts';
import { loginSourceOf } from '../restore/logins/check.ts';
import type { Omission } from '../restore/loss/account/types.ts';
import { raftLogLossOf } from '../restore/loss/restore.ts';
import { hasAuthentication } from '../restore/prepare/old-tokens.ts';
import { waitingKeysOf } from '../restore/prepare/lease-advice.ts';
import type { PreparedRestore } from '../restore/prepare/prepare.ts';
import type { Preview } from '../restore/preview/preview.ts';
import { hostOf } from '../util/net/host.ts';
import { command } from '../util/quote.ts';
import type { RecoverContext } from './context.ts';
import { type ControlPlaneOptions, ControlPlanePlanner, type PlannedControlPlane } from './control-plane.ts';
import { sourceChoices } from './decide/data.ts';
import { hasMemberId, isRunning, lostHostsOf, othersOf } from './decide/members.ts';
import { hasNamedSource } from './decide/progress.ts';
import type { ConfirmedRebuild, GatheredFacts, OldCluster } from './decide/types.ts';
import { checkHost } from './host/local-member.ts';
import { findPrivateBinary } from './host/private-etcd.ts';
import { alone, checkEdits, readMembershipChanges, readPrivateChanges, serviceOf } from './host/service.ts';
import type { LocalMember } from './host/types.ts';
import type { Rebuild } from './journal.ts';
import { checkRebuildLogins } from './logins.ts';
import { checkDiskSpace, checkQuota, fullDatabaseWarning } from './room.ts';
import { listedFrom, type Situation } from './situation.ts';
import {
  chooseRevisions,
  chooseSource,
  newestBackupIn,
  raftLogOf,
  type ChosenSource,
  type Revisions,
  type SourceRequest,
} from './source.ts';

export interface Proposal {
  readonly rebuild: Omit<Rebuild, keyof ConfirmedRebuild> &
    Pick<Rebuild, 'named' | 'controlPlane' | 'sourceHosts' | 'bump' | 'omitsLeaderKeys' | 'verifiesInPlace'>;
  readonly origin: GatheredFacts['source'];
  readonly databaseBytes: number;
  /** Set if this host needs a new control plane. */
  readonly planned: PlannedControlPlane | undefined;
  readonly ranked: RankedSources | undefined;
  /** What going back would undo. Undefined for a member's data. */
  readonly preview: Preview | undefined;
  readonly revisions: Revisions;
  /** How many raft log entries are lost because no etcd binary can apply them. */
  readonly droppedEntries: number;
  readonly raftLogLoss: readonly Omission[];
  /** What the choice of a backup or a time has found, and what happens to leader keys. They are among the notes too. */
  readonly sourceNotes: readonly string[];
  /** Set if the change log has newer data than the backup of `--latest`. */
  readonly newerChanges?: string | undefined;
  /** The files with settings that will change. */
  readonly edits: readonly string[];
  readonly notes: readonly string[];
  readonly warnings: readonly string[];
}

const PREVIEW_TIMEOUT_MS = 20_000;

/** @throws WardenError the first reason why the recovery could not finish, or must not start */
export async function proposeRebuild(
  situation: Situation,
  request: SourceRequest & { readonly controlPlane?: ControlPlaneOptions | undefined },
  context: RecoverContext,
): Promise<Proposal> {
  const { member } = situation;
  const planner = request.controlPlane && new ControlPlanePlanner(request.controlPlane, context);
  const usesInstalledService = planner === undefined && member.pod === undefined;
  const service = usesInstalledService ? await checkService(member, request, context) : { warnings: [], edits: [] };
  let chosen: ChosenSource | undefined;
  try {
    chosen = await chooseSource(situation, { ...request, sink: planner?.sink }, context);
    const { prepared } = chosen;

    // Try what the steps will need, while nothing is stopped.
    const planned = await planner?.plan(member, chosen.source, absentHostsOf(situation, prepared));
    if (planned !== undefined && !hasNamedSource(request)) refuseUncomparedData(planned.member, member, context);
    const logins = await checkOldLogins(situation, planned?.member ?? member, prepared, request, context);
    const loginWarnings = await checkLoginTo(prepared, member, context);
    const quotaWarnings = planned === undefined ? await checkQuota(chosen, member, request.options.store, context) : [];
    const revisions = chooseRevisions(situation, chosen, request.options, context.inputs.catalog);
    const isFull = planned === undefined && (await fillsQuotaOf(member, prepared, context));
    const destination = { member, planned, logDirectory: request.applier.directory, isFull };
    const rewritesHere = prepared.leases.leaderKeys === 'omit' && member.pod === undefined;
    await (rewritesHere ? checkRewriteSpace(chosen, destination, context) : checkSpaceFor(chosen, destination));
    const dropsBumpedHistory = isFull && revisions.bump !== undefined && (await canRewrite(chosen, destination, context));

    // Describe the rebuild for the journal, the decision and the screen.
    const access = await situation.probe.accessTo(situation.current.clusterId);
    const losesV2 = lacksV2Data(prepared) || (await hasV2Data(member, context.signal));
    const verifiesInPlace = await lacksPrivateBinary(member, request, prepared, context);
    const origin = await describeOrigin(situation, prepared);
    const preview = await previewSource(chosen, access, request, context);
    const dataWarnings = await readDataWarnings(prepared, planned, context);
    const leftOutNotes = await findLeftOutNotes({ ...request.options, source: chosen.selector }, prepared, context.inputs, context);
    return {
      rebuild: { ...newRebuild(request, chosen, { revisions, planned, losesV2 }), dropsBumpedHistory, logins, verifiesInPlace },
      planned,
      origin,
      databaseBytes: prepared.request.source.databaseBytes,
      ranked: chosen.ranked,
      preview: preview && { ...preview, logins },
      revisions,
      droppedEntries: droppedEntriesOf(prepared),
      raftLogLoss: raftLogLossOf(prepared, { inPod: member.pod !== undefined }),
      sourceNotes: [...choiceNotesOf(prepared), ...prepared.leases.notes],
      newerChanges: prepared.chosen?.newerChanges,
      edits: service.edits,
      notes: prepared.notes,
      warnings: [
        ...choiceWarningsOf(chosen),
        ...valueCheckSentences(prepared.request.source.valueCheck),
        ...service.warnings,
        ...(verifiesInPlace ? [inPlaceWarning(prepared.minor.minor)] : []),
        ...loginWarnings,
        ...quotaWarnings,
        ...prepared.leases.warnings,
        ...leftOutNotes,
        ...dataWarnings,
      ],
    };
  } finally {
    await planner?.close();
    await chosen?.prepared.close();
  }
}

/** Checks that the unit or static pod could start the new member, and that its settings can be edited. */
async function checkService(
  member: LocalMember,
  { options }: SourceRequest,
  context: RecoverContext,
): Promise<Pick<Proposal, 'warnings' | 'edits'>> {
  const { signal } = context;
  const warnings = await checkHost(member, { joins: false }, context);
  if (member.operated !== undefined) {
    if (options.owner === undefined && !(await exists(member.dataDir)))
      throw refused(`${member.dataDir} is missing, so it is unknown which user runs etcd`, 'name that user with --owner');
    return { warnings, edits: [] };
  }
  const permanent = await readMembershipChanges(member, alone(member), signal);
  const temporary = await readPrivateChanges(member, signal);
  await checkEdits(member, [...permanent, ...temporary], signal);
  const edits = await checkEdits(member, permanent, signal);
  return { warnings, edits };
}

async function lacksPrivateBinary(
  { operated }: LocalMember,
  { applier }: SourceRequest,
  { minor }: PreparedRestore,
  { signal }: RecoverContext,
): Promise<boolean> {
  return operated !== undefined && (await findPrivateBinary(applier.etcd, minor.minor, signal)) === undefined;
}

function inPlaceWarning(minor: string): string {
  return `KEEP CLIENTS AWAY until the data is verified: that happens only after etcd has started, because this host has no etcd ${minor} binary. To verify it first, name one with --etcd`;
}

/** The operator has declared nothing yet, so every member that does not run counts as lost. */
function absentHostsOf({ current, stored }: Situation, prepared: PreparedRestore): string[] {
  const clusters = stored === undefined ? [current] : [current, stored];
  const lost = othersOf(clusters).map(({ name }) => name);
  return lostHostsOf({ clusters, sourceHosts: sourceHostsOf(prepared), lost, running: [] });
}

function sourceHostsOf({ summary }: PreparedRestore): string[] {
  return (summary?.members ?? []).flatMap(({ peerUrls }) => peerUrls.map(hostOf));
}

/** Without a manifest, only the source shows this host's data directory. The source may have been chosen without that data. */
function refuseUncomparedData({ hasData, dataDir }: LocalMember, assumed: LocalMember, context: RecoverContext): void {
  if (!hasData || dataDir === assumed.dataDir) return;
  throw refused(
    `${dataDir} has data of etcd that was not compared, and may be the newest`,
    `name the source: ${sourceChoices({ dataDir, newestBackup: newestBackupIn(context) })}`,
  );
}

function droppedEntriesOf({ survivor }: PreparedRestore): number {
  return survivor?.lostEntries ?? 0;
}

function checkOldLogins(
  { current, stored, probe, quorum, reads }: Situation,
  member: LocalMember,
  prepared: PreparedRestore,
  { options, loginsElsewhere }: SourceRequest,
  context: RecoverContext,
): Promise<LoginChanges | undefined> {
  const scope = {
    member,
    oldData: member.hasData ? member : undefined,
    clusters: stored === undefined ? [current] : [current, stored],
    probe,
    lacksQuorum: quorum === undefined && reads.every(({ outcome }) => outcome === 'no-quorum'),
    acceptsNoAuth: options.acceptsNoAuth === true,
    elsewhere: loginsElsewhere,
  };
  return checkRebuildLogins(loginSourceOf(prepared), scope, context);
}

/** Checks our credentials against the users of the source. Raft entries that have yet to be applied may change those. */
function checkLoginTo(prepared: PreparedRestore, member: LocalMember, { cluster }: RecoverContext): Promise<string[]> {
  const unapplied = prepared.survivor?.log?.unapplied ?? 0;
  const mayChange = unapplied > droppedEntriesOf(prepared);
  return checkLogin(prepared.summary, accessOf(cluster), { ...member, mayChange });
}

async function fillsQuotaOf(member: LocalMember, { request }: PreparedRestore, { signal }: RecoverContext): Promise<boolean> {
  return fillsQuota(request.source.databaseBytes, configuredQuotaOf(await serviceOf(member).readLaunch(signal)));
}

interface Destination extends Pick<Proposal, 'planned'> {
  readonly member: LocalMember;
  /** Where a raft log is applied. */
  readonly logDirectory: string;
  readonly isFull: boolean;
}

/** Without space for one more copy, the recovery goes on with the history. A helper pod rewrites a full database in any case. */
async function canRewrite(chosen: ChosenSource, destination: Destination, context: RecoverContext): Promise<boolean> {
  return destination.member.pod !== undefined || fits(checkRewriteSpace(chosen, destination, context));
}

/** A rewrite puts its copy of the source on whichever of two disks has more room. */
async function checkRewriteSpace(chosen: ChosenSource, destination: Destination, { config }: RecoverContext): Promise<void> {
  if (await fits(checkSpaceFor(chosen, destination, scratchDirectory(config)))) return;
  await checkSpaceFor(chosen, destination, (destination.planned?.member ?? destination.member).dataDir);
}

async function fits(check: Promise<void>): Promise<boolean> {
  try {
    await check;
    return true;
  } catch (error) {
    if (error instanceof WardenError && error.code === 'disk-full') return false;
    throw error;
  }
}

async function checkSpaceFor({ prepared, source }: ChosenSource, destination: Destination, rewritesIn?: string): Promise<void> {
  const { member, planned, logDirectory, isFull } = destination;
  const bytes = prepared.request.source.databaseBytes;
  const appliesLog = source.kind === 'disk' && prepared.survivor?.noEtcd === undefined;
  const copies = appliesLog && source.onto !== undefined ? 2 : 1;
  await checkDiskSpace(planned?.member ?? member, {
    bytes,
    defragments: isFull,
    scratch: appliesLog ? { directory: logDirectory, bytes: copies * bytes } : undefined,
    rewritesIn,
  });
}

/** Fixes every choice, so that a resume builds the same data. */
function newRebuild(
  { named, options }: SourceRequest,
  { prepared, source }: ChosenSource,
  { revisions, planned, losesV2 }: Pick<Proposal, 'revisions' | 'planned'> & { readonly losesV2: boolean },
): Proposal['rebuild'] {
  const { content, acceptSuspect } = prepared.request;
  const auth = hasAuthentication(prepared);
  return {
    named,
    source,
    revision: String(revisions.source),
    dropsLog: droppedEntriesOf(prepared) > 0,
    losesV2,
    // Every recovery makes a new cluster, also after an undo.
    token: options.token ?? `recover-${randomBytes(12).toString('hex')}`,
    bump: revisions.bump?.toString(),
    only: content.only.map(String),
    without: content.without.map(String),
    omitsLeaderKeys: content.leaderKeys === 'omit',
    waitingKeys: waitingKeysOf(prepared.leases),
    defragmented: content.defragmented,
    acceptSuspect,
    acceptsNoAuth: options.acceptsNoAuth,
    etcdVersion: prepared.minor.minor,
    kubernetes: prepared.request.source.kubernetes === true,
    auth,
    ...(auth === true && raftLogOf(revisions, prepared)),
    sourceHosts: sourceHostsOf(prepared),
    controlPlane: planned?.controlPlane,
  };
}

/** @param access undefined if no member responds */
async function previewSource(
  { prepared, source }: ChosenSource,
  access: ClusterAccess | undefined,
  request: SourceRequest,
  context: RecoverContext,
): Promise<Preview | undefined> {
  const isOwnDatabase = source.kind === 'file' && source.identity === undefined;
  if (source.kind === 'disk' || isOwnDatabase) return undefined;
  const options = { keyPrefix: context.cluster.keyPrefix, names: 0, timeoutMs: PREVIEW_TIMEOUT_MS, store: request.options.store };
  return previewPrepared({ ...prepared, responding: access !== undefined }, { ...context.inputs, access }, options, context);
}

/** Leaves out the shortfall, which is a warning, and the newer changes, which open the screen. */
function choiceNotesOf({ chosen, passedOver }: PreparedRestore): string[] {
  const { shortfall, newerChanges, notes = [] } = chosen ?? {};
  return [...notes.filter((note) => note !== shortfall && note !== newerChanges), ...passedOver];
}

function choiceWarningsOf({ prepared, skipped }: ChosenSource): readonly string[] {
  const shortfall = prepared.chosen?.shortfall;
  return [...(shortfall === undefined ? [] : [shortfall]), ...skipped, ...prepared.warnings];
}

async function readDataWarnings(
  prepared: PreparedRestore,
  planned: Proposal['planned'],
  { cluster, signal }: RecoverContext,
): Promise<string[]> {
  const { source } = prepared.request;
  // The plan of a control plane has already checked the encryption keys.
  if (planned !== undefined) return [...planned.controlPlane.warnings];
  return [...(await describeLackingKeys(source.backup, cluster, signal))];
}

/**
 * @returns warnings
 * @throws WardenError `refused` if members would be stopped that cannot join
 */
export async function findLaterObstacles(
  member: LocalMember,
  clusters: readonly OldCluster[],
  { databaseBytes, revisions }: Proposal,
  { cluster, signal }: RecoverContext,
): Promise<string[]> {
  const launch = await serviceOf(member).readLaunch(signal);
  const isLocal = (url: string): boolean => !/^https?:/.test(url) || isLoopback(parseEndpoint(url, false));
  const cutOff = launch.listenClientUrls.every(isLocal) ? othersOf(clusters).filter(({ peerUrls }) => !peerUrls.every(isLocal)) : [];
  const closed = `${member.label} listens for clients only on this host, so no other host can join it`;
  if (cutOff.some(isRunning))
    throw refused(closed, `add ${member.clientUrl} to listen-client-urls and advertise-client-urls on every host`);
  const full = fullDatabaseWarning(cluster, revisions.bump !== undefined);
  return [...(cutOff.length > 0 ? [closed] : []), ...(fillsQuota(databaseBytes, configuredQuotaOf(launch)) ? [full] : [])];
}

/** The members that the source lists are probed only if nothing else names them. */
async function describeOrigin({ current, stored, probe }: Situation, { summary, request }: PreparedRestore): Promise<Proposal['origin']> {
  const clusterId = request.source.backup?.manifest.clusterId ?? request.source.clusterId;
  const isNeeded = !current.members.some(hasMemberId) || stored?.members.length === 0;
  const listed = isNeeded ? (summary?.members ?? []).map(listedFrom) : [];
  const { members } = await probe.describe(stored?.clusterId ?? current.clusterId ?? clusterId, listed);
  return { clusterId, members };
}

// Checks the credentials against the users in the data. Without the root role, the new member could not be verified.

type Login = Pick<ClusterAccess, 'user' | 'password' | 'tls'>;

interface Mismatch {
  readonly what: string;
  readonly hint: string;
}

/** etcd's default cost is 10. Each step doubles the time, so a hash above 14 is left for etcd to compare. */
const COMPARABLE_HASH = /^\$2[aby]\$(?:0[4-9]|1[0-4])\$[./A-Za-z0-9]{53}$/;
const NAMED_USERS = 5;

/**
 * @param mayChange the new cluster may have other users, for example after the raft log has been applied
 * @returns warnings
 * @throws WardenError `refused`
 */
export async function checkLogin(
  summary: Pick<SnapshotSummary, 'auth' | 'rootUsers'> | undefined,
  login: Login,
  { mayChange, ignoresCommonName = false }: { readonly mayChange: boolean; readonly ignoresCommonName?: boolean | undefined },
): Promise<string[]> {
  if (summary?.auth !== true) return [];
  const mismatch = await compareLogin(summary.rootUsers, login, ignoresCommonName);
  if (mismatch === undefined) return [];
  if (mayChange) return [`the database ${mismatch.what}. Unless the recovered data differs in that, the new member cannot be verified`];
  throw refused(`the data ${mismatch.what}, so the new member could not be verified`, mismatch.hint);
}

async function compareLogin(rootUsers: readonly RootUser[], login: Login, ignoresCommonName: boolean): Promise<Mismatch | undefined> {
  const { user, tls } = login;
  if (user !== undefined) return comparePassword(rootUsers, user, login);
  const hint = 'add --user root and --password-file';
  if (tls?.certFile === undefined) throw refused('the data has authentication enabled, so the new member could not be verified', hint);
  if (ignoresCommonName)
    throw refused(
      'the data has authentication enabled, and without client-cert-auth etcd takes no user from a certificate, so the new member could not be verified',
      hint,
    );
  return compareCertificate(rootUsers, tls.certFile);
}

function compareCertificate(rootUsers: readonly RootUser[], certFile: string): Mismatch | undefined {
  // On a new host, kubeadm creates the file later.
  const [certificate] = existsSync(certFile) ? readCertificateFile(certFile) : [];
  if (certificate === undefined) return undefined;
  // Unlike `subject`, this form has no escapes.
  const name = [certificate.toLegacyObject().subject.CN].flat().at(-1) ?? '';
  if (rootUsers.some((each) => each.name === name)) return undefined;
  return { what: `has no user with the root role for ${certFile}, whose common name is "${name}"`, hint: adviseUsers(rootUsers) };
}

async function comparePassword(rootUsers: readonly RootUser[], user: string, { password }: Login): Promise<Mismatch | undefined> {
  const hash = rootUsers.find(({ name }) => name === user)?.passwordHash();
  if (hash === undefined) return { what: `has no user ${redactUser(user)} with the root role`, hint: adviseUsers(rootUsers) };
  if (hash === '')
    return { what: `has no password for user ${user}`, hint: 'remove --user, and use a client certificate whose common name is this user' };
  if (password === undefined) return { what: `has a password for user ${user}, but none was given`, hint: 'add --password-file' };
  if (!COMPARABLE_HASH.test(hash)) return undefined;
  const { compare } = await import('bcryptjs');
  if (await compare(password(), hash)) return undefined;
  return {
    what: `has a different password for user ${user}`,
    hint: `use the password from the time of this data. If the cluster has a quorum, first set it there too: \`${command('etcdctl', 'user', 'passwd', user)}\``,
  };
}

function adviseUsers(rootUsers: readonly RootUser[]): string {
  const names = rootUsers.slice(0, NAMED_USERS).map(({ name }) => name);
  return `use --user and --password-file, or a client certificate, for one of its users with that role: ${names.join(', ')}`;
}
