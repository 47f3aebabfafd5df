/** Decides which cluster of a recovery `accept-cluster` keeps, and records that choice. */
import type { ClusterConfig } from '../config/types.ts';
import type { JobContext } from '../context.ts';
import { refused, usageError, WardenError } from '../errors.ts';
import { credentialsOf } from '../etcd/client/credentials.ts';
import { probeCluster } from '../etcd/cluster/probe.ts';
import type { ClusterAccess, ClusterView } from '../etcd/types.ts';
import type { Succession } from '../format/succession.ts';
import { graphOf } from '../format/succession-graph.ts';
import type { LossAccount } from './loss/account/types.ts';
import { readChoiceLoss } from './loss/acceptance.ts';
import type { Store } from '../store/types.ts';
import { assessSuccession, informSides } from '../backup/succession/assess.ts';
import { listSuccessions, publishSuccessions } from '../backup/succession/in-stores.ts';
import { type SuccessionState, successionVerdictOf, withWinner } from '../backup/succession/verdict.ts';
import { command } from '../util/quote.ts';
import { withTimeout } from '../util/timeouts.ts';

const PROBE_TIMEOUT_MS = 15_000;

export interface ChoiceRequest {
  readonly settings: ClusterConfig;
  readonly access: ClusterAccess;
  /** Undefined if no member responds. */
  readonly view: ClusterView | undefined;
  readonly stores: readonly Store[];
  /** The name of the cluster in the stores. */
  readonly cluster: string;
  /** As the operator typed it. The default is the running cluster. */
  readonly clusterId: string | undefined;
  readonly reason: string | undefined;
}

export interface ClusterChoice {
  readonly winner: string;
  readonly superseded: readonly string[];
  readonly loss: LossAccount;
  /** The successions, with the choice in them. */
  readonly records: readonly Succession[];
  readonly sides: SuccessionState['sides'];
}

interface RecordedChoice {
  readonly storeOutcomes: Awaited<ReturnType<typeof publishSuccessions>>;
  /** The errors by cluster ID. */
  readonly clusterFailures: ReadonlyMap<string, Error>;
}

/** @returns undefined if the cluster cannot be queried. A cluster that the operator names need not run. */
export async function probeIfRunning(access: ClusterAccess, { signal, logger }: JobContext): Promise<ClusterView | undefined> {
  try {
    return await withTimeout(PROBE_TIMEOUT_MS, signal, (limited) => probeCluster(access, { signal: limited, logger }));
  } catch {
    signal.throwIfAborted();
    return undefined;
  }
}

/** Changes nothing. @returns undefined if there is nothing to choose */
export async function planChoice(request: ChoiceRequest, context: JobContext): Promise<ClusterChoice | undefined> {
  const { settings, access, view, stores, cluster, clusterId } = request;
  const { records: stored } = await listSuccessions(stores, cluster, context);
  const state = view && (await assessSuccession(access, view, { keyPrefix: settings.keyPrefix, stored }, context));
  const known = state === undefined || state.records.length === 0 ? stored : state.records;

  const winner = clusterId === undefined ? state && runningChoice(state, access) : namedChoice(clusterId, graphOf(known).clusterIds);
  if (winner === undefined) return undefined;
  const records = withWinner(known, winner, context.now(), request.reason);
  const graph = graphOf(records);
  const instead = graph.supersededBy(winner);
  if (instead !== undefined)
    throw refused(
      `the recovery that created cluster ${winner} was undone`,
      `cluster ${instead} counts; to replace it again, run \`etcd-warden recover\``,
    );

  const sides = state?.sides ?? [];
  const loss = await readChoiceLoss({ winner, records: known, sides, access }, { stores, cluster, settings }, context);
  const superseded = [...graph.clusterIds].filter((id) => graph.supersededBy(id) === winner);
  return { winner, superseded, loss, records, sides };
}

/**
 * Records the choice in both clusters and in the stores. Any one of them is enough, because the host of a contested
 * recovery was usually cut off from the others.
 */
export async function recordChoice(
  { records, sides }: ClusterChoice,
  request: ChoiceRequest,
  context: JobContext,
): Promise<RecordedChoice> {
  const { access, settings, stores, cluster } = request;
  const writable = sides.filter(({ clusterId, quorum }) => quorum !== false && graphOf(records).clusterIds.has(clusterId));
  const uninformed = writable.map(({ clusterId }) => clusterId);
  const [clusterFailures, storeOutcomes] = await Promise.all([
    informSides(access, { records, sides: writable, uninformed }, { keyPrefix: settings.keyPrefix, signal: context.signal }),
    publishSuccessions(stores, cluster, records, context),
  ]);
  const isInCluster = clusterFailures.size < writable.length;
  const isInStore = storeOutcomes.some(({ error }) => error === undefined);
  if (isInCluster || isInStore) return { clusterFailures, storeOutcomes };

  const [clusterFailure] = clusterFailures.values();
  const failure = clusterFailure ?? storeOutcomes[0]?.error;
  throw failure ?? new WardenError('no-quorum', 'the choice cannot be recorded: there is no store, and no quorum');
}

/** Reversing a recovery discards the successor's writes, so a runbook that calls `accept-cluster` must not do it by accident. */
function runningChoice(state: SuccessionState, access: ClusterAccess): string | undefined {
  const { clusterId } = state;
  const verdict = successionVerdictOf(state);
  if (verdict.kind === 'contested' && verdict.rivals.includes(clusterId)) {
    const configured = credentialsOf(access).endpoints.map(({ url }) => url);
    if (state.sides.filter(({ members }) => members.some(({ endpoint }) => configured.includes(endpoint))).length <= 1) return clusterId;
    throw usageError(
      'the endpoints lead to both clusters of a contested recovery',
      `choose ${verdict.rivals.join(' or ')} with --cluster-id`,
    );
  }
  if (verdict.kind === 'settled' && verdict.winner === clusterId) return undefined;
  const keep = command('etcd-warden', 'accept-cluster', '--cluster-id', clusterId);
  throw refused(
    `cluster ${clusterId} is superseded by cluster ${graphOf(state.records).supersededBy(clusterId)}`,
    `\`etcd-warden doctor\` shows how to join that cluster. To give it up and keep this one instead, run \`${keep}\``,
  );
}

/** etcdctl prints IDs in hex, and as decimal numbers in JSON. */
function namedChoice(given: string, known: ReadonlySet<string>): string {
  const text = given.trim().toLowerCase();
  const found = [...known].find((id) => text.replace(/^(?:0x)?0*/, '') === id || text === String(BigInt(`0x${id}`)));
  if (found !== undefined) return found;
  throw new WardenError('nothing-found', `no record of a recovery names cluster ${JSON.stringify(given)}`, {
    hint: known.size === 0 ? 'check --endpoints and --from' : `the records name ${[...known].join(', ')}`,
  });
}
