/** Implements `get --put` and `--put-prefix`, which write keys from a backup to the running cluster. */
import type { Backup } from '../../catalog/types.ts';
import type { ClusterConfig } from '../../config/types.ts';
import { refused, WardenError } from '../../errors.ts';
import { accessOf } from '../../etcd/client/access.ts';
import { hex } from '../../etcd/ids.ts';
import { KeysClient } from '../../etcd/kv/keys-client.ts';
import { LiveRange } from '../../etcd/kv/live-range.ts';
import { probeCluster } from '../../etcd/cluster/probe.ts';
import { ownKey, ownKeys } from '../../etcd/kv/own-keys.ts';
import type { ClusterView } from '../../etcd/types.ts';
import { unknownBecause } from '../../format/history-comparison.ts';
import { snapshotSide } from '../../inspect/diff.ts';
import { displayKey } from '../../inspect/display/text.ts';
import { previewValue } from '../../inspect/display/value.ts';
import { comparedLiveSide } from '../../inspect/live.ts';
import { executePut } from '../../inspect/put/execute.ts';
import { clusterProblem, historyProblem, keysProblem, warningsOf } from '../../inspect/put/gate.ts';
import type { ObjectReview } from '../../inspect/put/object-review.ts';
import { planPut, type PlanRequest } from '../../inspect/put/plan.ts';
import type { PutPlan } from '../../inspect/put/types.ts';
import { prefixRange } from '../../inspect/range.ts';
import { type SameEtcd, checkSameEtcd } from '../../inspect/same-etcd.ts';
import type { KeyDirectory, OpenedSnapshot } from '../../inspect/types.ts';
import { clusterOf } from '../../store/stores.ts';
import { count, plural } from '../../util/plural.ts';
import { confirm } from '../output/prompt.ts';
import { keepRunningOnClosedPipe } from '../output/terminal.ts';
import { render } from '../output/text.ts';
import { chosenCluster } from '../selection.ts';
import type { CommandResult } from '../command.ts';
import type { GetInvocation } from './flags.ts';
import { getCommand, putArgs } from './get-command.ts';
import { deletionHint } from './later-changes.ts';
import { findObjectWarnings, startReview, unreadableProblem } from './put-objects.ts';
import { countOf, nothingText, planText, putText, type Result, resultJson } from './put-result.ts';
import { observedClusterOf } from '../../changes/observed-cluster.ts';

interface PutTask {
  readonly snapshot: OpenedSnapshot;
  readonly directory: KeyDirectory;
  /** If `prefix` is set, all keys that start with this key are written. */
  readonly key: Buffer;
  readonly prefix: boolean;
  /** The revision to read from the backup. */
  readonly at: bigint;
  /** All backups of the cluster. */
  readonly backups: readonly Backup[];
  /** Called if the backup has these keys, and none of them needs to be written. */
  readonly onNothingToPut?: (() => Promise<void>) | undefined;
}

const PREVIEW_CHARACTERS = 60;

/** Throws only before the first key is written. Later failures are reported in the result. */
export async function putKeys(invocation: GetInvocation, task: PutTask): Promise<CommandResult> {
  const { options, context, loaded, json, output } = invocation;
  const { snapshot } = task;
  const { signal, progress, logger } = context;
  const dryRun = options.dryRun === true;
  const permissions = { acceptCluster: options.acceptCluster === true, kubernetes: options.kubernetes === true };
  const cluster = clusterOf(context.config, chosenCluster(loaded));
  const access = accessOf(cluster);
  const refusals: WardenError[] = [];
  /** With --dry-run, a refusal is only collected, because the planned changes are still of interest. */
  const check = (refusal: WardenError | undefined): void => {
    if (refusal === undefined) return;
    if (!dryRun || refusal.code !== 'refused') throw refusal;
    refusals.push(refusal);
  };
  progress({ step: 'status', message: 'querying the members of the running cluster' });
  const view = await probeCluster(access, { signal, logger });
  check(clusterProblem(view, snapshot.backup, permissions));
  const client = new KeysClient(access);
  const liveRange = new LiveRange(access);
  try {
    const same = await checkSameHistory(client, cluster, view, task, signal);
    check(historyProblem(same, snapshot, permissions));
    let review: ObjectReview | undefined;
    const plan = await buildPlan(client, invocation, task, {
      liveSide: comparedLiveSide(liveRange, { keys: snapshotSide(task.directory, task.at), revision: task.at, sameHistory: false }),
      own: ownKeys(cluster.keyPrefix),
      async onObject(key, value) {
        review ??= await startReview(invocation, cluster, view, task.backups);
        review.add(key, value);
      },
    });
    check(keysProblem(plan, permissions));
    check(review && unreadableProblem(invocation, review, snapshot.backup));
    const leaseAdvice = leaseAdviceOf(invocation, plan);
    if (!task.prefix && leaseAdvice !== undefined) check(refused(`${displayKey(task.key)} is not put back`, leaseAdvice));
    if (plan.changes.length === 0) await task.onNothingToPut?.();
    // The owners of a Secret can be anywhere in the backup.
    task.directory.expect?.({});
    const objectWarnings = review === undefined ? [] : await findObjectWarnings(invocation, review, snapshotSide(task.directory, task.at));
    const result: Result = {
      plan,
      from: snapshot.name,
      clusterId: hex(view.clusterId),
      leaseAdvice,
      warnings: [
        ...warningsOf(plan, view, snapshot.backup, { withLease: options.withLease === true, same }),
        ...objectWarnings,
        ...refusals.map(({ message }) => `this would currently be refused: ${message}`),
      ],
    };
    const { changes } = plan;
    const lacksLeasedKeys = leaseAdvice !== undefined && !dryRun;
    if (changes.length === 0) {
      const outcome = lacksLeasedKeys ? 'partial' : 'nothing-to-do';
      return { exitCode: lacksLeasedKeys ? 3 : 0, json: resultJson(outcome, result), text: nothingText(result) };
    }
    if (dryRun) return { json: resultJson('dry-run', result), text: planText(result) };
    const confirmed = options.yes === true;
    if (!confirmed && !json) output.err(render(planText(result), output.errWidth));
    await confirm(invocation, `put ${count(changes.length, 'key')}`);
    keepRunningOnClosedPipe();
    await client.probe(
      changes.map(({ entry }) => entry.key),
      signal,
    );
    const executed = await executePut({
      changes,
      directory: task.directory,
      live: client,
      signal,
      onProgress: (done) => progress({ step: 'put', message: `put ${done} of ${count(changes.length, 'key')}` }),
    });
    const { puts, stopped } = executed;
    const done = countOf(puts, 'put', 'already-there');
    // If nothing was written, the exit code of the error is more informative than "partial".
    const unchanged = done === 0 && countOf(puts, 'conflict') === 0;
    const failed = stopped !== undefined && (unchanged || stopped.code === 'interrupted') ? stopped.exitCode : 3;
    const isComplete = done === puts.length && !lacksLeasedKeys;
    return {
      exitCode: isComplete ? 0 : failed,
      json: resultJson(isComplete ? 'put' : 'partial', result, puts, stopped),
      text: [putText(result, puts, !confirmed), stopped && `stopped: ${stopped.message}`],
    };
  } finally {
    liveRange.close();
    client.close();
  }
}

