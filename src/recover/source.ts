/** Chooses the data of a recovery and the revision at which it starts, and reads all of that data once. Changes nothing. */
import { join, resolve } from 'node:path';
import { newestAcceptedBackup, acceptedBackups } from '../catalog/choice.ts';
import type { Catalog } from '../catalog/types.ts';
import { requireSignedMarks } from '../catalog/unsigned-marks.ts';
import { allRejectedText } from '../catalog/unsigned.ts';
import { type ErrorCode, messageWithHint, provesDamage, refused, WardenError } from '../errors.ts';
import { hex } from '../etcd/ids.ts';
import type { DiskLogins } from '../mvcc/login-types.ts';
import { startsAboveOldLogs } from '../mvcc/raft-index.ts';
import { hasPrefixes } from '../restore/build/database/records.ts';
import { bumpAbove, refuseEndOfHistory } from '../restore/prepare/bump.ts';
import { isWithin } from '../util/mounts.ts';
import { checkDisk, isUnreadable, rankData, refuseOlderThanOtherName, refuseOlderThanSalvage } from '../restore/candidates/choose.ts';
import { describeSource } from '../restore/candidates/rank.ts';
import type { DataSource, RankedSources } from '../restore/candidates/types.ts';
import { chooseBackup } from '../restore/choose-backup.ts';
import { withFallbackHint } from '../restore/fallback-hint.ts';
import type { LogApplier } from '../restore/from-member/data-dir-source.ts';
import { lastPoint } from '../restore/from-member/inspect.ts';
import { SalvageableDatabase } from '../restore/from-member/shortfall.ts';
import { fixedSourceOf, raftLogLossOf } from '../restore/loss/restore.ts';
import { unlistedWarnings } from '../restore/prepare/passed-over.ts';
import { prepareRestore, revisionReached, type PreparedRestore, type RestoreOptions } from '../restore/prepare/prepare.ts';
import type { DatabaseSink } from '../restore/build/types.ts';
import { maxOf } from '../util/values.ts';
import { isWholeDisk, type FixedSource } from '../restore/loss/stored.ts';
import type { RecoverContext } from './context.ts';
import { findNewerMember, type LocalLog, newerElsewhere, sourceChoices } from './decide/data.ts';
import { othersOf } from './decide/members.ts';
import { hasNamedSource } from './decide/progress.ts';
import { Refusal } from './decide/refusal.ts';
import { alone } from './host/service.ts';
import type { LocalMember } from './host/types.ts';
import type { Situation } from './situation.ts';
import type { Rebuild } from './journal.ts';

export interface SourceRequest {
  /** As the flags of `restore` give them. */
  readonly options: RestoreOptions;
  /** The source as the operator named it, or empty. */
  readonly named: string;
  readonly applier: LogApplier;
  /** From `--survivor`. */
  readonly elsewhere: readonly DataSource[];
  /** In a helper pod: those on the volumes of the other pods. */
  readonly loginsElsewhere?: readonly DiskLogins[] | undefined;
  readonly sink?: DatabaseSink | undefined;
}

export interface ChosenSource {
  /** The caller closes it. */
  readonly prepared: PreparedRestore;
  readonly source: FixedSource;
  /** What was opened. */
  readonly selector: Source;
  /** Undefined if the operator named the source. */
  readonly ranked: RankedSources | undefined;
  /** Why newer data cannot be used. */
  readonly skipped: readonly string[];
}

type Source = RestoreOptions['source'];

export function initialClusterOf(member: LocalMember): string {
  return member.pod?.initialCluster ?? alone(member);
}

/** Returns the options of a restore that builds this member over its old data. */
export function optionsFor(member: LocalMember, options: RestoreOptions, source: Source): RestoreOptions {
  const { name, dataDir, walDir, platform } = member;
  const members = { initialCluster: initialClusterOf(member), members: [name], advertised: undefined };
  return { ...options, source, members, dataDir, walDir, platform, replace: true, attempt: 1, purpose: { kind: 'recovery' } };
}

