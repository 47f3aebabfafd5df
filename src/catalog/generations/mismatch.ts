/** Explains why the backups of the running cluster do not count as those of the accepted one, and what to do. */
import { capitalize } from '../../util/words.ts';
import { clusterText } from '../../util/names.ts';
import { command } from '../../util/quote.ts';
import { acceptedBackups, newestAcceptedBackup } from '../choice.ts';
import type { Backup, Catalog } from '../types.ts';
import {
  type DataLoss,
  dataLossOf,
  describeDataLoss,
  type EmptiedCluster,
  emptiedClusterOf,
  howToResolveEmptied,
  isEmptyAfterData,
} from './emptied.ts';
import { factsOfKind } from './facts.ts';
import { confirmedIdsOf } from './states.ts';
import type { Generation } from './types.ts';

export interface Mismatch {
  readonly kind: 'clone' | 'emptied' | 'restored' | 'unaccepted';
  readonly message: string;
  readonly remedy: string;
  readonly emptied?: EmptiedCluster;
}

/** A command that accepts the cluster completes the sentence. */
export const CLONE_REMEDY =
  'give the clone a name of its own, with --cluster or under `clusters` in the configuration file. Only if it replaces the other cluster, stop that one, and run';

const COPY_REMEDY =
  'give the copy a name of its own, with --cluster or under `clusters` in the configuration file. Only if this cluster is the real one, stop the backups of the other, and run';

/** A command that accepts the cluster completes the remedy. */
export function describeClone(catalog: Catalog, { clusterId }: Generation): Pick<Mismatch, 'message' | 'remedy'> {
  const name = clusterText(catalog.cluster);
  const accepted = newestAcceptedBackup(catalog);
  // A copied VM that runs first continues the generation of its original, which is then recorded as the clone.
  const mayBeOriginal = accepted?.manifest.clusterId === clusterId;
  if (!mayBeOriginal)
    return {
      message: `this cluster is a clone: the cluster that was backed up as ${name} before it has continued to take backups`,
      remedy: CLONE_REMEDY,
    };
  return {
    message: `two clusters with one ID are backed up as ${name}, so one of them is a clone (${describeHosts(catalog, clusterId)}). The backups of the other one count as latest`,
    remedy: COPY_REMEDY,
  };
}

/** Returns the check that precedes a recovery of this backup, if a copied VM may have taken it. */
export function howToRuleOutCopy(backup: Backup | undefined, clusterId: string): string | undefined {
  if (backup?.manifest.clusterId !== clusterId) return undefined;
  const diff = command('etcd-warden', 'diff', backup.id, 'live');
  return `make sure that backup ${backup.id}, which ${hostTextOf(backup)} took, is not from a copy of this cluster: \`${diff}\``;
}

export function mismatchOf(catalog: Catalog, generation: Generation): Mismatch | undefined {
  if (generation.state === 'clone') {
    const { message, remedy } = describeClone(catalog, generation);
    return { kind: 'clone', message, remedy: `To back up both, ${remedy} \`etcd-warden accept-cluster\`` };
  }

  const newest = catalog.backups.findLast((backup) => backup.generationId === generation.id);
  const loss = dataLossOf(catalog, newest);
  if (loss !== undefined) return emptiedMismatchOf(loss);
  if (generation.state !== 'unaccepted') return undefined;

  const accepted = backupToGoBackTo(catalog);
  const check = howToRuleOutCopy(accepted, generation.clusterId);
  const first = check === undefined ? '' : `First ${check}. `;
  const wayBack = accepted === undefined ? '' : `To go back to the earlier data, ${howToRecover(accepted.id)}. `;
  return {
    kind: 'unaccepted',
    message: 'the endpoints belong to a different cluster than the earlier backups, or its history was rolled back',
    remedy: `${first}${wayBack}Give a copy of the cluster a name of its own, with --cluster. If the change is intended, run \`etcd-warden accept-cluster\``,
  };
}

/** Returns the backups of clusters that nobody has accepted. An emptied one stays among them after the restore that follows it. */
export function unacceptedBackupsOf(catalog: Pick<Catalog, 'backups' | 'generations'>): Backup[] {
  const accepted = new Set(acceptedBackups(catalog));
  return catalog.backups.filter((backup) => !accepted.has(backup) || backup.emptiedAfter !== undefined);
}

/**
 * Whether a generation that started unaccepted has been accepted since. One that has ended needs an acceptance of its own:
 * it also looks confirmed once retention has removed all backups before it.
 */
export function wasAcceptedLater(catalog: Pick<Catalog, 'backups' | 'generations' | 'facts'>, generationId: string): boolean {
  const { backups, generations, facts } = catalog;
  if (factsOfKind(facts, 'acceptance').some((fact) => fact.generationId === generationId)) return true;
  const isActive = generations.some(({ id, state }) => id === generationId && state === 'active');
  return isActive && confirmedIdsOf(backups, facts).has(generationId);
}

export function emptiedMismatchOf(loss: DataLoss): Mismatch {
  const emptied = emptiedClusterOf(loss);
  const headline = emptied.mayBeExpiredLeases ? 'the cluster has lost most of its keys' : 'THE DATA OF THE CLUSTER IS GONE';
  const remedy = capitalize(howToResolveEmptied(emptied, howToRecover(emptied.lastGoodId)));
  return { kind: 'emptied', message: `${headline}: ${describeDataLoss(loss)}`, remedy, emptied };
}

export function backupToGoBackTo(catalog: Catalog): Backup | undefined {
  const accepted = newestAcceptedBackup(catalog);
  return accepted === undefined || isEmptyAfterData(catalog, accepted) ? undefined : accepted;
}

export function howToRecover(backupId: string): string {
  const recover = command('etcd-warden', 'recover', backupId);
  const restore = command('restore', backupId, '--data-dir', 'DATA_DIR', '--replace');
  // Only the first command gets the flags of this run: a workstation lacks the configuration file of a pod.
  return `run \`${recover}\` on an etcd host, or for pods \`${recover} --statefulset NAMESPACE/NAME\`. Under Docker, use \`${restore}\` instead (docs/tutorials/compose.md)`;
}

// Two histories with one cluster ID come from a rollback or from a copied VM, and the stores cannot show which history is
// the real one. An operator can, from the hosts that took the backups.

/** The newest backup of each of this many hosts is named. Pods have a new name for each run. */
const MAX_HOSTS = 3;

/** Returns, for example, `host db1 took ID1; host db2 took ID2`: the newest backup of each host in each generation. */
export function describeHosts({ backups }: Pick<Catalog, 'backups'>, clusterId: string): string {
  const withThisId = backups.filter(({ manifest }) => manifest.clusterId === clusterId);
  const newestFirst = Map.groupBy(withThisId.toReversed(), (backup) => `${backup.generationId} ${hostTextOf(backup)}`);
  const named = Array.from(newestFirst.values(), (group) => group[0]!).slice(0, MAX_HOSTS);
  return named
    .toReversed()
    .map((backup) => `${hostTextOf(backup)} took ${backup.id}`)
    .join('; ');
}

function hostTextOf({ host }: Backup): string {
  return host === undefined ? 'an unrecorded host' : `host ${host}`;
}
