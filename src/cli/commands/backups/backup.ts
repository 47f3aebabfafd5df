import type { BackupAndPruning, BackupResult } from '../../../backup/backup.ts';
import { acceptingNoQuorum, exitCodeOfBackup, isSuccess, runShortcomingsOf } from '../../../backup/shortcomings.ts';
import type { BackupRequest } from '../../../backup/take/backup-run.ts';
import { DEFAULT_FILE } from '../../../config/load/default-file.ts';
import type { LoadedConfig } from '../../../config/load/load.ts';
import type { ClusterConfig } from '../../../config/types.ts';
import type { LossAccount } from '../../../restore/loss/account/types.ts';
import { clusterText, memberText } from '../../../util/names.ts';
import { count, plural } from '../../../util/words.ts';
import { formatBytes, formatDurationShort } from '../../../util/units.ts';
import { asError, errorDetails, explained } from '../../../errors.ts';
import { isShortfall, shortfallsOf } from '../../../format/backup-warnings.ts';
import { describeNeeds } from '../../../kubernetes/encryption/needed-keys.ts';
import { HeartbeatRound } from '../../../notify/heartbeat-round.ts';
import { clusterOf } from '../../../store/stores.ts';
import {
  ACCEPT_CLUSTER,
  RECEIVER_FLAGS,
  RETENTION_FLAGS,
  YES,
  TERMINATION_MESSAGE,
  NAMES_CLUSTER,
  COVERS_ALL_CLUSTERS,
} from '../../flags.ts';
import { backupWarningsText } from '../../output/backup-warnings.ts';
import { hintLine, indented, type Text, withWholeCommands } from '../../output/text.ts';
import { printNote } from '../../output/terminal.ts';
import { chosenCluster, requireStore } from '../../selection.ts';
import { defineCommand, type CommandResult, type Invocation } from '../../command.ts';
import { pruneText } from './prune.ts';

const FLAGS = [
  ['--label <text>', 'text to store with the backup'],
  ['--prune', 'after the backup, remove backups that no retention rule keeps; without any rule, all are kept'],
  YES,
  ACCEPT_CLUSTER,
  ['--accept-less-protection', 'from now on, accept backups without the encryption, signature or host files of earlier ones'],
  ['--accept-no-quorum', 'exit with 0 although the member has no quorum, as for a safety copy; no heartbeat is sent'],
  ['--metrics-file <path>', "write metrics to this file for node_exporter's textfile collector; the name must end in .prom"],
  TERMINATION_MESSAGE,
] as const;

type BackupInvocation = Invocation<typeof FLAGS>;