/** Returns undefined if no key is skipped for its lease. */
function leaseAdviceOf(invocation: GetInvocation, { skipped }: PutPlan): string | undefined {
  const keys = skipped.filter(({ reason }) => reason !== 'exists').length;
  if (keys === 0) return undefined;
  const withFlag = (flag: string): string => `\`${getCommand(invocation, { action: [...putArgs(invocation), flag] })}\``;
  const them = plural(keys, 'it', 'them');
  const reattach = invocation.options.withLease === true ? '' : ` To use the old lease, if it still exists: ${withFlag('--with-lease')}.`;
  return `${count(keys, 'key')} had a lease, and would never expire without it. The owner of a lock or a registration creates it again.${reattach} To write ${them} without a lease: ${withFlag('--without-lease')}`;
}

/** Skips the comparison if the cluster IDs differ, which is already conclusive. */
async function checkSameHistory(
  live: KeysClient,
  { keyPrefix }: ClusterConfig,
  view: ClusterView,
  { snapshot, directory }: PutTask,
  signal: AbortSignal,
): Promise<SameEtcd> {
  const manifest = snapshot.backup?.manifest;
  if (manifest?.clusterId !== hex(view.clusterId))
    return unknownBecause('not-compared', 'the snapshot does not have the ID of this cluster');
  const revision = BigInt(manifest.revision);
  const { revision: reached } = observedClusterOf(view);
  if (reached < revision) return { kind: 'other', reason: `the cluster is at revision ${reached}, the backup at ${revision}` };
  return checkSameEtcd({ directory, revision, live, identity: Buffer.from(ownKey(keyPrefix, 'identity')), signal });
}

async function buildPlan(
  live: KeysClient,
  invocation: GetInvocation,
  { key, prefix, at, directory, snapshot }: PutTask,
  hooks: Pick<PlanRequest, 'liveSide' | 'own' | 'onObject'>,
): Promise<PutPlan> {
  const { options, context } = invocation;
  const { signal, progress } = context;
  const preview = (one: Buffer, value: Buffer): string =>
    previewValue(one, value, { showSecrets: options.showSecrets === true, length: PREVIEW_CHARACTERS });
  const plan = await planPut({
    directory,
    live,
    range: prefix ? prefixRange(key) : { from: key, to: Buffer.concat([key, Buffer.of(0)]) },
    at,
    withLease: options.withLease === true,
    withoutLease: options.withoutLease,
    onlyMissing: options.onlyMissing,
    ...hooks,
    preview(one, value, old) {
      const next = preview(one, value);
      const before = old && preview(one, old);
      if (before === undefined) return next;
      return before === next ? `${next} (the difference is in a hidden part)` : `${before} -> ${next}`;
    },
    onProgress: (compared) => progress({ step: 'compare', message: `compared ${count(compared, 'key')} with the running cluster` }),
    signal,
  });
  if (plan.changes.length + plan.skipped.length + plan.same > 0) return plan;
  if (plan.own > 0)
    throw refused(`${displayKey(key)} belongs to etcd-warden, and its old value is no longer valid`, 'the cluster does not need this key');
  throw new WardenError(
    'nothing-found',
    `${snapshot.name} has no key ${prefix ? 'with the prefix ' : ''}${displayKey(key)} at revision ${at}`,
    {
      hint: deletionHint(key),
    },
  );
}
