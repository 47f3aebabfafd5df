import { usageError } from '../../../errors.ts';
import type { StoreTestResult } from '../../../store/connection-test.ts';
import { hintLine, labelled, type Text, verbatim } from '../../output/text.ts';
import { defineCommand, type CommandResult, type Invocation } from '../../command.ts';
import { clusterText } from '../../../util/names.ts';
import { PROBE_SCOPES, PROBE_VARIABLE } from '../../../installed/probe-protocol.ts';
import type { ServiceProbe } from '../../../installed/prove-service.ts';
import { probeText } from '../../output/service-probe.ts';

const FLAGS = [
  [
    '--connect',
    'with `check`: make each kind of request that a backup makes to each store, with small objects, and test for a limit on the size of requests',
  ],
] as const;

type ConfigInvocation = Invocation<typeof FLAGS>;

export const definition = defineCommand({
  description:
    'Validates, prints or documents the configuration. ACTION is check, print or docs.\ncheck: validates the configuration and lists all errors.\nprint: prints every effective value and its source. Secrets are masked.\ndocs: prints the reference of all options, flags and environment variables.\nEvery command accepts the flags below, and warns about those that it does not act on. With a configuration file, set the options of clusters and stores in that file; `config docs` has their names.',
  exitCodes: {
    1: 'with --connect: a store failed the test, or the installed service could not start or could not write',
    2: 'the configuration has errors',
  },
  examples: [
    ['etcd-warden config check --config ./config.yaml', 'before a restart'],
    ['etcd-warden config check --connect', 'also test each store; as root, from the installed service too'],
    ['etcd-warden config print', 'find out where a value comes from'],
  ],
  mainFlags: ['connect', 'config', 'cluster'],
  shows: 'all',
  choices: ['check', 'print', 'docs'],
  options: FLAGS,
  createsStores: (_, { connect }) => connect === true,
  // What a call with flags inherits depends on its etcd.
  findsLocalEtcd: ([action]) => action === 'print',
  ignoresConfig: ([action]) => action === 'docs',
  async run(invocation) {
    const { arguments: args, loaded, options } = invocation;
    const scope = PROBE_SCOPES.find((each) => each === process.env[PROBE_VARIABLE]);
    if (scope !== undefined) {
      const { checkSelf } = await import('../../../installed/self-check.ts');
      return { json: { probe: await checkSelf(scope, loaded.selected.cluster, invocation.context) } };
    }
    if (args[0] === 'check') return check(invocation);
    if (args[0] === 'docs') {
      const markdown = (await import('../../../config/options/docs.ts')).docsMarkdown();
      return { json: { markdown }, text: verbatim(markdown.trimEnd()) };
    }
    if (options.connect === true) throw usageError('--connect works only with `config check`');
    // An invalid configuration has already failed the command at this point.
    const { printConfig, printedConfig } = await import('../../../config/print.ts');
    return { json: printedConfig(loaded), text: verbatim(printConfig(loaded).trimEnd()) };
  },
});

async function check({ loaded, context, options }: ConfigInvocation): Promise<CommandResult> {
  const { refuseAmbiguousPeriods } = await import('../../../config/load/build-retention.ts');
  const { requireMatchingIdentities } = await import('../../../backup/identity-check.ts');
  refuseAmbiguousPeriods(loaded.entries);
  await requireMatchingIdentities(loaded.config);
  const { nextRuns, nextRunsText, nextWindow, nextWindowText } = await import('../../output/schedule.ts');
  const { sparseRetentionNotesOf } = await import('../../../backup/sparse-retention.ts');
  const { emergencyKeepNotesOf } = await import('../../../config/emergency-keep.ts');
  const notes = [...sparseRetentionNotesOf(loaded.config, context.now()), ...emergencyKeepNotesOf(loaded)];
  const { file, ...config } = loaded.config;
  const { findSharedHeartbeatWarnings } = await import('../../../config/heartbeats.ts');
  const ofHeartbeats = findSharedHeartbeatWarnings(Object.values(config.clusters));
  const [clusters, stores] = [Object.keys(config.clusters), Object.keys(config.stores)];
  const watched = config.watched === undefined ? [] : [clusters.length === 0 ? 'all in the stores' : 'all others in the stores'];
  const schedules = Object.values(config.clusters).flatMap((cluster) => {
    const runs = nextRuns(cluster.backup.schedule, context.now());
    return runs === undefined ? [] : [{ cluster: cluster.name, ...runs }];
  });
  const windows = Object.values(config.clusters).flatMap((cluster) =>
    (['maintenance', 'proof'] as const).flatMap((kind) => {
      const window = nextWindow(cluster[kind].window, context.now().getTime());
      return window === undefined ? [] : [{ cluster: cluster.name, kind, ...window }];
    }),
  );
  const isNarrowed = loaded.selected.from.length > 0 && file !== undefined;
  let tried: readonly StoreTestResult[] | undefined;
  if (options.connect === true) {
    const { withStores } = await import('../../../store/stores.ts');
    const { testStores } = await import('../../../store/connection-test.ts');
    const { testStoresForBackups } = await import('../../../backup/request-limit.ts');
    tried = await withStores(loaded.config, isNarrowed ? loaded.selected.from : stores, context.logger, (open) =>
      // Watching backups needs only read access.
      clusters.length === 0 ? testStores(open, context, ['list']) : testStoresForBackups(open, context),
    );
  }
  let probes: readonly ServiceProbe[] = [];
  // The service opens every store.
  if (!isNarrowed && tried?.every(({ done }) => done.includes('list')) === true) {
    const { listUnitsToProbe, probeUnits } = await import('../../../installed/prove-service.ts');
    probes = await probeUnits(await listUnitsToProbe(file, context.signal), 'all', context);
  }
  const broken = probes.filter(({ isBroken }) => isBroken);
  return {
    exitCode: tried?.some(({ error }) => error !== undefined) === true || broken.length > 0 ? 1 : 0,
    json: {
      file: file ?? null,
      clusters,
      stores,
      schedules,
      windows,
      tried,
      probes: probes.length === 0 ? undefined : probes,
      notes,
      warnings: [...loaded.warnings, ...ofHeartbeats, ...probes.flatMap(({ problems }) => problems)],
    },
    text: [
      `${file ?? 'without a configuration file'}: no errors; clusters: ${[...clusters, ...watched].join(', ')}; stores: ${stores.join(', ') || 'none'}`,
      schedules.map((runs) => `${clusterText(runs.cluster)}: ${nextRunsText(runs)}`),
      windows.map((window) => `${clusterText(window.cluster)}: ${nextWindowText(window.kind, window)}`),
      notes,
      labelled('warning', ofHeartbeats),
      file !== undefined && 'a running daemon applies changes to this file only after a reload',
      tried?.map(storeTestText),
      probes.map(probeText),
      broken.map(({ unit }) => `${unit}: FAILED: it could not start, or could not write`),
      tried && probes.length === 0 && 'etcd was not contacted; use `etcd-warden status` to check it',
    ],
  };
}

function storeTestText({ store, location, done, error, remarks }: StoreTestResult): Text {
  return [
    error === undefined
      ? `${store} (${location}): OK; ${done.includes('write') ? 'a small object was written, read, listed and deleted' : 'listing succeeded'}`
      : `${store} (${location}): FAILED${done.length === 0 ? '' : ` after ${done.join(', ')}`}: ${error.message}`,
    error?.hint !== undefined && hintLine(error.hint),
    remarks.map(({ message }) => `warning: ${message}`),
  ];
}
