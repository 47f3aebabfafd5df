/** Collects the facts that advice is based on. */
import { newestFor } from '../../catalog/choice.ts';
import { currentGeneration } from '../../catalog/generations/states.ts';
import { compareHashes } from '../../etcd/hashkv/hash-comparison.ts';
import { withTimeout } from '../../util/timeouts.ts';
import { evaluateMemberData } from '../../etcd/hashkv/data-verdict.ts';
import { policyOf } from '../../maintenance/maintain.ts';
import { fetchVolumes, sidecarPodOf } from '../../platform/sidecar.ts';
import { findNewestData, type SourceSearch } from '../../restore/candidates/find-newest.ts';
import { proofHistory } from '../../verify/proof/history.ts';
import { mayBeDown } from '../assessment/outage.ts';
import { commandBuildersOf } from '../rolling/command-builders.ts';
import { detectMemberPlatform } from '../rolling/host-setup.ts';
import { listChangeLog } from '../stored-backups.ts';
import type { Finding, CheckContext } from '../types.ts';
import type { AdviceFacts } from './types.ts';
import { readDockerFacts } from './members.ts';

/** The search for the newest data reads up to two WAL files of 64 MB each. */
const NEWEST_DATA_TIMEOUT_MS = 20_000;

type KnownFacts = Pick<AdviceFacts, 'recorded' | 'hashes' | 'newest' | 'unsearched' | 'newestBackup'>;

/**
 * Combines facts that are already known. Only the way this host runs etcd still has to be detected.
 * @throws only when the signal aborts
 */
export async function collectAdviceFacts(
  { cluster, view, context, maintenance }: Pick<CheckContext, 'cluster' | 'view' | 'context' | 'maintenance'>,
  findings: readonly Finding[],
  known: KnownFacts = {},
): Promise<AdviceFacts> {
  const isFull = findings.some(({ code }) => code === 'no-space');
  const [platform, report] = await Promise.all([
    findings.length === 0 ? undefined : detectMemberPlatform({ cluster, view, context }),
    // The quota check reports why this failed.
    isFull ? maintenance().catch(() => undefined) : undefined,
  ]);
  const isUnreached = view.members.length === 0 && findings.some(mayBeDown);
  const pod = platform?.platform === 'statefulset' ? sidecarPodOf(cluster, context.config) : undefined;
  return {
    ...known,
    sidecar: pod && { pod, volumes: await fetchVolumes(pod, context.config.http.listen, context.signal) },
    view: view.members.length === 0 ? undefined : view,
    host: platform,
    docker: isUnreached ? await readDockerFacts(cluster.endpoints, context.signal) : undefined,
    maintenance: report && { state: report.observation.state, policy: policyOf(cluster.maintenance, false) },
    endpoints: cluster.endpoints,
    hasStore: cluster.backup.stores.length > 0,
    ...commandBuildersOf({ cluster, context }),
  };
}

/**
 * Finds the sources from which the data could be recovered after quorum is lost.
 * @throws only when the signal aborts
 */
export async function collectRecoveryFacts(
  { cluster, view, context: { signal } }: Pick<CheckContext, 'cluster' | 'view' | 'context'>,
  findings: readonly Finding[],
  { catalog, segments }: Pick<SourceSearch, 'catalog' | 'segments'>,
): Promise<KnownFacts> {
  if (!findings.some(mayBeDown)) return {};
  const { dataDir, walDir } = cluster.restore;
  const search = { view, catalog, segments, dataDir: dataDir ?? cluster.dataDir, walDir };
  const newest = await withTimeout(NEWEST_DATA_TIMEOUT_MS, signal, (deadlineSignal) => findNewestData(search, deadlineSignal)).catch(
    () => undefined,
  );
  signal.throwIfAborted();
  return newest?.best === undefined ? {} : { newest, unsearched: unsearchedText(cluster.backup.stores, catalog) };
}

function unsearchedText(stores: readonly string[], catalog: SourceSearch['catalog']): string | undefined {
  if (stores.length === 0) return 'no store was specified; add --from or a configuration file';
  const unlisted = catalog?.unreachable.map(({ store }) => store) ?? stores;
  return unlisted.length === 0 ? undefined : `the backups in ${unlisted.join(', ')} were not listed`;
}

/** Returns the backup that advice names, if it may lead back to one. */
export async function collectBackupFacts({ by, stored }: CheckContext): Promise<KnownFacts> {
  const backups = by === 'schedule' ? undefined : await stored.read().catch(() => undefined);
  return { newestBackup: newestFor('restore', backups?.catalog.backups ?? [])?.id };
}

/** HashKV blocks writes on the member, so hashes are compared only if the members differ and no backup identifies the wrong one. */
export async function collectDataFacts(
  { by, cluster, stored, view, access, context }: CheckContext,
  findings: readonly Finding[],
): Promise<KnownFacts> {
  if (by !== 'schedule' && findings.some(mayBeDown)) {
    const backups = await stored.read().catch(() => undefined);
    return collectRecoveryFacts({ cluster, view, context }, findings, {
      catalog: backups?.catalog,
      segments: () => listChangeLog(backups, context.signal),
    });
  }
  const differ = findings.some(({ code }) => ['corrupt-alarm', 'members-disagree', 'members-diverged'].includes(code));
  if (!differ || by === 'schedule' || !view.quorum) return {};
  const found = await stored.read().catch(() => undefined);
  const recorded = found && proofHistory(found.catalog, currentGeneration(found.catalog.generations)?.id).disagreement;
  // Diverged members have no common revision at which their hashes could be compared.
  if (view.divergence !== undefined || evaluateMemberData({ view, recorded }).kind !== 'unknown') return { recorded };
  // The finding stands without the hashes, which a slow member may not deliver.
  const hashes = await compareHashes(view, { access, context }).catch(() => undefined);
  context.signal.throwIfAborted();
  return { recorded, hashes };
}
