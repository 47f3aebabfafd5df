/** Implements `accept-cluster`: for a cluster that another tool has restored or rebuilt, and after a recovery. */
import { acceptSize } from '../backup/succession/in-etcd.ts';
import { writeGenerationFact } from '../catalog/facts.ts';
import { isAccepted } from '../catalog/generations/states.ts';
import type { Generation } from '../catalog/generations/types.ts';
import { unlistedText } from '../catalog/load.ts';
import { signedFactContext } from '../catalog/signing.ts';
import type { ClusterConfig } from '../config/types.ts';
import { refused, usageError } from '../errors.ts';
import { accessOf } from '../etcd/client/access.ts';
import { probeCluster } from '../etcd/cluster/probe.ts';
import { hex } from '../etcd/ids.ts';
import {
  type AcceptancePlan,
  areBackupsAccepted,
  newestGenerationOf,
  planAcceptance,
  readLossOfFlag,
  withGenerationToAccept,
} from '../restore/accept-generation.ts';
import { planChoice, probeIfRunning, recordChoice } from '../restore/accept-recovery.ts';
import type { LossAccount } from '../restore/loss/account/types.ts';
import { withStores } from '../store/stores.ts';
import { count } from '../util/words.ts';
import type { CommandResult, Invocation } from './command.ts';
import { factResult } from './facts.ts';
import type { CLUSTER_ID, PREVIEW_ACCEPTANCE, REASON } from './flags.ts';
import { lostText, showBeforeActing } from './output/loss.ts';
import { printNote } from './output/terminal.ts';
import { labelled, type Text } from './output/text.ts';
import { resolveCluster, withCatalog } from './selection.ts';

const FIRST_BACKUP = 'its next backup starts a new generation, so take one now';

/** @param choose decides a contested recovery */
export function acceptGeneration(
  invocation: Invocation<[typeof REASON, typeof PREVIEW_ACCEPTANCE]>,
  choose: (() => Promise<CommandResult | undefined>) | undefined,
): Promise<CommandResult> {
  const { loaded, options, context } = invocation;
  return withCatalog(invocation, async ({ stores, cluster, settings, catalog: listed }) => {
    const catalog = await withGenerationToAccept(listed, context);
    const choice = areBackupsAccepted(catalog) ? await choose?.() : undefined;
    if (choice !== undefined) return choice;

    const hasNamedEndpoints = loaded.origins[`clusters.${settings?.name}.endpoints`]?.kind !== 'default';
    const plan = await planAcceptance({ stores, settings, catalog, hasNamedEndpoints, reason: options.reason }, context);
    const generation = newestGenerationOf(catalog);
    const json = { cluster, lineage: generation.id, clusterId: generation.clusterId, accepted: true };
    // Nothing is written then, so the result would not name the store.
    const writesNothing = plan.kind === 'nothing' || plan.kind === 'pending';
    if (writesNothing) for (const each of catalog.unreachable) printNote(invocation.output, unlistedText(each));
    if (plan.kind === 'nothing') return { json: { ...json, stores: [] }, text: alreadyAcceptedText(generation, plan.probeFailure) };
    if (plan.kind === 'pending') {
      const text = `the running cluster ${plan.next.clusterId} is already accepted: ${FIRST_BACKUP}`;
      return { json: { ...json, accepted: isAccepted(generation), next: plan.next, stores: [] }, text };
    }

    const ofRunning = plan.kind === 'running' ? { accepted: isAccepted(generation), next: plan.next } : {};
    const warnings = plan.kind === 'stored' ? plan.warnings : [];
    const planned = { ...json, ...ofRunning, loss: plan.loss, ...(warnings.length > 0 && { warnings }) };
    const result = await acceptWith(invocation, planned, async (fields) => {
      const outcomes = await writeGenerationFact(stores, cluster, plan.fact, signedFactContext(invocation.context, cluster));
      return factResult(fields, summaryOf(plan, generation), outcomes);
    });
    return { ...result, text: [result.text, labelled('warning', warnings)] };
  });
}

/** Shows what the flag `--accept-cluster` gives up. It never prevents the backup. */
export async function showLossOfFlag(invocation: Invocation, settings: ClusterConfig): Promise<LossAccount | undefined> {
  const loss = await readLossOfFlag(settings, invocation.context);
  if (loss !== undefined && loss.verdict !== 'none' && !invocation.json) showBeforeActing(invocation, lostText(loss), loss);
  return loss;
}

