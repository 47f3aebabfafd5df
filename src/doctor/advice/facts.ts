/** Collects the facts that advice is based on. */
import { currentGeneration } from '../../catalog/generations.ts';
import { readStoredChanges, type StoredSegment } from '../../changes/stored.ts';
import { compareHashes } from '../../etcd/hashes.ts';
import { within } from '../../etcd/time-limit.ts';
import { judgeData } from '../../etcd/wrong-data.ts';
import { policyOf } from '../../maintenance/maintain.ts';
import { newestData, type SourceSearch } from '../../restore/sources/find.ts';
import { proofHistory } from '../../verify/proof/history.ts';
import { writersOf } from '../rolling/access.ts';
import { platformOfMembers } from '../rolling/machine.ts';
import type { Finding, Scene } from '../types.ts';
import type { AdviceFacts } from './types.ts';

/** The search for the newest data reads up to two WAL files of 64 MB each. */
const LONGEST_MS = 20_000;

type Known = Pick<AdviceFacts, 'recorded' | 'hashes' | 'newest' | 'unreachable'>;

/**
 * Combines facts that are already known. Only the way this host runs etcd still has to be detected.
 * @throws only when the signal aborts
 */
export async function adviceFacts(
  { cluster, view, context, maintenance }: Pick<Scene, 'cluster' | 'view' | 'context' | 'maintenance'>,
  findings: readonly Finding[],
  known: Known = {},
): Promise<AdviceFacts> {
  const isFull = findings.some(({ code }) => code === 'no-space');
  const [machine, report] = await Promise.all([
    findings.length === 0 ? undefined : platformOfMembers({ cluster, view, context }),
    // The quota check reports why this failed.
    isFull ? maintenance().catch(() => undefined) : undefined,
  ]);
  return {
    ...known,
    view: view.members.length === 0 ? undefined : view,
    machine,
    maintenance: report && { state: report.sight.state, policy: policyOf(cluster.maintenance, false) },
    endpoints: cluster.endpoints,
    hasStore: cluster.backup.stores.length > 0,
    ...writersOf({ cluster, context }),
  };
}

/**
 * Finds the sources from which the data could be recovered after quorum is lost.
 * @throws only when the signal aborts
 */
export async function newestFacts(
  { cluster, view, context: { signal } }: Pick<Scene, 'cluster' | 'view' | 'context'>,
  findings: readonly Finding[],
  { catalog, segments }: Pick<SourceSearch, 'catalog' | 'segments'>,
): Promise<Known> {
  if (!findings.some(({ code }) => code === 'no-quorum')) return {};
  const { dataDir, walDir } = cluster.restore;
  const search = { view, catalog, segments, dataDir: dataDir ?? cluster.dataDir, walDir };
  const newest = await within(LONGEST_MS, signal, (inTime) => newestData(search, inTime)).catch(() => undefined);
  signal.throwIfAborted();
  return newest?.best === undefined ? {} : { newest };
}

/** HashKV blocks writes on the member, so hashes are compared only if the members differ and no backup identifies the wrong one. */
export async function dataFacts({ by, cluster, stored, view, access, context }: Scene, findings: readonly Finding[]): Promise<Known> {
  if (by !== 'schedule' && findings.some(({ code }) => code === 'no-quorum')) {
    const backups = await stored.read().catch(() => undefined);
    const segments = async (): Promise<readonly StoredSegment[]> =>
      backups === undefined ? [] : (await readStoredChanges(backups.stores, backups.catalog.cluster, context.signal)).segments;
    return newestFacts({ cluster, view, context }, findings, { catalog: backups?.catalog, segments });
  }
  const differ = findings.some(({ code }) => code === 'corrupt-alarm' || code === 'members-disagree');
  if (!differ || by === 'schedule' || !view.quorum) return {};
  const found = await stored.read().catch(() => undefined);
  const recorded = found && proofHistory(found.catalog, currentGeneration(found.catalog.generations)?.lineage).disagreement;
  if (judgeData({ view, recorded }).kind !== 'unknown') return { recorded };
  return { recorded, hashes: await compareHashes(view, { access, context }) };
}
