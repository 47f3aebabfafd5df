/** Takes the first backup of the new cluster. A failure is only a warning, and a later run takes the backup. */
import { backUp } from '../../backup/backup.ts';
import { openGate } from '../../catalog/encryption-gate.ts';
import type { ClusterConfig } from '../../config/types.ts';
import { asError, explained } from '../../errors.ts';
import { shortfallsOf } from '../../format/backup-warnings.ts';
import type { StepNote } from '../../member/procedure.ts';
import { hasConfiguredStore, type RecoverContext, withCluster } from '../context.ts';
import { type BuiltCluster, lacksPredecessor } from './records.ts';

interface FirstBackup {
  readonly isComplete: boolean;
  readonly notes: StepNote[];
}

const REQUEST = { caller: 'other-command', label: 'after recover', onNewGeneration: 'refuse', manual: true, endsRecovery: true } as const;

export async function backUpSuccessor(journal: BuiltCluster, endpoints: readonly string[], context: RecoverContext): Promise<StepNote[]> {
  const { isComplete, notes } = await tryBackup(journal, endpoints, context);
  if (!isComplete) journal.owesStores = true;
  return notes;
}

async function tryBackup(journal: BuiltCluster, endpoints: readonly string[], context: RecoverContext): Promise<FirstBackup> {
  const { stores } = context.inputs;
  // The result of the recovery says once that no store was given.
  if (!hasConfiguredStore(context)) return { isComplete: false, notes: [] };
  if (stores.length === 0) return noBackup('no store could be read. Once one can, run `etcd-warden backup`, or start the daemon');

  const cluster = await readSettings(endpoints, context);
  const request = { ...REQUEST, cluster: cluster.name, stores, acceptCluster: lacksPredecessor(journal) };
  const taken = await backUp(request, withCluster(context, cluster)).catch(asError);
  context.signal.throwIfAborted();
  if (taken instanceof Error) return noBackup(explained(taken));

  const { id, outcome, suspect } = taken.result;
  if (suspect !== undefined) return noBackup(`${id} is suspect: ${suspect}`);
  const isComplete = outcome === 'complete';
  const stored = isComplete ? `took backup ${id}` : { warning: `backup ${id} is not on every store` };
  const shortfalls = shortfallsOf(taken.result).map((reason) => ({ warning: `backup ${id} falls short: ${reason}` }));
  return { isComplete, notes: [stored, ...shortfalls] };
}

function noBackup(why: string): FirstBackup {
  return { isComplete: false, notes: [{ warning: `the new cluster has no backup yet: ${why}` }] };
}

/** Returns the settings of the backup. Without a configuration file, an encrypted one gets the host files of the earlier backups. */
async function readSettings(endpoints: readonly string[], context: RecoverContext): Promise<ClusterConfig> {
  const { cluster } = context;
  const { stores, catalog } = context.inputs;
  // The backup passes the gate itself. Here its recipients decide only whether host files can be stored.
  const gate = catalog && (await openGate({ settings: cluster, catalog, stores }, context).catch(() => undefined));
  const { recipients } = gate ?? cluster.encryption;
  const settings = { ...cluster, endpoints, encryption: { ...cluster.encryption, recipients } };

  const mayInheritFiles = context.config.file === undefined && recipients.length > 0;
  const earlier = catalog?.backups.findLast(({ manifest }) => manifest.files !== undefined)?.manifest.files;
  // Files that had stores of their own stay out of these stores.
  if (!mayInheritFiles || earlier === undefined || earlier.stores !== undefined) return settings;
  const files = [...new Set([...earlier.paths, ...cluster.backup.files])];
  return { ...settings, backup: { ...cluster.backup, files, filesStores: cluster.backup.stores } };
}