/** Returns the options that build what the question has fixed. */
export function fixedOptionsOf(member: LocalMember, rebuild: Rebuild, { options, applier }: SourceRequest): RestoreOptions {
  const { source, token, bump, etcdVersion, only, without, defragmented, dropsBumpedHistory, acceptSuspect } = rebuild;
  const acceptsMissingWrites = rebuild.dropsLog || applier.acceptsMissingWrites;
  const from = restoreSourceOf(source, { ...applier, acceptsMissingWrites });
  const content: RestoreOptions['content'] = {
    only: only.map((prefix) => Buffer.from(prefix)),
    without: without.map((prefix) => Buffer.from(prefix)),
    defragmented,
    dropsBumpedHistory,
    keepsRaftIndex: rebuild.keepsRaftIndex,
    bump: bump === undefined ? 'none' : { by: BigInt(bump) },
    leaderKeys: rebuild.omitsLeaderKeys === true ? 'omit' : 'keep',
  };
  const purpose = { kind: 'recovery', isConfirmed: true } as const;
  // etcdutl always starts the raft log again.
  const builder = rebuild.keepsRaftIndex === true ? 'native' : options.builder;
  return { ...optionsFor(member, options, from), purpose, builder, token, etcdVersion, content, acceptSuspect };
}

function restoreSourceOf(source: FixedSource, applier: LogApplier): Source {
  const revision = source.revision === undefined ? undefined : BigInt(source.revision);
  const { valueCheck } = source;
  const correctedBy = valueCheck?.corrected ? (valueCheck.backup ?? undefined) : undefined;
  if (source.kind === 'file')
    return { file: source.path, revision, withoutLog: valueCheck && { directory: applier.directory, correctedBy } };
  if (source.kind !== 'disk') return { reference: source.id, revision };
  const { path, walDir, onto } = source;
  const loss = source.reconstruction?.loss;
  const salvage = loss && { confirmed: loss };
  return { member: { ...applier, salvage, correctedBy, path, walDir, onto, planned: false }, revision };
}

/** @throws WardenError `refused` if another host has newer data; the error of the last source if none can be read */
export async function chooseSource(situation: Situation, request: SourceRequest, context: RecoverContext): Promise<ChosenSource> {
  if (!hasNamedSource(request)) return openNewest(situation, request, context);
  const opened = await openAndRead(resolveNamedSource(request.options.source, context), situation, request, context);
  return { ...opened, ranked: undefined, skipped: [] };
}

/** Replaces the value of `--onto` with a backup ID, so that a resume uses the same backup. */
function resolveNamedSource(given: Source, context: RecoverContext): Source {
  if (!('member' in given)) return given;
  const { catalog } = context.inputs;
  let { onto } = given.member;
  if (onto !== undefined && catalog !== undefined) onto = chooseBackup(catalog, { reference: onto }, context.now()).backup.id;
  return { ...given, member: { ...given.member, onto, planned: true } };
}

/** Tries the sources from the newest on. A disk is skipped if it is damaged, or turns out to be behind the stores. */
async function openNewest(situation: Situation, request: SourceRequest, context: RecoverContext): Promise<ChosenSource> {
  const { catalog } = context.inputs;
  const { ranked, damage, ...ranking } = await rank(situation, request, context);
  let { salvageable } = ranking;
  const skipped = ranked.sources.filter(isUnreadable).map((disk) => `${describeSource(disk)} cannot be used: ${disk.doubts.join('; ')}`);
  let failure: ErrorCode = damage ?? 'nothing-found';
  for (const { candidate, source, label } of attemptsOf(ranked, situation, request.applier)) {
    refuseNewerElsewhere(candidate, situation);
    refuseOlderThanSalvage(salvageable, candidate);
    const underOtherNames = await refuseOlderThanOtherName(candidate, context.inputs);
    if (catalog !== undefined && candidate.kind !== 'disk')
      requireSignedMarks(catalog, { id: candidate.name, revision: candidate.revision });
    try {
      const opened = await openAndRead(source, situation, request, context);
      const reached = revisionReached(opened.prepared);
      const isBehind = candidate.kind === 'disk' && areStoresAhead(reached, ranked, situation);
      const refusal = findIntactPeer(opened.prepared, ranked, situation);
      if (refusal === undefined && !isBehind) return { ...opened, ranked, skipped: [...skipped, ...underOtherNames] };
      await opened.prepared.close();
      if (refusal !== undefined) throw refusal;
      skipped.push(`${label} reaches only revision ${reached}`);
    } catch (error) {
      if (error instanceof SalvageableDatabase) salvageable = error;
      else if (!(error instanceof WardenError) || !provesDamage(error.code)) throw error;
      // Older backups are used only if the operator names one.
      if (candidate.kind !== 'disk') throw error;
      skipped.push(`${label} cannot be used: ${messageWithHint(error)}`);
      failure = error.code;
    }
  }
  refuseNewerElsewhere(undefined, situation);
  const doubts = ranked.sources
    .filter((each) => !isUnreadable(each))
    .flatMap(({ place, doubts }) => doubts.map((doubt) => `${place}: ${doubt}`));
  const rejection = (catalog && allRejectedText(catalog)) ?? [];
  const causes = [skipped, doubts, rejection, unlistedWarnings(context.inputs, undefined)].flat();
  const message = ['no usable data was found', ...causes].join('; ');
  throw new WardenError(failure, message, { hint: noDataHint(situation.member, context) });
}

