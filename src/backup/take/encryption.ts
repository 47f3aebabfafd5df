/** Passes a backup through the gate: it gets its recipients, or is stored plain where that is allowed, or is refused. */
import { openGate } from '../../catalog/encryption-gate.ts';
import type { Catalog } from '../../catalog/types.ts';
import { refused } from '../../errors.ts';
import type { ClusterView } from '../../etcd/types.ts';
import { findEncryptedUnderOtherName } from '../second-name.ts';
import type { BackupRun } from './backup-run.ts';
import { gatedStores } from './stores/gated-stores.ts';

/**
 * @returns the run with its recipients, and with stores that refuse plain data if they must
 * @throws WardenError `refused` if there is no key, and no store may get plain data
 */
export async function passGate(run: BackupRun, catalog: Catalog, view: ClusterView): Promise<BackupRun> {
  const { cluster, request, destinations, context } = run;
  const acceptsPlainData = request.acceptLessProtection === true;
  const gate = await openGate({ settings: cluster, catalog, stores: run.stores, acceptsPlainData }, context);
  const { recipients, refusal } = gate;
  if (recipients.length > 0) return { ...run, cluster: { ...cluster, encryption: { ...cluster.encryption, recipients } } };
  if (refusal !== undefined) throw refusal;
  if (catalog.backups.length === 0 && !acceptsPlainData) await refuseBesideEncrypted(run, view);
  const stores = gatedStores(run.stores, gate);
  destinations.replaceStores(stores);
  return { ...run, stores };
}

/** A host that lacks the configuration file, or cannot read it, does not know the name of the cluster either. */
async function refuseBesideEncrypted({ cluster, destinations, context }: BackupRun, view: ClusterView): Promise<void> {
  const encrypted = await findEncryptedUnderOtherName(destinations.responsive, cluster, view, context);
  if (encrypted === undefined) return;
  throw refused(
    `there is no key to encrypt for, but the backup ${encrypted.id} of this etcd is encrypted, under the cluster name ${encrypted.cluster}`,
    `add --cluster ${encrypted.cluster} and --recipients. For a backup without encryption, add --accept-less-protection`,
  );
}
