/** Asks whose backups these are, before anything is removed. src/catalog/generations/evidence.ts decides. */
import { newestDataLossOf } from '../../catalog/generations/emptied.ts';
import { howToRecover } from '../../catalog/generations/mismatch.ts';
import { isOwnerInDoubt, unidentifiedOwnerOf } from '../../catalog/generations/owner.ts';
import { currentGeneration } from '../../catalog/generations/states.ts';
import { loadCatalog, SLOW_STORE_TIMEOUT_MS } from '../../catalog/load.ts';
import { type Clearance, clearanceOf, emptyClearance } from '../../catalog/removal/clearance.ts';
import { settingsOf } from '../../catalog/signing.ts';
import type { Catalog } from '../../catalog/types.ts';
import { identifyOwnerByProbe, probeConfigured, type ProbedCluster, type ProbeOutcome } from '../../changes/probe-owner.ts';
import type { ClusterConfig } from '../../config/types.ts';
import type { JobContext } from '../../context.ts';
import { errorDetails, refused, type WardenError } from '../../errors.ts';
import { accessOf } from '../../etcd/client/access.ts';
import { knownMembersPath, readKnownMembers } from '../../etcd/cluster/known-members-file.ts';
import { hex } from '../../etcd/ids.ts';
import type { Store, StoreNote } from '../../store/types.ts';
import { readRefusals, refusalsPath } from './refusals.ts';
import { coversRecordedRules } from './rules-digest.ts';

/** A shell may export this variable for etcdctl, and for any cluster. */
const SHELL_VARIABLE = 'ETCDCTL_ENDPOINTS';

/** An outage passes. These faults stay until an operator corrects the connection settings. */
const ACCESS_FAULT_CODES: ReadonlySet<string> = new Set(['tls-failed', 'login-failed', 'permission-denied', 'config-invalid']);

export interface CheckedClearance extends Clearance {
  /** Why the endpoints that the user gave could not be probed. */
  readonly probeFailure?: Error | undefined;
  /** Why nothing may be removed, if only members that may be a clone respond. */
  readonly unconfirmed?: Error;
  /** {@link SHELL_VARIABLE} leads to an unrelated cluster, and did not count as evidence. */
  readonly ignoresEndpoints?: boolean;
}

/**
 * An etcd that does not respond is no evidence, and delays this by at most one probe.
 * @throws only when the signal aborts
 */
export async function askOwner(listed: Catalog, context: JobContext): Promise<CheckedClearance> {
  const { owner, cluster, generations } = listed;
  const unconfirmed = await detectUnconfirmedCluster(cluster, context);
  if (unconfirmed !== undefined) return { ...emptyClearance({ ...listed, owner: { kind: 'unknown' } }), unconfirmed };

  const nowMs = context.now().getTime();
  const isKnownFromBackup = owner.kind === 'identified' && owner.isTentative !== true;
  if (isKnownFromBackup || currentGeneration(generations) === undefined)
    return clearanceOf(listed, { relation: undefined, refusals: [] }, nowMs);

  const settings = settingsOf(context.config, cluster);
  const isGiven = owner.kind === 'identified' || settings?.hasGivenEndpoints === true;
  const { probed, failure }: ProbeOutcome = isGiven || isOwnerInDoubt(listed) ? await probeConfigured(listed, context) : {};
  const catalog = await identifyAmongClones(listed, probed, context.signal);
  const canRelate = isGiven && probed !== undefined && settings !== undefined;
  const relation = canRelate ? await (await import('./probe-relation.ts')).probeRelation(catalog, settings, probed, context) : undefined;
  const ignoresEndpoints = relation?.kind === 'unrelated' && mayIgnoreEndpoints(catalog, settings);
  const refusals = await readRefusals(cluster, context);
  const clearance = clearanceOf(catalog, { relation: ignoresEndpoints ? undefined : relation, refusals }, nowMs);
  return { ...clearance, probeFailure: isGiven ? failure : undefined, ignoresEndpoints };
}

/** It does not matter whose shell this is, if the owner's own rules would remove the same backups. */
function mayIgnoreEndpoints(catalog: Catalog, settings: ClusterConfig | undefined): boolean {
  if (settings?.endpointsVariable !== SHELL_VARIABLE) return false;
  return coversRecordedRules(catalog, settings.retention, settings.changes.keepMs);
}

