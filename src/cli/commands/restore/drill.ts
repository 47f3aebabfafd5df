import { usageError } from '../../../errors.ts';
import type { DrillResult } from '../../../drill/drill.ts';
import { ACCEPT_UNSIGNED, COVERS_ALL_CLUSTERS } from '../../flags.ts';
import { type Column, table } from '../../output/table.ts';
import { checkOtherNames, exemptedBackup, withBackups } from '../../selection.ts';
import { defineCommand } from '../../command.ts';

export const definition = defineCommand({
  description: `Tests a restore: restores the newest backup of each store into a temporary etcd, and compares its responses with the backup (members, revision, hash, key count and a sample of values). With a change log, it then does the same with a random point in time. Everything is removed afterwards, and the result is recorded in the stores. docs/guides/report.md explains requirements and safety.\nWithout a suitable etcd binary, only the restored files are checked. A drill refuses to use a disk that another etcd uses.\n${COVERS_ALL_CLUSTERS} A backup ID needs its cluster.`,
  exitCodes: {
    1: 'no drill was possible',
    3: 'some stores could not be tested',
    12: 'no drill was possible, because the key for encrypted backups is missing',
    13: 'the restored data is wrong, or etcd does not run on it',
  },
  examples: [
    ['etcd-warden drill --cluster prod', 'the newest backup of every store'],
    ['etcd-warden drill --from s3://bucket/prefix --etcd /usr/local/bin/etcd --drill-folder /mnt/scratch', 'without a configuration file'],
  ],
  mainFlags: ['store', 'etcd', 'from', 'identity-file', 'drill-folder', 'cluster'],
  options: [
    ['--store <name>', 'test only this store'],
    ['--etcd <path>', 'etcd binary to start (default: --drill-etcd, else etcd on the PATH)'],
    ACCEPT_UNSIGNED,
    ['--shared-disk', 'allow a disk that another etcd uses, even though the drill slows that etcd down'],
  ],
  shows: ['identity-file', 'signing-trusted', 'drill-folder', 'drill-sample', 'drill-timeout'],
  hasSideEffects: true,
  allClusters: ([id], { store }) => (id === undefined ? { load: 'heavy', output: 'each', needsBackups: true, store } : undefined),
  run: async (invocation) =>
    withBackups(invocation, async ({ stores, cluster, settings, isNameSettled }) => {
      const { arguments: args, options, context, loaded } = invocation;
      if (settings === undefined)
        throw usageError(`cluster ${cluster} is not in the configuration`, `use one of: ${Object.keys(loaded.config.clusters).join(', ')}`);
      const { drill } = settings;
      const etcd = options.etcd ?? drill.etcd;
      const sharedDisk = drill.sharedDisk || options.sharedDisk === true;
      const { store } = options;
      const subject = {
        cluster,
        settings: { ...settings, drill: { ...drill, etcd, sharedDisk } },
        stores: store === undefined ? undefined : [store],
        id: args[0],
        except: exemptedBackup(invocation),
      };
      const { drillStores } = await import('../../../drill/drill.ts');
      const lines = await drillStores(stores, subject, context);
      if ((args[0] ?? 'latest') === 'latest' && !isNameSettled) {
        const { readTrustedCatalog, SLOW_STORE_TIMEOUT_MS } = await import('../../../catalog/load.ts');
        const responded = stores.filter(({ name }) => lines.some((line) => line.store === name && line.outcome !== 'inconclusive'));
        const catalog = await readTrustedCatalog(responded, cluster, context, { timeoutMs: SLOW_STORE_TIMEOUT_MS });
        await checkOtherNames(invocation, { stores: responded, catalog, isNameSettled }, 'note');
      }
      return {
        exitCode: exitCodeOf(lines),
        json: { cluster, results: lines },
        text: [table(COLUMNS, lines), pointsInTimeText(lines), requiredKeysText(lines), advice(lines)],
      };
    }),
});

function exitCodeOf(lines: readonly DrillResult[]): number {
  if (lines.some(({ outcome }) => outcome === 'failed')) return 13;
  const inconclusive = lines.filter(({ outcome }) => outcome === 'inconclusive');
  if (inconclusive.length === 0) return 0;
  if (inconclusive.length < lines.length) return 3;
  return inconclusive.every(({ code }) => code === 'key-missing') ? 12 : 1;
}

function pointsInTimeText(lines: readonly DrillResult[]): readonly string[] {
  const restored = lines.flatMap(({ store, outcome, pointInTime }) =>
    outcome === 'ok' && pointInTime !== undefined
      ? `- ${store}: revision ${pointInTime.revision}, from ${pointInTime.base} and the change log`
      : [],
  );
  return restored.length === 0 ? [] : ['', 'Points in time that were restored as well:', ...restored];
}

/** Lists the required API server keys. A drill starts no API server, so it cannot detect a missing key. */
function requiredKeysText(lines: readonly DrillResult[]): readonly string[] {
  const needs = [...new Set(lines.flatMap((line) => line.needs ?? []))];
  return needs.length === 0 ? [] : ['', 'API server keys that the data needs:', ...needs.map((need) => `- ${need}`)];
}

function advice(lines: readonly DrillResult[]): readonly string[] {
  if (lines.some(({ outcome }) => outcome === 'failed'))
    return ['', 'Do not rely on the failed backup. Test an older one with `etcd-warden drill ID`, and take a new backup.'];
  if (lines.some(({ level, outcome }) => outcome === 'ok' && level === 'offline'))
    return ['', 'Only the restored files were checked. To start etcd on them, specify a binary with --etcd.'];
  return [];
}

const COLUMNS: readonly Column<DrillResult>[] = [
  { title: 'STORE', value: 'store' },
  { title: 'ID', value: 'id' },
  { title: 'RESULT', value: ({ outcome }) => (outcome === 'inconclusive' ? 'not done' : outcome) },
  { title: 'RECOVERY', type: 'duration', value: 'recoveryMs' },
  { title: 'ETCD', value: ({ outcome, level, etcd }) => etcd ?? (outcome === 'ok' ? level : undefined) },
  { title: 'KEYS', type: 'number', spare: 1, value: 'keyCount' },
  { title: 'COMPARED', type: 'number', spare: 2, value: 'sampled' },
  { title: 'REASON', wrap: true, value: 'reason' },
];