function areStoresAhead(revision: bigint, { sources }: RankedSources, { current }: Situation): boolean {
  const stored = sources.find(({ kind, unfit }) => kind !== 'disk' && unfit !== true);
  if (stored?.revision === undefined || stored.clusterId !== current.clusterId) return false;
  return BigInt(stored.revision) > revision;
}

function noDataHint({ pod }: LocalMember, { inputs }: RecoverContext): string {
  if (inputs.catalog !== undefined) return 'name a backup from `etcd-warden list`, or a snapshot file';
  if (pod !== undefined) return 'name the store of the backups with --from, and the Secret with its credentials with --credentials';
  return 'if other members are running, name their client URLs with --endpoints. Otherwise name the store of the backups with --from, or run this on a host that still has its data';
}

interface Ranking {
  readonly ranked: RankedSources;
  /** Set if this host's disk has already turned out to be damaged. */
  readonly damage: ErrorCode | undefined;
  readonly salvageable: SalvageableDatabase | undefined;
}

async function rank({ member, own }: Situation, { elsewhere, applier }: SourceRequest, context: RecoverContext): Promise<Ranking> {
  const { catalog: listed } = context.inputs;
  // The backup of an unaccepted cluster neither outranks a disk nor vouches for it.
  const catalog = listed !== undefined && own !== undefined ? { ...listed, backups: acceptedBackups(listed) } : listed;
  // The members are compared separately, and without access there is no quorum to find.
  const inputs = { ...context.inputs, catalog, access: undefined };
  let damage: ErrorCode | undefined;
  let salvageable: SalvageableDatabase | undefined;
  const check = async (disk: DataSource): Promise<DataSource> => {
    // A readable disk is checked when it is opened.
    if (!isUnreadable(disk)) return disk;
    const checked = await checkDisk(disk, applier, inputs, context);
    damage ??= checked.damage;
    salvageable ??= checked.salvageable;
    return checked.source;
  };
  const ranked = await rankData(member, inputs, { isAssumed: false, elsewhere, checkDisk: check }, context);
  if (ranked === undefined) throw new TypeError('a quorum was found without access to any member');
  const foreign = ranked.sources.find((source) => source.foreign === true && source.disk !== undefined);
  if (foreign !== undefined)
    throw refused(
      `it is unclear which data is right for ${member.dataDir}: ${foreign.doubts.at(-1)}`,
      `name the source: ${sourceChoices({ dataDir: member.pod?.claim ?? member.dataDir, newestBackup: newestBackupIn(context) })}`,
    );
  return { ranked, damage, salvageable };
}

interface Attempt {
  readonly candidate: DataSource;
  readonly source: Source;
  readonly label: string;
}

/** Lists the ways to get the data, newest first. If only one of this host's database and raft log is damaged, the other still counts. */
function attemptsOf({ sources }: RankedSources, { disk: own, member }: Situation, applier: LogApplier): Attempt[] {
  const usable = sources.filter(({ unfit }) => unfit !== true);
  const damaged = sources.filter(isUnreadable);
  return [...(usable[0]?.kind === 'disk' ? [] : damaged), ...usable].flatMap((candidate): Attempt[] => {
    const { kind, name, revision, disk, unfit } = candidate;
    const label = describeSource(candidate);
    if (disk === undefined)
      return [{ candidate, label, source: { reference: name, revision: kind === 'changes' ? BigInt(revision ?? 0) : undefined } }];
    // Without a log there is no cluster ID, so the database must at least list this member.
    const isOwn = own?.log === undefined && own?.summary.members.some((each) => each.name === member.name) === true;
    if (unfit === true && isOwn && own.database !== undefined) {
      const source = { file: own.database, revision: undefined, withoutLog: { directory: applier.directory } };
      return [{ candidate, label: 'the database of this host', source }];
    }
    const whole = { ...applier, path: disk.dataDir, walDir: disk.walDir, planned: true };
    return unfit === true ? [] : [{ candidate, label, source: { member: whole, revision: undefined } }];
  });
}