/** An operator who gave endpoints relies on the check, so it must not fail silently on every run. */
export function uncheckedOwnerNotesOf({ catalog, probeFailure, ignoresEndpoints }: CheckedClearance): StoreNote[] {
  if (ignoresEndpoints === true) {
    const message = `${SHELL_VARIABLE} leads to an unrelated cluster. It was ignored, because these rules keep all that those of the newest backup keep`;
    return [{ code: 'owner-unchecked', message }];
  }
  if (probeFailure === undefined || !ACCESS_FAULT_CODES.has(errorDetails(probeFailure).code)) return [];
  const message = `could not check that the backups of ${catalog.cluster} belong to the cluster at the endpoints: ${probeFailure.message}`;
  return [{ code: 'owner-unchecked', message }];
}

/** @throws the error of the first store if no store could be listed */
export async function listAndAskOwner(stores: readonly Store[], cluster: string, context: JobContext): Promise<Clearance> {
  return askOwner(await loadCatalog(stores, cluster, context, { timeoutMs: SLOW_STORE_TIMEOUT_MS, isRecurring: true }), context);
}

async function identifyAmongClones(catalog: Catalog, probed: ProbedCluster | undefined, signal: AbortSignal): Promise<Catalog> {
  if (catalog.owner.kind !== 'assumed') return catalog;
  const measured = await identifyOwnerByProbe(catalog, probed, signal);
  if (!isOwnerInDoubt(measured)) return measured;
  return { ...catalog, owner: unidentifiedOwnerOf(catalog, probed && hex(probed.view.clusterId)) };
}

/** @throws WardenError `refused` if all backups evidently have another owner, or the running cluster may be a clone */
export function refuseStranger({ catalog, unconfirmed }: CheckedClearance, context: JobContext): void {
  const { owner, cluster } = catalog;
  if (unconfirmed !== undefined) throw unconfirmed;
  if (owner.kind !== 'stranger') return;
  // The endpoints may come from ETCDCTL_ENDPOINTS or a file, where the operator does not see them.
  const settings = settingsOf(context.config, cluster);
  const endpoints = settings?.endpoints.join(',');
  const variable = owner.evidence === 'endpoints' ? settings?.endpointsVariable : undefined;
  const detail = owner.evidence === 'refusal' ? `, or delete ${refusalsPath(context, cluster)}` : ` instead of ${endpoints}`;
  const opening = variable === undefined ? 'if' : `${variableAdvice(variable)}. If`;
  const lastGoodId = newestDataLossOf(catalog)?.lastWithData.id;
  const wayBack = lastGoodId === undefined ? '`etcd-warden doctor` shows how to get it back' : howToRecover(lastGoodId);
  // Accepting comes last, because it would hand the other cluster's backups to these rules.
  const advice = [
    `${opening} this cluster has lost its data, ${wayBack}`,
    'If it is a different cluster, give it a name of its own, with --cluster or under `clusters` in the configuration file',
    `To prune for the other cluster, use its endpoints${detail}`,
    'Only if this cluster was rebuilt or restored to replace it, add --accept-cluster to its `backup`',
  ];
  throw refused(`nothing was removed, because the backups of ${cluster} belong to another cluster: ${owner.reason}`, advice.join('. '));
}

function variableAdvice(variable: string): string {
  const rules = variable === SHELL_VARIABLE ? ', and these rules may remove more than those of the newest backup' : '';
  return `the endpoints come from ${variable}${rules}. If these rules are meant for these backups, unset that variable`;
}

/**
 * Returns a refusal while the daemon reaches only members that may be a clone, whose backups must not displace others.
 * @throws only when the signal aborts
 */
async function detectUnconfirmedCluster(name: string, { config, logger, signal }: JobContext): Promise<WardenError | undefined> {
  const cluster = config.clusters[name];
  if (cluster?.knownMembers === undefined) return undefined;
  const access = accessOf(cluster);
  const path = knownMembersPath(access);
  if (path === undefined || (await readKnownMembers(path, signal)) === undefined) return undefined;

  const { probeCluster } = await import('../../etcd/cluster/probe.ts');
  const { unconfirmedError } = await import('../../etcd/cluster/known-members.ts');
  const view = await probeCluster(access, { signal, logger }).catch(() => undefined);
  signal.throwIfAborted();
  return view?.fallback === 'unconfirmed' ? unconfirmedError(access) : undefined;
}