export const definition = defineCommand({
  description: `Takes an etcd snapshot and saves it to every store. All data is verified, and its hash is compared with the hash of a member (the proof). Computing the hash blocks writes on that member; --no-proof skips the comparison.\nIf another process is taking a backup, the command waits. It then takes its own backup, unless the other backup already has all data written before the command started.\nOld backups are kept unless you add --prune.\nIf \`notify\` has receivers, they are told about a failure, and about the next success.\n${COVERS_ALL_CLUSTERS}`,
  exitCodes: {
    0: 'the backup is on every store, and has all that was configured',
    3: 'some stores lack the backup; it falls short of the configuration, such as by a missing signature or host file; or --prune could not remove every expired backup',
    11: 'another process is still working on the members after ten minutes',
    13: "the backup was stored, but is suspect: it is damaged or differs from the members' data",
    14: 'refused: the endpoints belong to a different cluster than the earlier backups, or the backup would lack their encryption. Also if the backup was stored, but nobody has accepted that cluster',
    19: 'the backup has succeeded, but the file of --metrics-file could not be written',
  },
  examples: [
    [
      'etcd-warden backup --endpoints https://10.0.0.1:2379 --to /var/backups/etcd',
      'without a configuration file; ETCDCTL_* environment variables work too',
    ],
    ['etcd-warden backup --to s3://bucket/prefix --label before-upgrade', 'to S3, with the standard AWS credentials'],
    ['etcd-warden backup --cluster prod --prune', 'with a configuration file; then remove old backups'],
  ],
  mainFlags: ['to', 'endpoints', 'cacert', 'cert', 'key', 'recipients', 'label', 'prune', 'cluster'],
  options: FLAGS,
  shows: [
    'to',
    'ephemeral-store',
    'member',
    'max-rate',
    'heartbeat-url-file',
    ...RECEIVER_FLAGS,
    'proof',
    'proof-max-stall',
    'recipients',
    'signing-key-file',
    'backup-files',
    ...RETENTION_FLAGS,
    'time-zone',
  ],
  describes: NAMES_CLUSTER,
  hasSideEffects: true,
  leadsWithResult: () => true,
  createsStores: () => true,
  outputs: (_, { metricsFile, terminationMessage }) => ({ files: [metricsFile, terminationMessage] }),
  ignoresFlags: (_, { prune }) =>
    prune === true ? undefined : { flags: [...RETENTION_FLAGS, 'max-removals'], when: 'on old backups without --prune' },
  // An identity would encrypt the backup of each cluster without recipients, whose daemon would then refuse to take plain ones.
  allClusters: () => ({ load: 'heavy', output: 'each', needsBackups: true, changesStores: true, flagsOfOneCluster: ['--identity-file'] }),
  async run(invocation) {
    const { loaded, context, output } = invocation;
    const cluster = await selectCluster(invocation);
    const { metricsFile } = invocation.options;
    const writeMetrics = async (outcome: BackupAndPruning | Error): Promise<Error | undefined> => {
      if (metricsFile === undefined) return undefined;
      const { outcomeOfBackup, outcomeOfError, writeRunMetrics } = await import('../../backup-metrics.ts');
      const run =
        outcome instanceof Error ? outcomeOfError(outcome) : outcomeOfBackup(outcome, exitCodeOfBackup(outcome.result, outcome.prune));
      const error = await writeRunMetrics(metricsFile, cluster, run, context);
      if (error !== undefined) printNote(output, explained(error));
      return error;
    };
    const messageFile = invocation.options.terminationMessage;
    const reportFailure = async (failure: Error | readonly string[]): Promise<void> => {
      if (messageFile === undefined) return;
      const { writeTerminationMessage } = await import('../../report-files.ts');
      await writeTerminationMessage(messageFile, failure).catch((error: unknown) => printNote(output, asError(error).message));
    };
    const notify = async (outcome: BackupAndPruning | Error): Promise<void> => {
      if (loaded.config.notify.receivers.length === 0) return;
      const { notifyAboutBackup } = await import('../../backup-notifications.ts');
      await notifyAboutBackup(cluster, outcome, { prune: invocation.options.prune === true }, invocation);
    };
    const fail = async (error: unknown): Promise<never> => {
      const { aborted, reason } = context.signal;
      await reportFailure(asError(aborted ? reason : error));
      if (aborted) throw error;
      await writeMetrics(asError(error));
      await notify(asError(error));
      throw error;
    };
    const accepts = invocation.options.acceptCluster === true;
    const loss = accepts ? await (await import('../../accept-generation.ts')).showLossOfFlag(invocation, cluster).catch(fail) : undefined;
    const { backUp } = await import('../../../backup/backup.ts');
    const stored = await backUp(requestOf(cluster, invocation), context).catch(fail);
    const taken = invocation.options.acceptNoQuorum === true ? { ...stored, result: acceptingNoQuorum(stored.result) } : stored;
    const { result, prune } = taken;
    const metricsError = await writeMetrics(taken);
    const shortcomings = runShortcomingsOf(result, prune);
    if (metricsError !== undefined) shortcomings.push(explained(metricsError));
    if (shortcomings.length > 0) await reportFailure(shortcomings);
    // Cron jobs usually discard standard output. A terminal shows the shortfalls of the result.
    const shown = output.terminal && !invocation.json ? shortfallsOf(result) : [];
    for (const reason of shortfallsOf(stored.result)) if (!shown.includes(reason)) printNote(output, reason, 'warning');
    if (isSuccess(stored.result)) {
      const heartbeats = invocation.heartbeats ?? new HeartbeatRound([cluster]);
      const error = await heartbeats.reportSuccess(cluster, context.signal);
      if (error !== undefined) printNote(output, `the heartbeat failed: ${explained(error)}`);
    }
    await notify(taken);
    return backupCommandResult({ ...result, loss }, taken, metricsError, invocation);
  },
});

async function selectCluster({ loaded, options, output }: BackupInvocation): Promise<ClusterConfig> {
  try {
    const cluster = clusterOf(loaded.config, chosenCluster(loaded));
    requireStore(cluster);
    return cluster;
  } catch (error) {
    const { recordEarlyFailure } = await import('../../early-failure.ts');
    await recordEarlyFailure(asError(error), { ...options, cluster: loaded.selected.cluster }, output);
    throw error;
  }
}

function requestOf({ name }: ClusterConfig, { options }: BackupInvocation): BackupRequest {
  return {
    caller: 'backup',
    cluster: name,
    label: options.label,
    prune: options.prune,
    acceptCluster: options.acceptCluster === true,
    acceptLessProtection: options.acceptLessProtection,
    onNewGeneration: 'refuse',
    manual: true,
  };
}