/** @param candidate undefined if this host has no data at all */
function refuseNewerElsewhere(candidate: DataSource | undefined, { disk, memberResponses, current, member }: Situation): void {
  if (candidate?.kind === 'disk' && candidate.disk === undefined)
    throw newerElsewhere(describeSource(candidate), candidate.host ?? candidate.name);
  const self = current.members.find(({ state }) => state === 'self')?.id;
  const statuses = memberResponses.flatMap(({ status }) => status ?? []);
  const others = statuses
    .filter(({ memberId }) => hex(memberId) !== self)
    .map((status) => ({ ...status, name: current.members.find(({ id }) => id === hex(status.memberId))?.name ?? hex(status.memberId) }));
  let log: LocalLog | undefined;
  if (candidate?.disk !== undefined && disk?.log !== undefined) {
    const { term, index } = lastPoint(disk);
    const reported = Number(statuses.find(({ memberId }) => hex(memberId) === self)?.raftIndex ?? 0n);
    log = { term: BigInt(term), index: BigInt(index), commit: BigInt(Math.max(disk.log.commit, disk.applied.index, reported)) };
  }
  const uncompared = others.filter(({ name }) => member.pod?.compared.includes(name) !== true);
  const refusal = findNewerMember(uncompared, log ?? BigInt(candidate?.revision ?? 0));
  if (refusal !== undefined) throw refusal;
}

/** Intact data comes before a salvage, and before an older meta page if it is as new. */
function findIntactPeer(
  { survivor }: PreparedRestore,
  { sources }: RankedSources,
  { memberResponses, current }: Situation,
): Refusal | undefined {
  const base = survivor?.reconstruction?.base;
  if (base !== 'salvage' && base !== 'older-meta-page') return undefined;
  const own = sources.find(({ disk }) => disk !== undefined);
  const running = memberResponses.flatMap(({ status }) => {
    if (status === undefined) return [];
    const peer = current.members.find(({ id, state }) => state !== 'self' && id === hex(status.memberId));
    return peer === undefined ? [] : [{ name: peer.name, index: status.raftIndex }];
  });
  const stopped = sources.flatMap(({ name, host, index = '0', unfit }) =>
    host === undefined || unfit ? [] : [{ name, index: BigInt(index) }],
  );
  const peer = [...running, ...stopped].find(({ index }) => base === 'salvage' || index >= BigInt(own?.index ?? 0));
  if (peer === undefined) return undefined;
  return new Refusal(
    'newer-elsewhere',
    `the database of this host is damaged, and ${peer.name} has its own copy of the data`,
    `run \`etcd-warden recover\` on the host of ${peer.name}. To use this host's data anyway, name it with --from-data-dir`,
  );
}

async function openAndRead(
  source: Source,
  { member, quorum, memberResponses }: Situation,
  { options, applier, sink }: SourceRequest,
  context: RecoverContext,
): Promise<Pick<ChosenSource, 'prepared' | 'source' | 'selector'>> {
  // A member with a quorum keeps writing to its database.
  const scanFirst = quorum === undefined || undefined;
  const scanned = 'member' in source ? { ...source, member: { ...source.member, scanFirst, invokedAs: applier.invokedAs } } : source;
  const running = memberResponses.find(({ memberId }) => memberId === member.identity?.memberId)?.status?.version;
  const etcdVersion = options.etcdVersion ?? member.etcdVersion ?? running;
  const isMemberData = 'file' in source && isOwnDatabase(resolve(source.file), member);
  const content = isMemberData ? { ...options.content, leaderKeys: 'keep' as const } : options.content;
  const prepared = await prepareRestore({ ...optionsFor(member, options, scanned), etcdVersion, content }, context.inputs, context);
  try {
    const corrupt = prepared.summary?.head.alarms.find(({ type }) => type === 'CORRUPT');
    if ('member' in source && corrupt !== undefined && !options.acceptSuspect)
      throw refused(
        `the CORRUPT alarm is active in ${source.member.path}, for ${hex(corrupt.memberId) === member.identity?.memberId ? 'this member' : `member ${hex(corrupt.memberId)}`}`,
        `if you know that this data is right, add --accept-suspect. Otherwise go back to a backup: add ${newestBackupIn(context) ?? 'its ID'}`,
      );
    const [refusal = prepared.survivor?.refusal] = prepared.refusals;
    if (refusal !== undefined) throw refusal;
    await sink?.restart();
    if (quorum === undefined || prepared.survivor?.usedBy === undefined || sink !== undefined)
      await prepared.request.source.readInto(sink ?? { write: () => undefined, restart: () => Promise.resolve() }, context.signal);
    return { prepared, source: fix(source, prepared, member), selector: source };
  } catch (error) {
    await prepared.close();
    throw withFallbackHint(error, prepared.chosen?.older ?? [], prepared.chosen?.substitute);
  }
}

