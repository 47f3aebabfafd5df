/** Keeps `latest` from passing over a newer backup of the same etcd under another name. Every reader of `latest` asks here. */
import { newestFor } from '../../catalog/choice.ts';
import type { Backup, Catalog } from '../../catalog/types.ts';
import type { Config } from '../../config/types.ts';
import type { JobContext } from '../../context.ts';
import { refused } from '../../errors.ts';
import type { Store } from '../../store/types.ts';
import { seriesFlags } from '../../suggest/store-flags.ts';
import { command, optionalFlag } from '../../util/quote.ts';
import { formatDurationShort } from '../../util/units.ts';
import { findNewerBackups, type Relative, type Search, SEARCH_TIMEOUT_MS } from './search.ts';

/** The data that a command has chosen as the newest. */
export interface ChosenData {
  /** The backup that it starts from. Undefined for the data of a member. */
  readonly id: string | undefined;
  readonly clusterId: string | undefined;
  readonly revision: bigint;
  /** The end of a member's raft log, which may have entries beyond `revision`. */
  readonly raftIndex?: string | undefined;
}

/** Formats the current command with another source, or with further flags. */
type Rerun = (...source: string[]) => string;

/**
 * @returns notes
 * @throws WardenError `refused` if another name has newer data of this etcd
 */
export type LatestGuard = (chosen: ChosenData) => Promise<string[]>;

export function dataOfBackup({ id, manifest }: Backup, revision = BigInt(manifest.revision)): ChosenData {
  return { id, clusterId: manifest.clusterId, revision };
}

/** Searches the stores at most once. */
export class OtherNames {
  readonly #stores: readonly Store[];
  readonly #catalog: Catalog;
  readonly #context: Pick<JobContext, 'config' | 'signal'>;
  readonly #latest: Backup | undefined;
  #search: Promise<Search<Relative>> | undefined;

  constructor(stores: readonly Store[], catalog: Catalog, context: Pick<JobContext, 'config' | 'signal'>) {
    this.#stores = stores;
    this.#catalog = catalog;
    this.#context = context;
    this.#latest = newestFor('read-latest', catalog.backups);
  }

  /** For a command that changes nothing. */
  async findNotes(chosen: ChosenData): Promise<string[]> {
    const { found, slowStores } = await this.#findNewer(chosen);
    const newest = found.find(({ kinship }) => kinship === 'same') ?? found[0];
    return [...(newest === undefined ? [] : [noteOf(newest, this.#context.config)]), ...slowStores.map(slowStoreNote)];
  }

  /** For a command that writes the data to a cluster, or protects it. There is no fallback, because the other name may be deliberate. */
  guard(rerun: Rerun): LatestGuard {
    return async (chosen) => {
      const newer = (await this.#findNewer(chosen)).found.find(({ kinship }) => kinship === 'same');
      if (newer === undefined) return this.findNotes(chosen);
      const { cluster, backups } = this.#catalog;
      const base = backups.find(({ id }) => id === chosen.id);
      const revision = String(chosen.revision);
      const ownSource = base && [base.id, ...optionalFlag('--revision', revision === base.manifest.revision ? undefined : revision)];
      const forNewer = rerun(newer.backup.id, ...flagsOf(newer, this.#context.config));
      const forOwn = rerun(...(ownSource ?? []), '--cluster', cluster);
      throw refused(
        `the same etcd has a newer backup under the cluster name ${newer.series.cluster}: ${describe(newer.backup)}. ${cluster} has only revision ${revision}, in ${chosen.id ?? "the member's data"}`,
        `for the newer backup, run \`${forNewer}\`. For the older data, run \`${forOwn}\``,
      );
    };
  }

  async #findNewer(chosen: ChosenData): Promise<Search<Relative>> {
    const latest = this.#latest;
    if (latest === undefined) return { found: [], slowStores: [] };
    this.#search ??= findNewerBackups(this.#stores, this.#catalog, latest, this.#context);
    const { found, slowStores } = await this.#search;
    return { found: found.filter(({ backup }) => isBeyond(backup, chosen, latest)), slowStores };
  }
}

/** The change log and a member's data can reach beyond the latest backup. */
function isBeyond({ manifest }: Backup, chosen: ChosenData, latest: Backup): boolean {
  if (manifest.clusterId !== chosen.clusterId) return chosen.clusterId === latest.manifest.clusterId;
  const backupIndex = manifest.history?.raftIndex;
  const isInRaftLog = chosen.raftIndex !== undefined && backupIndex !== undefined && BigInt(backupIndex) <= BigInt(chosen.raftIndex);
  return BigInt(manifest.revision) > chosen.revision && !isInRaftLog;
}

function flagsOf({ series, store }: Relative, { stores }: Config): string[] {
  return seriesFlags(series.cluster, stores[store.name]);
}

function describe({ id, manifest }: Backup): string {
  return `${id} (revision ${manifest.revision})`;
}

function noteOf(newer: Relative, config: Config): string {
  const { backup, series, kinship } = newer;
  const etcd = kinship === 'same' ? 'the same etcd' : `this etcd, or a clone of it at ${backup.manifest.member?.endpoint},`;
  const show = command('etcd-warden', 'show', backup.id, ...flagsOf(newer, config));
  return `${etcd} has a newer backup under the cluster name ${series.cluster}: ${describe(backup)}. To use it, give its ID with the flags of \`${show}\``;
}

function slowStoreNote(store: string): string {
  return `store ${store} may have a newer backup under another cluster name: not all names could be read within ${formatDurationShort(SEARCH_TIMEOUT_MS)}`;
}