function backupCommandResult(
  result: BackupResult & { readonly loss: LossAccount | undefined },
  { prune, earlierWarnings }: BackupAndPruning,
  metricsError: Error | undefined,
  { options, loaded }: BackupInvocation,
): CommandResult {
  const shortcomings = runShortcomingsOf(result, prune);
  const inherited = inheritedKeysOf(result, loaded);
  return {
    exitCode: exitCodeOfBackup(result, prune, metricsError),
    json: {
      ...result,
      inherited,
      shortfalls: result.warnings.filter(isShortfall),
      prune: prune instanceof Error ? { error: errorDetails(prune) } : prune,
      metricsError: metricsError && errorDetails(metricsError),
    },
    text: [
      backupText(result, inherited, earlierWarnings),
      prune instanceof Error ? `  PRUNE FAILED: ${prune.message}` : prune && ['', pruneText(prune)],
      options.prune === true && prune === undefined && '  not pruned, because the new backup is not on every store',
    ],
    summary: { state: shortcomings.length === 0 ? 'ok' : 'bad', line: shortcomings.join('; ') },
  };
}

/** The file from which a call with flags has each key. */
type InheritedKeys = Readonly<Partial<Record<'encryption' | 'signing', string>>>;

function inheritedKeysOf({ cluster, signed }: BackupResult, { config, entries }: LoadedConfig): InheritedKeys {
  const isKeyInherited = entries.some(({ option, secret }) => option.path.startsWith('signing.key') && secret !== undefined);
  return {
    ...(config.clusters[cluster]?.encryption.hostFile === 'inherited' && { encryption: DEFAULT_FILE }),
    ...(signed && isKeyInherited && { signing: DEFAULT_FILE }),
  };
}

const COPY_LATER = 'the daemon copies the backup to the other stores later; without a daemon, run `etcd-warden copy --missing`';

export function backupText(result: BackupResult, inherited: InheritedKeys = {}, earlierWarnings: BackupResult['warnings'] = []): Text {
  const { id, cluster, outcome, revision, member, role, plainBytes, storedBytes, durationMs, newGeneration, suspect, kubernetes, takenBy } =
    result;
  // Missing keys are reported as warnings.
  const keys = kubernetes?.keys?.filter(({ fault }) => fault === undefined) ?? [];
  const details = [
    `revision ${revision} from ${memberText(member)} (${role}), ${formatBytes(plainBytes)} stored as ${formatBytes(storedBytes)} in ${formatDurationShort(durationMs)}`,
    proofText(result),
    result.stores.map(({ store, outcome: stored, error }) => [
      `${store}: ${stored === 'stored' ? 'stored and confirmed' : `FAILED: ${error?.message}`}`,
      error?.hint !== undefined && indented(withWholeCommands(hintLine(error.hint)), 2),
    ]),
    `${keyText('encrypted', result.encrypted, inherited.encryption)}, ${keyText('signed', result.signed, inherited.signing)}`,
    result.files !== undefined &&
      `${count(result.files.count, 'file or directory', 'files and directories')} from this host stored with the backup`,
    keys.length > 0 && `API server keys: ${describeNeeds({ ...kubernetes, keys }).join('; ')}`,
    backupWarningsText(result.warnings, earlierWarnings),
    takenBy !== undefined && `taken by ${takenBy} while this command waited; it has all data written before the command started`,
    newGeneration !== undefined && `a new generation of backups starts, apart from the earlier ones: ${newGeneration.reason}`,
    result.unaccepted !== undefined && [
      withWholeCommands(`${result.unaccepted.message}. ${result.unaccepted.remedy}`),
      withWholeCommands('it is not accepted: `etcd-warden accept-cluster --dry-run` shows which writes it lacks'),
    ],
    suspect !== undefined && `SUSPECT, so it is kept, but not restored by default: ${suspect}`,
    outcome === 'partial' && withWholeCommands(COPY_LATER),
  ];
  return [`backup ${id} of ${clusterText(cluster)}: ${outcomeText(result)}`, indented(details, 2)];
}

function keyText(protection: string, isApplied: boolean, file: string | undefined): string {
  if (!isApplied) return `not ${protection}`;
  return file === undefined ? protection : `${protection} (key from ${file})`;
}

function outcomeText(result: BackupResult): string {
  if (result.outcome === 'partial') return 'PARTIAL, not on every store';
  if (result.unaccepted !== undefined) return 'stored, but the cluster is NOT ACCEPTED';
  return result.warnings.some(isShortfall) ? 'stored, but FALLS SHORT of the configuration' : result.outcome;
}

function proofText({ proof, unproved, keyCount, stall }: BackupResult): string {
  const keys = keyCount === undefined ? '' : `${count(keyCount, 'key')}, `;
  if (proof === undefined) return `${keys}NOT PROVED: ${unproved?.reason ?? 'no member was queried'}`;
  const took = stall?.longestMs === undefined ? '' : ` (${formatDurationShort(Math.max(1, stall.longestMs))})`;
  return `${keys}proved: the hash matches ${plural(proof.members.length, 'member')} ${proof.members.join(', ')}${took}`;
}
