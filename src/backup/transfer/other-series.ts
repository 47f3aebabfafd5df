/** Finds what `copy --missing --to` leaves behind because the same etcd has it under another cluster name. */
import { readOtherCatalog } from '../../catalog/load.ts';
import type { Backup, Catalog } from '../../catalog/types.ts';
import type { StoreConfig } from '../../config/types.ts';
import type { JobContext } from '../../context.ts';
import type { Store } from '../../store/types.ts';
import { canFlagsReach, seriesFlags } from '../../suggest/store-flags.ts';
import { completeCommand } from '../../suggest/complete.ts';
import { command } from '../../util/quote.ts';
import { count, shortList } from '../../util/words.ts';
import { findSeriesOfEtcd } from '../series/search.ts';
import { missingChecksOf } from './copy-facts.ts';
import { isPresent, missingOn } from './missing.ts';

const MAX_IDS_SHOWN = 5;

export interface OtherSeries {
  readonly cluster: string;
  readonly from: string;
  readonly to: string;
  /** The number of its backups that the destination lacks. */
  readonly backups: number;
  /** The IDs of the held backups that the destination lacks, or has without their hold. */
  readonly held: readonly string[];
  /** They copy the series, in this order. */
  readonly commands: readonly string[];
}

interface Stores {
  readonly sources: readonly Store[];
  readonly destinations: readonly Store[];
  readonly onWarning: (message: string) => void;
}

export async function findOtherSeries(
  own: Catalog,
  { sources, destinations, onWarning }: Stores,
  context: JobContext,
): Promise<OtherSeries[]> {
  const { config, flagsFor = () => [] } = context;
  // Several destinations are sources for each other.
  const searched = sources.filter((source) => destinations.some((to) => to !== source));
  const { found, slowStores } = await findSeriesOfEtcd(searched, own, context);
  for (const store of slowStores)
    onWarning(`store ${store} may have backups of this etcd under a cluster name that could not be read in time`);

  const left: OtherSeries[] = [];
  for (const { store: from, series } of found.filter(({ kinship }) => kinship === 'same'))
    for (const to of destinations.filter((each) => each !== from)) {
      const { cluster } = series;
      const both = await readOtherCatalog([from, to], cluster, undefined, context);
      const lacksHold = (backup: Backup): boolean => !isPresent(backup, to.name) || missingChecksOf(backup, [from], to).length > 0;
      const held = both.backups.filter((backup) => backup.held !== undefined && lacksHold(backup)).map(({ id }) => id);
      const backups = new Set([...held, ...missingOn(both, to.name).map(({ id }) => id)]).size;
      if (backups === 0) continue;
      const commands = copyCommandsOf(cluster, config.stores[from.name]!, config.stores[to.name]!);
      left.push({
        cluster,
        from: from.name,
        to: to.name,
        backups,
        held,
        commands: commands.map((line) => completeCommand(line, flagsFor)),
      });
    }
  return left;
}

/** The file refuses that name, and stores of one type share their flags. So two buckets with different settings need a directory between. */
function copyCommandsOf(cluster: string, from: StoreConfig, to: StoreConfig): string[] {
  const copy = (...flags: string[]): string => command('etcd-warden', 'copy', '--missing', ...flags);
  if (from.type !== to.type || canFlagsReach([from, to])) return [copy(...seriesFlags(cluster, from, to))];
  return [
    copy(...seriesFlags(cluster, from), '--to', './DIRECTORY'),
    copy('--from', './DIRECTORY', ...seriesFlags(cluster, undefined, to)),
  ];
}

export function otherSeriesText({ cluster, from, to, backups, held, commands }: OtherSeries): string {
  const including = held.length === 0 ? '' : `, including the held ${shortList(held, MAX_IDS_SHOWN)}`;
  const lines = commands.map((line) => `\`${line}\``).join(', then ');
  return `store ${from} has the same etcd under the cluster name ${cluster} too. ${to} lacks ${count(backups, 'backup')} of that name${including}. To copy them, run ${lines}`;
}
