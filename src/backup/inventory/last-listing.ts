/**
 * What the daemon last found in the stores, and what they have lost. It is a file in the state directory, so that it
 * survives a restart, and `status` and `doctor` report the same losses. It can only raise findings, never clear them.
 */
import { createHash } from 'node:crypto';
import type { StoredChange } from '../../changes/recorder/recording-report.ts';
import { statePath } from '../../config/state-directory.ts';
import { storeIdOf, storeLocationsOf } from '../../config/store-locations.ts';
import type { ClusterConfig, Config } from '../../config/types.ts';
import type { JobContext } from '../../context.ts';
import { asError } from '../../errors.ts';
import { decimal, id, integer, lineage, list, oneOf, onlyTrue, optional, record, text } from '../../format/json-readers.ts';
import { fromStoredNames, toStoredNames, type WithStoredNames } from '../../format/stored-texts.ts';
import { type StateFile, stateFile } from '../../disk/state-file.ts';
import type { StoreContents, StoreLoss } from './losses.ts';

export interface LastListing {
  readonly contents: readonly StoreContents[];
  readonly newestChange?: StoredChange | undefined;
  /** Oldest first. */
  readonly losses: readonly StoreLoss[];
}

interface StoredListing {
  readonly schema: number;
  /** A digest of the stores' locations. */
  readonly stores: string;
  /** The location of each store, which recognizes it after a rename. Older listings lack it. */
  readonly locations?: readonly StoreLocation[] | undefined;
  readonly contents: readonly WithStoredNames<StoreContents>[];
  readonly newestChange?: WithStoredNames<StoredChange> | undefined;
  readonly losses: readonly StoreLoss[];
}

interface StoreLocation {
  readonly store: string;
  readonly id: string;
}

const NO_LISTING: LastListing = { contents: [], losses: [] };
/** A repair takes seconds, but an operator must still find out what removes backups. */
const LOSS_REPORTED_MS = 6 * 3_600_000;
const SCHEMA = 1;
const MAX_ENTRIES = 1_000_000;

const readContents = record<WithStoredNames<StoreContents>>({
  store: text,
  lineage,
  backups: list(
    record<StoreContents['backups'][number]>({
      id,
      timeMs: integer,
      revision: optional(decimal),
      isHeld: optional(onlyTrue),
      hasShortfall: optional(onlyTrue),
      afterPartial: optional(id),
    }),
    MAX_ENTRIES,
  ),
  backupsExpireMs: optional(integer),
  changesExpireMs: optional(integer),
  changes: list(record<StoreContents['changes'][number]>({ first: decimal, last: decimal }), MAX_ENTRIES),
});
const readLoss = record<StoreLoss>({
  store: text,
  kind: oneOf('backups', 'changes'),
  foundMs: integer,
  message: text,
  irreplaceable: optional(id),
});
const readFields = record<StoredListing>({
  schema: integer,
  stores: text,
  locations: optional(list(record<StoreLocation>({ store: text, id: text }), MAX_ENTRIES)),
  contents: list(readContents, MAX_ENTRIES),
  newestChange: optional(record<WithStoredNames<StoredChange>>({ lineage, revision: decimal, storedMs: integer })),
  losses: list(readLoss, MAX_ENTRIES),
});

/** A file that is missing, damaged or about other stores counts as empty. */
export async function readLastListing(cluster: ClusterConfig, { config, now }: Pick<JobContext, 'config' | 'now'>): Promise<LastListing> {
  const { state: listing } = await listingFile(cluster, config).read();
  const isRecent = ({ foundMs }: StoreLoss): boolean => Math.abs(now().getTime() - foundMs) < LOSS_REPORTED_MS;
  return { ...listing, losses: listing.losses.filter(isRecent) };
}

/** Never rejects. */
export async function saveListing(
  listing: LastListing,
  cluster: ClusterConfig,
  { config, logger }: Pick<JobContext, 'config' | 'logger'>,
): Promise<void> {
  try {
    await listingFile(cluster, config).write(listing);
  } catch (error) {
    logger.warn({ error: asError(error) }, 'cannot save the listing of the stores, so the next one cannot report deleted backups');
  }
}

/** A backup that an operator deletes is not a loss. */
export async function forgetBackup(backupId: string, cluster: ClusterConfig, context: JobContext): Promise<void> {
  const listing = await readLastListing(cluster, context);
  if (listing.contents.length === 0) return;
  const contents = listing.contents.map((store) => ({ ...store, backups: store.backups.filter((backup) => backup.id !== backupId) }));
  await saveListing({ ...listing, contents }, cluster, context);
}

function listingFile(cluster: ClusterConfig, config: Config): StateFile<LastListing> {
  return stateFile(statePath(config.stateDir, 'listings', `${cluster.name}.json`), {
    empty: NO_LISTING,
    synced: false,
    encode: (listing) => encodeListing(listing, cluster, config),
    decode: (value) => decodeListing(value, cluster, config),
  });
}

function encodeListing({ contents, newestChange, losses }: LastListing, cluster: ClusterConfig, config: Config): StoredListing {
  return {
    schema: SCHEMA,
    stores: digestOfStores(cluster, config),
    locations: locationsOf(cluster, config),
    contents: contents.map(toStoredNames),
    newestChange: newestChange && toStoredNames(newestChange),
    losses,
  };
}

/** Gives the stores their present names. */
function decodeListing(value: unknown, cluster: ClusterConfig, config: Config): LastListing | undefined {
  const { schema, stores, locations = [], contents, newestChange, losses } = readFields(value, '');
  const isUnchanged = stores === digestOfStores(cluster, config);
  const newNames = isUnchanged ? new Map<string, string>() : newNamesOf(locations, locationsOf(cluster, config));
  if (schema !== SCHEMA || newNames === undefined) return undefined;
  const renamed = <T extends { readonly store: string }>(entry: T): T => ({ ...entry, store: newNames.get(entry.store) ?? entry.store });
  return {
    contents: contents.map(fromStoredNames).map(renamed),
    newestChange: newestChange && fromStoredNames(newestChange),
    losses: losses.map(renamed),
  };
}

function digestOfStores(cluster: ClusterConfig, { stores }: Config): string {
  return createHash('sha256').update(storeLocationsOf(cluster, stores)).digest('hex');
}

function locationsOf({ backup }: ClusterConfig, { stores }: Config): StoreLocation[] {
  return backup.enabled ? backup.stores.map((store) => ({ store, id: storeIdOf(stores[store]) })) : [];
}

/** Maps each earlier name to the present one. Returns undefined if a store was added, removed or moved. */
function newNamesOf(before: readonly StoreLocation[], now: readonly StoreLocation[]): ReadonlyMap<string, string> | undefined {
  if (before.length === 0 || before.length !== now.length) return undefined;
  const names = new Map<string, string>();
  for (const earlier of before) {
    const present = now.find((location) => location.id === earlier.id);
    if (present === undefined) return undefined;
    names.set(earlier.store, present.store);
  }
  return names;
}
