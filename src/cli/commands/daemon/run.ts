import { asError } from '../../../errors.ts';
import { defineCommand } from '../../command.ts';
import { RETENTION_FLAGS, NAMES_CLUSTER } from '../../flags.ts';

export const definition = defineCommand({
  description:
    'Runs the daemon until SIGTERM. The daemon takes scheduled backups, prunes old backups, completes missing copies, verifies backups, runs restore drills, and maintains etcd (compaction, defragmentation, NOSPACE recovery). It serves health checks, Prometheus metrics and the API.\nWith --changes-keep, it records the change log for point-in-time recovery. If `notify` has receivers, it sends notifications about problems.\nFor high availability, run several daemons. They use leader election in etcd: one daemon is active, and the others stand by.\nSIGHUP reloads the configuration.',
  examples: [['etcd-warden run --config /etc/etcd-warden/config.yaml', 'as in the systemd unit']],
  shows: ['to', ...RETENTION_FLAGS, 'schedule', 'changes-keep', 'recipients', 'http-listen', 'log-level'],
  describes: NAMES_CLUSTER,
  changes: true,
  connects: () => true,
  async run({ loaded, options, context, json }) {
    const [{ loadConfig }, { runDaemon }, { version }] = await Promise.all([
      import('../../../config/load/load.ts'),
      import('../../../daemon/daemon.ts'),
      import('../../../version.ts'),
    ]);
    const { logger, signal } = context;
    // Otherwise Node prints its warnings as plain text between the JSON lines of the log.
    process.removeAllListeners('warning').on('warning', (warning) => {
      // An installation from git relies on an experimental feature to run TypeScript, and users cannot change that.
      if (warning.name !== 'ExperimentalWarning') logger.warn({ error: warning }, 'Node.js emitted a warning');
    });
    // Node would terminate the process, which would stop the backups of all clusters. Awaited promises have their own handlers.
    process.on('unhandledRejection', (reason) => logger.error({ error: asError(reason) }, 'unexpected error; the daemon keeps running'));
    const reload = async (): Promise<typeof loaded.config> => {
      const { config, warnings } = loadConfig({ flags: options, env: process.env, local: loaded.local });
      for (const warning of warnings) logger.warn({}, warning);
      return config;
    };
    await runDaemon({ config: loaded.config, reload, logger, signal, version });
    return json ? { json: { outcome: 'stopped' } } : {};
  },
});
