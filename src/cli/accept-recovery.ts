/** The parts of `accept-cluster` that follow a recovery: the choice between two clusters, and the size of the new one. */
import type { ClusterConfig } from '../config/types.ts';
import { asError, usageError, WardenError } from '../errors.ts';
import { accessOf } from '../etcd/client/access.ts';
import { probeCluster } from '../etcd/cluster/probe.ts';
import { hex } from '../etcd/ids.ts';
import { clusterIdsIn } from '../catalog/history/successions.ts';
import { supersededBy } from '../format/succession.ts';
import { readChoiceLoss } from '../restore/loss/acceptance.ts';
import { withStores } from '../store/stores.ts';
import { assessSuccession, informSides } from '../succession/assess.ts';
import { listSuccessions, publishSuccessions } from '../succession/in-stores.ts';
import type { SuccessionState } from '../succession/types.ts';
import { successionVerdictOf, withWinner } from '../succession/verdict.ts';
import { acceptSize } from '../succession/voters.ts';
import { command } from '../util/quote.ts';
import { acceptWith } from './acceptance.ts';
import type { CommandResult, Invocation } from './command.ts';
import type { CLUSTER_ID, PREVIEW_ACCEPTANCE, REASON } from './flags.ts';
import { factResult } from './facts.ts';
import { resolveCluster } from './selection.ts';
import { credentialsOf } from '../etcd/client/credentials.ts';
import type { ClusterAccess } from '../etcd/types.ts';

const PROBE_TIMEOUT_MS = 15_000;

export async function acceptVoters({ context }: Invocation, settings: ClusterConfig, given: string): Promise<CommandResult> {
  const { signal, logger } = context;
  if (!/^\d+$/.test(given))
    throw usageError(`--voters ${JSON.stringify(given)} is not a number`, 'give the number of voters that the cluster has');
  const view = await probeCluster(accessOf(settings), { signal, logger });
  const { voters } = view;
  if (voters !== Number(given))
    throw new WardenError('refused', `--voters is ${given}, but the member list has ${voters}`, {
      hint: `to accept the present size, give --voters ${voters}`,
    });
  await acceptSize(accessOf(settings), view, { keyPrefix: settings.keyPrefix, signal });
  const clusterId = hex(view.clusterId);
  return {
    json: { cluster: settings.name, lineage: null, clusterId, accepted: true, voters, stores: [] },
    text: `cluster ${clusterId} is accepted with ${voters} ${voters === 1 ? 'voter' : 'voters'}`,
  };
}

/**
 * Records which cluster counts, in both clusters and in the stores. Any one of them is enough, because the host of a
 * contested recovery was usually cut off from the others.
 * @returns undefined if there is nothing to choose
 */
export async function chooseCluster(
  invocation: Invocation<[typeof CLUSTER_ID, typeof REASON, typeof PREVIEW_ACCEPTANCE]>,
  settings: ClusterConfig,
): Promise<CommandResult | undefined> {
  const { loaded, context } = invocation;
  const { signal, logger } = context;
  const { keyPrefix } = settings;
  const given = invocation.options.clusterId;
  const access = accessOf(settings);
  const view = await probeCluster(access, { signal: AbortSignal.any([signal, AbortSignal.timeout(PROBE_TIMEOUT_MS)]), logger }).catch(
    asError,
  );
  signal.throwIfAborted();
  if (view instanceof Error && given === undefined) return undefined;
  const names = loaded.selected.from.length > 0 ? loaded.selected.from : settings.backup.stores;
  return withStores(loaded.config, names, logger, async (stores) => {
    const cluster = stores.length === 0 ? settings.name : await resolveCluster(invocation, stores).catch(() => settings.name);
    const { records: stored } = await listSuccessions(stores, cluster, context);
    const state = view instanceof Error ? undefined : await assessSuccession(access, view, { keyPrefix, stored }, context);
    const known = state === undefined || state.records.length === 0 ? stored : state.records;
    const winner = given === undefined ? state && runningChoice(state, access) : namedChoice(given, clusterIdsIn(known));
    if (winner === undefined) return undefined;
    const records = withWinner(known, winner, context.now(), invocation.options.reason);
    const instead = supersededBy(records, winner);
    if (instead !== undefined)
      throw new WardenError('refused', `the recovery that created cluster ${winner} was undone`, {
        hint: `cluster ${instead} counts; to replace it again, run \`etcd-warden recover\``,
      });
    const sides = state?.sides ?? [];
    const loss = await readChoiceLoss({ winner, records: known, sides, access }, { stores, cluster, settings }, context);
    const superseded = [...clusterIdsIn(records)].filter((id) => supersededBy(records, id) === winner);
    return acceptWith(invocation, { cluster, lineage: null, clusterId: winner, accepted: true, superseded, loss }, async (json) => {
      const writable = sides.filter(({ clusterId, quorum }) => quorum !== false && clusterIdsIn(records).has(clusterId));
      const [failures, outcomes] = await Promise.all([
        informSides(access, { records, sides: writable, uninformed: writable.map(({ clusterId }) => clusterId) }, { keyPrefix, signal }),
        publishSuccessions(stores, cluster, records, context),
      ]);
      if (failures.size === writable.length && outcomes.every(({ error }) => error !== undefined))
        throw (
          [...failures.values()][0] ??
          outcomes[0]?.error ??
          new WardenError('no-quorum', 'the choice cannot be recorded: there is no store, and no quorum')
        );
      const summary = `cluster ${winner} is accepted, and supersedes ${superseded.join(', ')}; \`etcd-warden doctor\` shows the next steps`;
      const result = factResult(json, summary, outcomes);
      return { ...result, text: [result.text, Array.from(failures, ([id, { message }]) => `not recorded in cluster ${id}: ${message}`)] };
    });
  });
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
  throw new WardenError('refused', `cluster ${clusterId} is superseded by cluster ${supersededBy(state.records, clusterId)}`, {
    hint: `\`etcd-warden doctor\` shows how to join that cluster. To give it up and keep this one instead, run \`${keep}\``,
  });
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