function summaryOf(plan: Exclude<AcceptancePlan, { kind: 'nothing' | 'pending' }>, generation: Generation): string {
  if (plan.kind === 'running') return `the running cluster ${plan.next.clusterId} is accepted (${plan.next.reason}): ${FIRST_BACKUP}`;
  if (isAccepted(generation) && plan.uncertainIds.length > 0)
    return `${plan.uncertainIds.join(', ')}: accepted as the same cluster as before; older backups are no longer kept as a precaution`;
  return `${nameOf(generation)} is accepted; the newest verified backup of each earlier generation is kept until you release it`;
}

function alreadyAcceptedText(generation: Generation, probeFailure: Error | undefined): Text {
  return [
    `${nameOf(generation)} is already accepted`,
    probeFailure !== undefined && [
      `could not check whether the running cluster is a different one: ${probeFailure.message}`,
      'if `etcd-warden backup` refuses the cluster, add --accept-cluster to that command',
    ],
  ];
}

function nameOf({ id, clusterId, firstId }: Generation): string {
  return `cluster ${clusterId} (generation ${id}, since ${firstId})`;
}

// The one way in which `accept-cluster` records a history: after its account.

/**
 * Does not prompt: the command itself is the operator's decision, and it removes no data.
 * @param record writes the fact, and returns the result with these fields
 */
async function acceptWith(
  invocation: Invocation<[typeof PREVIEW_ACCEPTANCE]>,
  json: { readonly loss: LossAccount } & Readonly<Record<string, unknown>>,
  record: (json: object) => Promise<CommandResult>,
): Promise<CommandResult> {
  const screen = lostText(json.loss);
  if (invocation.options.dryRun === true)
    return { json: { ...json, accepted: false, dryRun: true, stores: [] }, text: [screen, 'dry run: nothing was changed'] };
  if (!invocation.json) showBeforeActing(invocation, screen, json.loss);
  return record(json);
}

export async function acceptVoters({ context }: Invocation, settings: ClusterConfig, given: string): Promise<CommandResult> {
  const { signal, logger } = context;
  if (!/^\d+$/.test(given))
    throw usageError(`--voters ${JSON.stringify(given)} is not a number`, 'give the number of voters that the cluster has');
  const view = await probeCluster(accessOf(settings), { signal, logger });
  const { voters } = view;
  if (voters !== Number(given))
    throw refused(`--voters is ${given}, but the member list has ${voters}`, `to accept the present size, give --voters ${voters}`);
  await acceptSize(accessOf(settings), view, { keyPrefix: settings.keyPrefix, signal });
  const clusterId = hex(view.clusterId);
  return {
    json: { cluster: settings.name, lineage: null, clusterId, accepted: true, voters, stores: [] },
    text: `cluster ${clusterId} is accepted with ${count(voters, 'voter')}`,
  };
}

/** @returns undefined if there is nothing to choose */
export async function chooseCluster(
  invocation: Invocation<[typeof CLUSTER_ID, typeof REASON, typeof PREVIEW_ACCEPTANCE]>,
  settings: ClusterConfig,
): Promise<CommandResult | undefined> {
  const { loaded, context } = invocation;
  const { clusterId, reason } = invocation.options;
  const access = accessOf(settings);
  const view = await probeIfRunning(access, context);
  if (view === undefined && clusterId === undefined) return undefined;
  const names = loaded.selected.from.length > 0 ? loaded.selected.from : settings.backup.stores;
  return withStores(loaded.config, names, context.logger, async (stores) => {
    const cluster =
      stores.length === 0
        ? settings.name
        : await resolveCluster(invocation, stores).then(
            ({ cluster: name }) => name,
            () => settings.name,
          );
    const request = { settings, access, view, stores, cluster, clusterId, reason };
    const choice = await planChoice(request, context);
    if (choice === undefined) return undefined;

    const { winner, superseded, loss } = choice;
    return acceptWith(invocation, { cluster, lineage: null, clusterId: winner, accepted: true, superseded, loss }, async (json) => {
      const { storeOutcomes, clusterFailures } = await recordChoice(choice, request, context);
      const summary = `cluster ${winner} is accepted, and supersedes ${superseded.join(', ')}; \`etcd-warden doctor\` shows the next steps`;
      const result = factResult(json, summary, storeOutcomes);
      const failureLines = Array.from(clusterFailures, ([id, { message }]) => `not recorded in cluster ${id}: ${message}`);
      return { ...result, text: [result.text, failureLines] };
    });
  });
}
