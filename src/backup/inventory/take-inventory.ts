/** Gathers what the inventory of a configured cluster needs: from the stores, and from the files of this host. */
import { maxAgeFor } from '../../catalog/backup-interval.ts';
import { generationFor } from '../../catalog/generations/owner.ts';
import { catalogCache, readTrustedCatalog } from '../../catalog/load.ts';
import { readChangesAndBases } from '../../changes/cluster-changes.ts';
import type { StoredChange } from '../../changes/recorder/recording-report.ts';
import type { ClusterConfig } from '../../config/types.ts';
import type { JobContext } from '../../context.ts';
import type { Store } from '../../store/types.ts';
import { reviewIdentity } from '../identity-check.ts';
import { pushAll } from '../../util/values.ts';
import { breakBefore, newestChangeOf } from './change-log-break.ts';
import { contentsOf, type Listing, lossAfter, lossesSince } from './losses.ts';
import { type BackupInventory, inventoryOf, type InventoryOptions, reviewLimits, verificationPolicy } from './inventory.ts';
import { type LastListing, readLastListing, saveListing } from './last-listing.ts';
import { probeOwnerIfUnaccepted } from '../../changes/probe-owner.ts';
import { readTimeline } from '../../runs/read-timeline.ts';
import { describeUnreadable, findUnreadableBackups } from '../unreadable-backups.ts';
import type { BackupLimit } from './limits.ts';
import { timelineStartOf, withRecordedDays } from './timeline.ts';

export interface InventoryRequest {
  /** How long to wait for the other stores once one has responded. By default, there is no timeout. */
  readonly graceMs?: number;
  /** The running cluster, if it took part in a recovery. */
  readonly clusterId?: string;
  /** The last upload of the recorder before this request. */
  readonly uploaded?: StoredChange;
  /** No status page shows this inventory, so the record of runs is not read. */
  readonly withoutTimeline?: true;
}

export interface ReviewedListing {
  readonly inventory: BackupInventory;
  /** Remarks on the encryption keys of older backups. */
  readonly notes: readonly string[];
}

type InventoryContext = Pick<JobContext, 'config' | 'logger' | 'signal' | 'now'>;

/** Only the latest losses are reported, so that a store that keeps losing objects cannot fill the memory. */
const MAX_LOSSES = 10;

/** Lists the stores, and compares them with the previous listing. Runs as a job, because the daemon itself opens no store. */
export async function takeInventory(
  stores: readonly Store[],
  cluster: ClusterConfig,
  context: InventoryContext,
  request: InventoryRequest = {},
): Promise<BackupInventory> {
  const before = await readLastListing(cluster, context);
  async function listAndCompare(): Promise<Comparison> {
    const listing = await listStores(stores, cluster, context, request);
    return compare(before, listing, cluster, request, context.now().getTime());
  }

  // A listing is not atomic: while segments are being joined, it can miss both the old ones and the new one.
  const first = await listAndCompare();
  const { listing, after, found } = first.isSuspicious ? await listAndCompare() : first;

  for (const { store, message } of found) context.logger.error({ store, reason: message }, 'stored objects were deleted or damaged');
  await saveListing(after, cluster, context);
  const verification = verificationPolicy(cluster, context.now());
  const { inventory } = await reviewListing(listing, after, cluster, context, {
    clusterId: request.clusterId,
    verification,
    savesCache: true,
  });
  if (request.withoutTimeline === true) return inventory;

  const nowMs = context.now().getTime();
  const recorded = await readTimeline(stores, listing.catalog, timelineStartOf(nowMs), context);
  return { ...inventory, ...withRecordedDays(inventory.days, recorded, listing.catalog, nowMs), gaps: recorded.gaps };
}

/**
 * Builds the inventory from which the daemon, `status` and `doctor` assess the backups.
 * @param last must not be newer than the listing, or the changes in between would look lost
 */
