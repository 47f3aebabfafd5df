/** Ties an acceptance to the data of the running cluster, because a rollback or another restore can keep the cluster ID. */
import { acceptedDataOf, isAnnounced } from '../../catalog/generations/announcements.ts';
import { saltOf } from '../../catalog/history/fingerprints.ts';
import type { Catalog } from '../../catalog/types.ts';
import type { ProbedCluster } from '../../changes/probe-owner.ts';
import { hex } from '../../etcd/ids.ts';
import type { AcceptedData } from '../../format/types.ts';
import { readAccount, readNewestFingerprints } from '../loss/compare.ts';
import { readClusterCopy } from '../loss/copies.ts';
import type { DataCopy } from '../loss/types.ts';

/** @returns undefined if no voter has responded */
export async function readDataToAccept(
  running: DataCopy,
  identity: { readonly cluster: string; readonly clusterId: string },
  signal: AbortSignal,
): Promise<AcceptedData | undefined> {
  const { revision } = running.history;
  if (revision === undefined) return undefined;
  return { revision, records: await readNewestFingerprints(running, saltOf(identity), signal) };
}

/** Whether an acceptance still waits for its first backup, and the cluster has the data that was accepted. */
export async function checkPendingAcceptance(catalog: Catalog, { view, access }: ProbedCluster, signal: AbortSignal): Promise<boolean> {
  const clusterId = hex(view.clusterId);
  const data = acceptedDataOf(catalog, clusterId);
  if (data === undefined || !view.quorum) return isAnnounced(catalog, clusterId);
  const accepted: DataCopy = {
    history: { kind: 'cluster', name: clusterId, revision: data.revision },
    records: { kind: 'stored', branch: clusterId, salt: saltOf({ cluster: catalog.cluster, clusterId }), fingerprints: data.records },
  };
  const { verdict } = await readAccount(await readClusterCopy(view, access, signal), [accepted], signal);
  const hasOnlyRevision = data.records.length === 0;
  return verdict === 'none' || (verdict === 'unknown' && hasOnlyRevision);
}
