import { NAME_EXPECTED } from '../../../config/formats/store-address.ts';
import { belowPrefix, splitClusterName } from '../../../config/store-prefix.ts';
import { usageError, WardenError } from '../../../errors.ts';
import { IMPORTED_GENERATION } from '../../../format/ids.ts';
import { NAME } from '../../../format/object-keys.ts';
import { withStores } from '../../../store/stores.ts';
import { FACT_EXIT_CODES, factResult } from '../../facts.ts';
import { otherClustersHint, requiredStores } from '../../selection.ts';
import { defineCommand } from '../../command.ts';
import { signedFactContext } from '../../../catalog/signing.ts';
import { clusterText } from '../../../util/names.ts';
import { printNote } from '../../output/terminal.ts';

export const definition = defineCommand({
  description:
    'Marks a cluster as decommissioned, so that daemons with `watch` no longer expect new backups of it. The dismissal is recorded in the stores, or on this host if the stores are read-only.\nExisting backups are kept. If the cluster writes to the stores again, the daemons resume watching it.',
  exitCodes: FACT_EXIT_CODES,
  examples: [
    ['etcd-warden dismiss payments --reason "moved to another region"', 'takes effect within 15 minutes, or when the daemons reload'],
  ],
  mainFlags: ['reason', 'from'],
  options: [['--reason <text>', 'why the cluster was decommissioned']],
  hasSideEffects: true,
  async run(invocation) {
    const { selected, wholeConfig = invocation.loaded.config } = invocation.loaded;
    const fullName = invocation.arguments[0]!;
    const { prefix, cluster } = splitClusterName(fullName) ?? { prefix: undefined, cluster: fullName };
    const config = prefix === undefined ? wholeConfig : belowPrefix(wholeConfig, prefix);
    const context = { ...invocation.context, config };
    if (!NAME.test(cluster)) throw usageError(`<cluster> must be ${NAME_EXPECTED}, not ${JSON.stringify(cluster)}`);
    if (config.file !== undefined && Object.hasOwn(config.clusters, cluster))
      throw usageError(
        `${clusterText(cluster)} is in the configuration, so its backups are expected`,
        `remove it from ${config.file} first`,
      );
    const names = requiredStores(selected.from.length > 0 ? selected.from : Object.keys(config.stores));
    return withStores(config, names, context.logger, async (stores) => {
      const { loadCatalog, unlistedText } = await import('../../../catalog/load.ts');
      const { listClusters } = await import('../../../catalog/clusters.ts');
      const { writeGenerationFact } = await import('../../../catalog/facts.ts');
      const { dismissalOf } = await import('../../../catalog/dismissal.ts');
      const catalog = await loadCatalog(stores, cluster, context);
      for (const each of catalog.unreachable) printNote(invocation.output, unlistedText(each));
      const newest = catalog.backups.at(-1);
      const { reason } = invocation.options;
      const json = { cluster: fullName, dismissed: true, newest: newest?.id ?? null };
      if (dismissalOf(catalog) !== undefined) return { json: { ...json, stores: [] }, text: `${fullName} is already dismissed` };
      if (newest === undefined && !(await wasWatched(config.stateDir, fullName))) {
        const locations = stores.map(({ location }) => location).join(', ');
        const hint = otherClustersHint(cluster, (await listClusters(stores, context)).clusters);
        throw new WardenError('nothing-found', `there is no backup of ${clusterText(cluster)} in ${locations}`, { hint });
      }
      // Writing to any other store would make it appear to contain a cluster without backups.
      const clusterStores = stores.filter(
        ({ name }) => newest === undefined || catalog.backups.some(({ copies }) => copies.some(({ store }) => store === name)),
      );
      const generationId = newest?.generationId ?? IMPORTED_GENERATION;
      const fact = { kind: 'dismissal', generationId, clusterId: newest?.manifest.clusterId ?? '0', backup: newest?.id, reason } as const;
      const outcomes = await writeGenerationFact(clusterStores, cluster, fact, signedFactContext(invocation.context, cluster));
      const readOnlyStores = outcomes.flatMap(({ store, onlyHere }) => (onlyHere === true ? [store] : []));
      const text = `${fullName} is dismissed until it writes to the stores again`;
      const caveat = `the dismissal is recorded only on this host, because access to ${readOnlyStores.join(', ')} is read-only`;
      return factResult(json, readOnlyStores.length === 0 ? text : `${text}; ${caveat}`, outcomes);
    });
  },
});

/** A watched cluster may have no backups left. */
async function wasWatched(stateDir: string, cluster: string): Promise<boolean> {
  const { knownClustersFile } = await import('../../../daemon/cluster/state-files.ts');
  return (await knownClustersFile(stateDir).read()).state.includes(cluster);
}