export async function reviewListing(
  { catalog, changes }: Listing,
  last: LastListing,
  cluster: ClusterConfig,
  context: InventoryContext,
  { clusterId, verification, savesCache = false }: Pick<InventoryOptions, 'clusterId' | 'verification'> & { readonly savesCache?: boolean },
): Promise<ReviewedListing> {
  const now = context.now();
  const { limits, notes } = await reviewLimits(catalog, cluster, context);
  const inventory = inventoryOf(catalog, cluster.backup.stores, {
    policy: cluster.retention,
    maxAgeMs: maxAgeFor(cluster.backup, catalog.backups),
    verification,
    now,
    changes,
    limits: [...limits, ...(await reviewDecryption(catalog, cluster, context, savesCache))],
    clusterId,
    newestChange: last.newestChange,
  });
  const directories = cluster.backup.stores.filter((name) => context.config.stores[name]?.type === 'local');
  return { inventory: { ...inventory, directories, losses: last.losses }, notes };
}

/** While the newest backup cannot be decrypted, its finding stands for the older ones too. */
async function reviewDecryption(
  catalog: Listing['catalog'],
  cluster: ClusterConfig,
  context: InventoryContext,
  savesCache: boolean,
): Promise<BackupLimit[]> {
  const mismatch = await reviewIdentity(catalog, cluster, context);
  const isWatched = !Object.hasOwn(context.config.clusters, cluster.name);
  if (mismatch.length > 0 || isWatched) return mismatch;
  const unreadable = await findUnreadableBackups(catalog, cluster, context, { savesCache });
  return unreadable.length === 0 ? [] : [{ code: 'backups-unreadable', message: describeUnreadable(unreadable, cluster) }];
}

async function listStores(
  stores: readonly Store[],
  cluster: ClusterConfig,
  context: InventoryContext,
  { graceMs }: InventoryRequest,
): Promise<Listing> {
  const listed = await readTrustedCatalog(stores, cluster.name, context, {
    cache: catalogCache(context.config),
    timeoutMs: graceMs === undefined ? undefined : () => graceMs,
  });
  const catalog = await probeOwnerIfUnaccepted(listed, context);
  if (cluster.changes.keepMs === undefined) return { catalog, changes: undefined };
  return readChangesAndBases(stores, catalog, context);
}

interface Comparison {
  readonly listing: Listing;
  /** What the next listing is compared with. */
  readonly after: LastListing;
  /** The new losses. */
  readonly found: LastListing['losses'];
  /** Something seems to be lost. */
  readonly isSuspicious: boolean;
}

function compare(before: LastListing, listing: Listing, cluster: ClusterConfig, request: InventoryRequest, nowMs: number): Comparison {
  const { catalog, changes } = listing;
  const unlisted = new Set([...catalog.unreachable, ...(changes?.unreachable ?? [])].map(({ store }) => store));
  const comparable = before.contents.filter(({ store }) => !unlisted.has(store));
  const found = comparable.flatMap((contents) => lossesSince(contents, listing, cluster.retention, nowMs));

  // A store that was not listed is compared when it responds again.
  const contents = before.contents.filter(({ store }) => unlisted.has(store));
  const generationId = generationFor(catalog, request.clusterId)?.id;
  for (const store of cluster.backup.stores) {
    const earlier = before.contents.find((each) => each.store === store);
    if (generationId !== undefined && !unlisted.has(store)) contents.push(contentsOf(listing, store, generationId, earlier));
  }

  const known = [before.newestChange, request.uploaded].filter((change) => change !== undefined);
  const newestChange = changes && newestChangeOf(catalog, changes, generationId, known);
  const broken = changes && newestChange && breakBefore(newestChange, catalog, changes);
  // The segment has come and gone between two listings.
  const isBreakUnreported = broken !== undefined && found.length === 0 && !before.losses.some(({ kind }) => kind === 'changes');
  if (isBreakUnreported)
    pushAll(
      found,
      cluster.changes.stores.map((store) => lossAfter(broken.restorable, store, nowMs)),
    );
  return {
    listing,
    after: { contents, newestChange: newestChange ?? before.newestChange, losses: [...before.losses, ...found].slice(-MAX_LOSSES) },
    found,
    isSuspicious: found.length > 0 || broken !== undefined,
  };
}
