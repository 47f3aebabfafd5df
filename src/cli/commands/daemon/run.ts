import { asError, usageError } from '../../../errors.ts';
import { RECOMMENDED_FLAGS } from '../../../retention/recommended.ts';
import { defineCommand, type CommandResult, type Invocation } from '../../command.ts';
import { RECEIVER_FLAGS, RETENTION_FLAGS, NAMES_CLUSTER } from '../../flags.ts';
import { ONCE_FLAGS } from '../../once/flags.ts';

/** What the daemon does to etcd by default, and how to limit it. */
const MAINTENANCE_FLAGS = [
  'maintenance',
  'maintenance-window',
  'maintenance-window-length',
  'compaction',
  'keep-history',
  'emergency-keep',
  'max-freeze',
  'allow-single-member',
  'quota',
  'metrics-url',
];

/** A single run warns about the daemon's other options itself, but not about these, which a shared file may set. */
const SHARED_WITH_DAEMON = [
  'http-listen',
  'drill-max-age',
  'drill-timeout',
  'drill-etcd',
  'drill-folder',
  'drill-shared-disk',
  'drill-sample',
];

export const definition = defineCommand({
  description:
    'Runs the daemon until SIGTERM. The daemon takes scheduled backups, prunes old backups, completes missing copies, verifies backups, runs restore drills, and maintains etcd (compaction, defragmentation, NOSPACE recovery). It serves health checks, Prometheus metrics and the API.\nWith --changes-keep, it records the change log for point-in-time recovery. If `notify` has receivers, it sends notifications about problems.\nFor high availability, run several daemons. They use leader election in etcd: one daemon is active, and the others stand by.\nSIGHUP reloads the configuration.\nWith --once, it takes a backup, does the copies, retention, verification and maintenance that are due, sends notifications and the heartbeat, and exits. It needs no local state. A part that fails does not stop the others. A failed backup has the exit code of `backup`; with 16 to 19, the backup has not failed.',
  exitCodes: {
    3: 'some stores lack the new backup',
    13: 'the new backup is suspect',
    14: 'the endpoints belong to a different cluster than the earlier backups',
    16: 'maintenance failed, or a safety rule blocks work that is due',
    17: 'a stored backup is damaged, or could not be verified',
    18: 'a store still lacks copies of earlier backups, or could not be listed',
    19: 'expired backups could not be removed, or the metrics file could not be written',
  },
  examples: [
    ['etcd-warden run --config /etc/etcd-warden/config.yaml', 'as in the systemd unit'],
    [`etcd-warden run --once --to /srv/backups ${RECOMMENDED_FLAGS}`, 'from a timer or a CronJob'],
  ],
  mainFlags: ['config', 'once', 'to', 'endpoints', 'schedule', 'changes-keep', 'no-maintenance', 'http-listen'],
  options: ONCE_FLAGS,
  shows: [
    'to',
    ...RETENTION_FLAGS,
    'schedule',
    'changes-keep',
    'recipients',
    ...MAINTENANCE_FLAGS,
    ...RECEIVER_FLAGS,
    'http-listen',
    'log-level',
  ],
  describes: NAMES_CLUSTER,
  hasSideEffects: true,
  // Each job has its own rule, and a sidecar restores.
  mayRestore: () => true,
  changesEtcd: () => true,
  createsStores: () => true,
  outputs: (_, { metricsFile, terminationMessage }) => ({ files: [metricsFile, terminationMessage] }),
  findsLocalEtcd: () => true,
  ignoresFlags: (_, { once }) => (once === true ? { flags: SHARED_WITH_DAEMON, when: 'with --once' } : undefined),
  async run(invocation) {
    const { loaded, options, context, json } = invocation;
    if (options.once === true) return runOnce(invocation);
    if (options.metricsFile !== undefined || options.terminationMessage !== undefined)
      throw usageError('--metrics-file and --termination-message need --once', 'the daemon serves its metrics at /metrics');
    const { runDaemon } = await import('../../../daemon/daemon.ts');
    const { version } = await import('../../../version.ts');
    const { sparseRetentionNotesOf } = await import('../../../backup/sparse-retention.ts');
    const { loadProtectedConfig } = await import('../../../installed/inherit-protection.ts');
    const { logger, signal } = context;
    // Otherwise Node prints its warnings as plain text between the JSON lines of the log.
    process.removeAllListeners('warning').on('warning', (warning) => {
      // An installation from git relies on an experimental feature to run TypeScript, and users cannot change that.
      if (warning.name !== 'ExperimentalWarning') logger.warn({ error: warning }, 'Node.js emitted a warning');
    });
    // Node would terminate the process, which would stop the backups of all clusters. Awaited promises have their own handlers.
    process.on('unhandledRejection', (reason) => logger.error({ error: asError(reason) }, 'unexpected error; the daemon keeps running'));
    const explainRetention = (config: typeof loaded.config): void => {
      for (const note of sparseRetentionNotesOf(config, context.now())) logger.info({}, note);
    };
    let { fileDigest } = loaded;
    const reload = async (): Promise<typeof loaded.config> => {
      const input = { flags: options, env: process.env, local: loaded.local, followsSchedule: true, createsStores: true };
      const reloaded = await loadProtectedConfig({ name: 'run', args: [], flags: new Set() }, input);
      fileDigest = reloaded.fileDigest;
      for (const warning of reloaded.warnings) logger.warn({}, warning);
      explainRetention(reloaded.config);
      return reloaded.config;
    };
    explainRetention(loaded.config);
    await runDaemon({ config: loaded.config, reload, lastFileDigest: () => fileDigest, logger, signal, version });
    return json ? { json: { outcome: 'stopped' } } : {};
  },
});

/** A run reports the failures of its parts itself. It throws only if it cannot start, or is stopped. */
async function runOnce(invocation: Invocation<typeof ONCE_FLAGS>): Promise<CommandResult> {
  const { options, loaded, context, output } = invocation;
  const { runOnceCommand } = await import('../../once/once.ts');
  try {
    return await runOnceCommand(invocation);
  } catch (error) {
    if (context.signal.aborted) throw error;
    const { recordEarlyFailure } = await import('../../early-failure.ts');
    await recordEarlyFailure(asError(error), { metricsFile: options.metricsFile, cluster: loaded.selected.cluster }, output);
    throw error;
  }
}
