/** Finds the old logins for a restore, a plan or a preview on this host. */
import type { JobContext } from '../../context.ts';
import type { DataPaths } from '../../data-dir/data-dir.ts';
import type { WardenError } from '../../errors.ts';
import { hex } from '../../etcd/ids.ts';
import type { LoginChanges } from '../logins/changes.ts';
import { checkLogins, findNoAuthRefusal, loginSourceOf } from '../logins/check.ts';
import type { RunningMembers } from '../logins/running.ts';
import { isListed } from '../membership.ts';
import { isPlan } from '../prepare/purpose.ts';
import type { PreparedRestore, RestoreInputs, RestoreOptions } from '../prepare/types.ts';

export interface RestoreLogins {
  readonly changes: LoginChanges | undefined;
  readonly refusal: WardenError | undefined;
}

/**
 * A clone takes the place of nothing but the data in its own directory.
 * @param replaced the directories whose data is moved aside
 * @throws only when the signal aborts
 */
export async function checkRestoreLogins(
  options: RestoreOptions,
  prepared: PreparedRestore,
  replaced: readonly DataPaths[],
  inputs: RestoreInputs,
  context: JobContext,
): Promise<RestoreLogins> {
  const isClone = hasOtherAddresses(prepared);
  const source = loginSourceOf(prepared);
  const old = { disks: replaced, running: runningMembersOf(prepared, inputs) };
  const isBesideOldData = prepared.everyTarget.some(({ movedFrom }) => movedFrom !== undefined);
  // The backups of the original say nothing about its clone.
  const ownInputs = isClone ? { ...inputs, catalog: undefined } : inputs;
  const disks = isClone ? replaced : [...replaced, ...etcdDisksOf(prepared)];
  const all = await checkLogins(source, { ...old, disks: uniqueDisks(disks) }, ownInputs, context);

  const replaces = options.replace || isPlan(options.purpose);
  if (!replaces || options.acceptsNoAuth === true || all.unprotects === undefined) return { changes: all.changes, refusal: undefined };
  // A restore beside the directory of etcd leaves that etcd as it is. The steps of a plan do not.
  const leavesEtcd = isBesideOldData && !isPlan(options.purpose);
  const check = leavesEtcd ? await checkLogins(source, { disks: replaced, running: undefined }, ownInputs, context) : all;
  return { changes: all.changes, refusal: await findNoAuthRefusal(source, check, inputs, context) };
}

/** A preview compares with the running cluster, wherever the restore would go. */
export async function previewLogins(
  prepared: PreparedRestore,
  inputs: RestoreInputs,
  context: JobContext,
): Promise<LoginChanges | undefined> {
  const targets = prepared.everyTarget.filter(({ here }) => here);
  const old = {
    disks: uniqueDisks([...targets, ...etcdDisksOf(prepared)]),
    running: runningMembersOf({ ...prepared, running: { ...prepared.running, foreign: [] } }, inputs),
  };
  return (await checkLogins(loginSourceOf(prepared), old, inputs, context)).changes;
}

/** The original may be stopped, or hidden by its authentication, so only the addresses show a clone. */
function hasOtherAddresses({ request, summary, replacement }: PreparedRestore): boolean {
  const oldMembers = [...(summary?.members ?? []), ...replacement.members];
  return replacement.original.length > 0 || !request.cluster.members.some((member) => isListed(member, oldMembers));
}

function etcdDisksOf({ platform }: PreparedRestore): DataPaths[] {
  return (platform.local ?? []).flatMap(({ dataDir, walDir }) => (dataDir === undefined ? [] : { dataDir, walDir }));
}

function uniqueDisks(disks: readonly DataPaths[]): DataPaths[] {
  return disks.filter(({ dataDir }, index) => disks.findIndex((each) => each.dataDir === dataDir) === index);
}

/** Without credentials, only its peer port shows an old member. */
function runningMembersOf(
  { running: { found, foreign }, replacement, request }: PreparedRestore,
  { access }: RestoreInputs,
): RunningMembers | undefined {
  const isOld = ({ clusterId }: { readonly clusterId: bigint | undefined }): boolean =>
    clusterId !== undefined && clusterId !== request.cluster.clusterId;
  const peers = found.peers.filter(isOld);
  const identified = found.endpoints.filter((each) => isOld(each) && !foreign.includes(each.endpoint));
  const clusterIds = [...peers, ...identified].flatMap(({ clusterId }) => (clusterId === undefined ? [] : hex(clusterId)));
  if (access === undefined || clusterIds.length === 0) return undefined;

  const responding = peers.map(({ member, url }) => ({ name: member, peerUrls: [url] }));
  const advertised = replacement.members.filter((member) => isListed(member, responding)).flatMap(({ clientUrls }) => clientUrls);
  const configured = identified.length > 0 ? identified.map(({ endpoint }) => endpoint) : access.endpoints;
  return { access, endpoints: [...configured, ...advertised], clusterIds };
}
