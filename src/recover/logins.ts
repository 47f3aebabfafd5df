/** Finds what a rebuild, its resume or an undo does to logins. Changes nothing. */
import type { DataPaths } from '../data-dir/data-dir.ts';
import { refused } from '../errors.ts';
import type { DiskLogins } from '../mvcc/login-types.ts';
import { readAttempts } from '../platform/attempts/read.ts';
import { openFileSource } from '../restore/build/snapshot-source.ts';
import { readDiskLogins } from '../restore/from-member/logins.ts';
import { AUTHENTICATION_TEXT, type LoginChanges } from '../restore/logins/changes.ts';
import { ACCEPT_NO_AUTH, checkLogins, findNoAuthRefusal, type LoginSource } from '../restore/logins/check.ts';
import { readBackupSummary } from '../restore/logins/stored.ts';
import type { RecoverContext } from './context.ts';
import type { OldCluster } from './decide/types.ts';
import { locateOldData, type MovedData } from './host/old-data.ts';
import type { LocalMember } from './host/types.ts';
import type { Rebuild, SavedJournal } from './journal.ts';
import type { AddressProbe } from './old-cluster.ts';

export interface LoginScope {
  readonly member: LocalMember;
  /** Where the old data of the member is now. Undefined if it had none. */
  readonly oldData: DataPaths | undefined;
  readonly clusters: readonly OldCluster[];
  readonly probe: AddressProbe;
  readonly lacksQuorum?: boolean;
  /** The new cluster, if an earlier run has built it. */
  readonly successor?: string | undefined;
  readonly acceptsNoAuth: boolean;
  /** The volumes of the other pods. */
  readonly elsewhere?: readonly DiskLogins[] | undefined;
}

/** @throws WardenError `refused` if the rebuild would turn authentication off, and the operator has not accepted that */
export async function checkRebuildLogins(
  source: LoginSource,
  scope: LoginScope,
  context: RecoverContext,
): Promise<LoginChanges | undefined> {
  const { member, oldData, clusters, probe, lacksQuorum = false, successor, elsewhere } = scope;
  const own = await probe.responseAt([member.localUrl]);
  const responses = await probe.responses();
  const isOld = (clusterId: string): boolean => clusterId === own?.clusterId || clusters.some((each) => each.clusterId === clusterId);
  const members = responses.filter(({ clusterId }) => clusterId !== successor && isOld(clusterId));
  const running = {
    access: probe.access,
    endpoints: members.map(({ endpoint }) => endpoint),
    clusterIds: members.map(({ clusterId }) => clusterId),
    lacksQuorum,
  };
  const old = { disks: oldData === undefined ? [] : [oldData], elsewhere, running };
  const check = await checkLogins(source, old, context.inputs, context);
  const refusal = scope.acceptsNoAuth ? undefined : await findNoAuthRefusal(source, check, context.inputs, context);
  if (refusal !== undefined) throw refusal;
  return check.changes;
}

type Unfinished = MovedData & { readonly member: LocalMember; readonly rebuild: Rebuild };

/**
 * The old cluster may have run since the confirmation, and an earlier release has not checked logins at all.
 * @returns what was confirmed, if the logins cannot be compared now
 * @throws WardenError `refused`, as for the first run
 */
export async function checkResumeLogins(
  run: Unfinished,
  given: Pick<LoginScope, 'probe' | 'elsewhere'>,
  context: RecoverContext,
): Promise<LoginChanges | undefined> {
  const { member, rebuild, successor } = run;
  const isBuilt = successor !== undefined && (await readAttempts(member)).current?.clusterId === successor;
  const inPlace = member.hasData && !isBuilt ? member : undefined;
  const oldData = (await locateOldData(run)) ?? inPlace;
  const source = await readConfirmedSource(run, isBuilt, context);
  if (source?.logins === undefined) return rebuild.logins;
  const scope = { ...given, member, oldData, clusters: rebuild.clusters, successor, acceptsNoAuth: rebuild.acceptsNoAuth === true };
  return (await checkRebuildLogins(source, scope, context)) ?? rebuild.logins;
}

async function readConfirmedSource(run: Unfinished, isBuilt: boolean, context: RecoverContext): Promise<LoginSource | undefined> {
  const { member, rebuild } = run;
  const { source } = rebuild;
  const { inputs, signal } = context;
  const backup = 'id' in source ? inputs.catalog?.backups.find(({ id }) => id === source.id) : undefined;
  const common = {
    name: 'id' in source ? `backup ${source.id}` : source.path,
    backup,
    hasChangeLog: source.kind === 'changes',
    release: rebuild.etcdVersion,
  };
  if (isBuilt) return { ...common, logins: (await readDiskLogins(member, signal))?.logins };
  if (backup !== undefined) return { ...common, logins: (await readBackupSummary(backup, inputs, context))?.logins };
  if (source.kind === 'disk') {
    const moved = source.path === member.dataDir ? await locateOldData(run) : undefined;
    return { ...common, logins: (await readDiskLogins(moved ?? { dataDir: source.path, walDir: source.walDir }, signal))?.logins };
  }
  if (source.kind !== 'file') return undefined;
  const file = await openFileSource(source.path, inputs.identities, context).catch(() => undefined);
  await file?.close();
  signal.throwIfAborted();
  return { ...common, logins: file?.summary.logins };
}

interface UndoneLogins {
  /** The disks as they are now. */
  readonly present: readonly DiskLogins[];
  /** Whether each old disk that returns has authentication. Undefined if it cannot be read. */
  readonly oldAuth: readonly (boolean | undefined)[];
}

/**
 * One old disk with authentication is enough, because the others catch up with it.
 * @returns warnings
 * @throws WardenError `refused` if the undo would turn authentication off, and the operator has not accepted that
 */
export function checkUndoLogins(
  { state, successor }: Pick<SavedJournal, 'state' | 'successor'>,
  { present, oldAuth }: UndoneLogins,
  acceptsNoAuth: boolean | undefined,
): string[] {
  const guarded = present.find(({ clusterId, logins }) => clusterId === successor && logins.isEnabled);
  const isOldDataOpen = oldAuth.includes(false) && !oldAuth.includes(true);
  if (guarded === undefined || !isOldDataOpen) return [];
  // An undo that has begun must be able to end.
  if (acceptsNoAuth === true || state === 'undoing') return AUTHENTICATION_TEXT['turned-off'];
  throw refused(
    `${guarded.name} has authentication, and the old data has none. After the undo, every client could read and write`,
    `to undo anyway, ${ACCEPT_NO_AUTH}`,
  );
}
