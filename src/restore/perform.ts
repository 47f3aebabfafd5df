/** Executes a prepared restore, and records it in the stores of its backup. */
import { announceRestore } from '../catalog/facts.ts';
import { factContext, settingsOf, trustOf } from '../catalog/signing.ts';
import type { JobContext } from '../context.ts';
import { asError } from '../errors.ts';
import { hex } from '../etcd/ids.ts';
import { areLocal } from '../etcd/cluster/peer-urls.ts';
import { displayKey } from '../inspect/display/text.ts';
import { command } from '../util/quote.ts';
import type { Store } from '../store/types.ts';
import { buildMembers, type BuiltMembers } from './build/build.ts';
import { withFallbackHint } from './fallback-hint.ts';
import type { PreparedRestore } from './prepare/prepare.ts';
import type { BuildResult, NewCluster, Swap } from './build/types.ts';

export interface PerformedRestore {
  readonly built: BuiltMembers;
  /** Names of the stores that have the restore record. */
  readonly announced: readonly string[];
  /** The source is a file or a data directory, so no store was opened for the restore record. */
  readonly isUnrecorded: boolean;
  readonly warnings: readonly string[];
  /** Those of the warnings that were true of the old cluster too. Only JSON has them. */
  readonly unchangedWarnings: readonly string[];
}

interface PerformOptions {
  readonly stores: readonly Store[];
  readonly isRecovery?: boolean;
  readonly swap?: Swap;
}

/** @throws WardenError the first refusal, before anything is changed */
export async function performRestore(
  prepared: PreparedRestore,
  { stores, isRecovery = false, swap }: PerformOptions,
  context: JobContext,
): Promise<PerformedRestore> {
  const [refusal] = prepared.refusals;
  if (refusal !== undefined) throw refusal;
  // A failed build rolls back its directories, so only the hint about other backups is added here.
  const built = await buildMembers(prepared.request, context, swap).catch((error: unknown) => {
    throw withFallbackHint(error, prepared.chosen?.older ?? [], prepared.chosen?.substitute);
  });
  const { announced, warnings } = await announce(built, stores, context);
  // `recover` records its succession in the stores.
  const isUnrecorded = built.record.source.backup === undefined && !isRecovery;
  const { source, cluster } = prepared.request;
  const peerUrlWarnings = localPeerUrlWarnings(cluster, isRecovery);
  const wasLocal = prepared.summary?.members.every(({ peerUrls }) => areLocal(peerUrls)) === true;
  return {
    built,
    announced,
    warnings: [...buildWarnings(built, source.name), ...built.warnings, ...warnings, ...peerUrlWarnings],
    isUnrecorded,
    unchangedWarnings: wasLocal ? peerUrlWarnings : [],
  };
}

function buildWarnings({ database }: BuildResult, sourceName: string): string[] {
  const { skipped = [], doubts = [] } = database.source;
  const { unmatched = [] } = database;
  return [
    ...skipped.map((message) => `${message}. \`${command('etcd-warden', 'verify', sourceName)}\` checks it`),
    ...doubts,
    ...unmatched.map((prefix) => `no key in the backup starts with ${displayKey(prefix)}`),
  ];
}

/** Without a peer URL the member gets etcd's default, which is then stored in the database. */
function localPeerUrlWarnings({ members }: NewCluster, isRecovery: boolean): string[] {
  const [only, another] = members;
  if (only === undefined || another !== undefined || !areLocal(only.peerUrls)) return [];
  // `recover` takes the peer URL from etcd's settings.
  const withFlag = isRecovery ? '' : 'restore with --initial-advertise-peer-urls http://HOST:2380, or ';
  return [
    `member ${only.name} has the peer URL ${only.peerUrls.join(', ')}, so no other host can join it. To add members later, ${withFlag}run \`${command('etcdctl', 'member', 'update', hex(only.id), '--peer-urls=http://HOST:2380')}\` once it is running`,
  ];
}

/** The restore is already complete, so a store that cannot be written causes only a warning. */
async function announce(
  { record }: BuildResult,
  stores: readonly Store[],
  context: JobContext,
): Promise<Pick<PerformedRestore, 'announced' | 'warnings'>> {
  const { logger } = context;
  if (record.source.backup === undefined) return { announced: [], warnings: [] };
  const { cluster = '' } = record.source;
  const facts = factContext(context, cluster);
  const results = await announceRestore(stores, record, facts).catch((thrown: unknown) =>
    stores.map(({ name }) => ({ store: name, error: asError(thrown) })),
  );
  const announced: string[] = [];
  const warnings: string[] = [];
  if (facts.signer === undefined && trustOf(settingsOf(context.config, cluster)) !== undefined)
    warnings.push(
      'this host has no signing.key, so the restore record in the stores is not trusted. Before you back up the new cluster, run `etcd-warden accept-cluster` on a host that has the key',
    );
  for (const { store, error } of results) {
    if (error === undefined) announced.push(store);
    else {
      logger.warn({ store, error }, 'could not record the restore in this store');
      warnings.push(
        `cannot record this restore in store ${store}: ${error.message}. Before you back up the new cluster there, run \`etcd-warden accept-cluster\``,
      );
    }
  }
  return { announced, warnings };
}