function isOwnDatabase(path: string, { dataDir }: LocalMember): boolean {
  return isWithin(path, join(dataDir, 'member'));
}

function fix(source: Source, prepared: PreparedRestore, member: LocalMember): FixedSource {
  const fixed = fixedSourceOf(source, prepared);
  // An etcd that keeps crashing writes to its own database at each start.
  if (fixed.kind === 'file' && isOwnDatabase(fixed.path, member)) return { ...fixed, identity: undefined };
  return fixed;
}

/** Returns the argument that names the newest accepted backup in advice. `--latest` would mean another one after the next backup. */
export function newestBackupIn({ inputs: { catalog } }: RecoverContext): string | undefined {
  return catalog && newestAcceptedBackup(catalog)?.id;
}

export interface Revisions {
  /** That of the source, or an estimate if a raft log has yet to be applied. */
  readonly source: bigint;
  /** The highest one that clients are known to have seen. */
  readonly seen: bigint;
  readonly bump: bigint | undefined;
  /** No client can have seen a later revision. */
  readonly isComplete?: boolean;
}

/**
 * The default bump starts from the highest known revision, because an earlier restore may have bumped beyond the source.
 * @throws WardenError `refused` if a default would end the history of a cluster with `compaction: off`
 */
export function chooseRevisions(
  situation: Situation,
  chosen: ChosenSource,
  { keepsHistory }: Pick<RestoreOptions, 'keepsHistory'>,
  catalog: Catalog | undefined,
): Revisions {
  const { prepared } = chosen;
  const { content } = prepared.request;
  const source = revisionReached(prepared);
  const newest = BigInt(catalog?.backups.at(-1)?.manifest.revision ?? 0);
  const seen = maxOf(situation.revision, situation.stored?.revision ?? 0n, newest, source);
  if (typeof content.bump === 'object') return { source, seen, bump: content.bump.by };

  // The API server of Kubernetes compacts the history in any case, and its data is always bumped.
  const isKubernetes = prepared.request.source.kubernetes === true;
  if (!isKubernetes && seen === source && hasEveryWrite(situation, chosen)) return { source, seen, bump: undefined, isComplete: true };

  const by = bumpAbove(maxOf(seen, prepared.highestRevision), source);
  const refusal = keepsHistory === true && !isKubernetes ? refuseEndOfHistory(content, by) : undefined;
  if (refusal !== undefined) throw refusal;
  return { source, seen, bump: content.bump === 'none' ? undefined : by };
}

/** Decides where the raft log of data with authentication starts. */
export function raftLogOf(
  { source, seen, bump, isComplete }: Revisions,
  { highestRevision }: Pick<PreparedRestore, 'highestRevision'>,
): Pick<Rebuild, 'keepsRaftIndex' | 'rejectsOldTokens'> {
  const highest = maxOf(seen, highestRevision);
  if (bump !== undefined) return { rejectsOldTokens: startsAboveOldLogs(source + bump, highest) };
  // After an undo, clients may still hold tokens of the cluster that was undone.
  return isComplete === true ? { keepsRaftIndex: true, rejectsOldTokens: highest === source } : {};
}

/** Only the intact data of a cluster's only member cannot be behind what a client has seen. */
function hasEveryWrite({ member, current, stored }: Situation, { prepared, source }: ChosenSource): boolean {
  if (source.kind !== 'disk' || !isWholeDisk(source, member.dataDir)) return false;
  const isIntact = source.reconstruction === undefined && source.onto === undefined && raftLogLossOf(prepared).length === 0;
  const isAlone = prepared.summary?.members.length === 1 && othersOf(stored === undefined ? [current] : [current, stored]).length === 0;
  return isIntact && isAlone && !hasPrefixes(prepared.request.content);
}
