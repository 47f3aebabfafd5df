/** Writes keys to the running cluster, for `get --put`, `get --put-prefix` and `undelete`. */
import type { Backup } from '../../catalog/types.ts';
import type { ClusterConfig } from '../../config/types.ts';
import { refused, WardenError } from '../../errors.ts';
import { accessOf } from '../../etcd/client/access.ts';
import { probeCluster } from '../../etcd/cluster/probe.ts';
import { hex } from '../../etcd/ids.ts';
import { KeysClient } from '../../etcd/kv/keys-client.ts';
import { LiveRange } from '../../etcd/kv/live-range.ts';
import { ownKeys } from '../../etcd/kv/own-keys.ts';
import type { ClusterView } from '../../etcd/types.ts';
import { type DiffSide, snapshotSide } from '../../inspect/diff.ts';
import { displayKey } from '../../inspect/display/text.ts';
import { previewValue } from '../../inspect/display/value.ts';
import { findLiveKeys, testedFileOf } from '../../inspect/encryption-configurations.ts';
import { comparedLiveSide } from '../../inspect/live.ts';
import { secretPlaceOf } from '../../inspect/objects/owners.ts';
import { executePut } from '../../inspect/put/execute.ts';
import { clusterProblem, historyProblem, keysProblem, UNREADABLE_CONSEQUENCE, warningsOf } from '../../inspect/put/gate.ts';
import { countLiveOnly } from '../../inspect/put/live-only.ts';
import { ObjectReview } from '../../inspect/put/object-review.ts';
import { planPut, type PlanRequest, type PutPlan } from '../../inspect/put/plan.ts';
import { checkSameHistory, type SameEtcd } from '../../inspect/same-etcd.ts';
import type { KeyDirectory, OpenedSnapshot } from '../../inspect/types.ts';
import { clusterOf } from '../../store/stores.ts';
import { pushAll } from '../../util/values.ts';
import { count, listText, plural } from '../../util/words.ts';
import type { CommandResult } from '../command.ts';
import { confirm } from '../output/prompt.ts';
import { keepRunningOnClosedPipe } from '../output/terminal.ts';
import { render } from '../output/text.ts';
import { chosenCluster } from '../selection.ts';
import type { GetInvocation } from './flags.ts';
import {
  applyCommand,
  findOwnerAdvice,
  getCommand,
  givenKeysOf,
  oldKeysAdvice,
  putArgs,
  putOwnerCommand,
  undeleteHint,
} from './get-command.ts';
import { countOf, PUT_SCREEN, type PutScreen, type Result, resultJson } from './put-screen.ts';
import { rangeOf, type WrittenKeys } from './shared.ts';

interface PutTask extends WrittenKeys {
  readonly snapshot: Pick<OpenedSnapshot, 'name' | 'backup'>;
  readonly directory: KeyDirectory;
  /** The revision to read from the backup. */
  readonly at: bigint;
  /** All backups of the cluster. */
  readonly backups: readonly Backup[];
  /** What the caller has already learned about the cluster. */
  readonly known?: { readonly view: ClusterView; readonly same: SameEtcd };
  /** Returns the caller's own reason not to write this plan. */
  readonly findRefusal?: (
    plan: PutPlan,
    cluster: { readonly view: ClusterView; readonly same: SameEtcd },
  ) => Promise<WardenError | undefined>;
  /** Returns the current command with a further flag. Default: that of `get`. */
  readonly commandWith?: (flag: string) => string;
  readonly screen?: PutScreen;
  /** The source has every key of the prefix, so the result says how many other keys the cluster has there. */
  readonly countsLiveOnly?: boolean;
}

const PREVIEW_CHARACTERS = 60;

/** Throws only before the first key is written. Later failures are reported in the result. */
export async function putKeys(invocation: GetInvocation, task: PutTask): Promise<CommandResult> {
  const { options, context, loaded, json, output } = invocation;
  const { snapshot, screen = PUT_SCREEN } = task;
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
  const view = task.known?.view ?? (await probeCluster(access, { signal, logger }));
  check(clusterProblem(view, snapshot.backup, permissions));
  const client = new KeysClient(access);
  const liveRange = new LiveRange(access);
  try {
    const same =
      task.known?.same ?? (await checkSameHistory(client, cluster, view, { backup: snapshot.backup, directory: task.directory }, signal));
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
    const leaseAdvice = leaseAdviceOf(invocation, task, plan);
    if (!task.prefix && leaseAdvice !== undefined) check(refused(`${displayKey(task.key)} is not put back`, leaseAdvice));
    check(await task.findRefusal?.(plan, { view, same }));
    // The owners of a Secret can be anywhere in the backup.
    task.directory.expect?.({});
    const objectWarnings = review === undefined ? [] : await findObjectWarnings(invocation, review, snapshotSide(task.directory, task.at));
    const liveOnlyRequest = { range: rangeOf(task), plan, keyPrefix: cluster.keyPrefix };
    const result: Result = {
      plan,
      liveOnly: task.countsLiveOnly === true ? ((await countLiveOnly(liveRange, liveOnlyRequest, signal)) ?? null) : undefined,
      from: snapshot.name,
      clusterId: hex(view.clusterId),
      leaseAdvice,
      warnings: [
        ...(screen.warnings ?? []),
        ...warningsOf(plan, view, snapshot.backup, { withLease: options.withLease === true, same }),
        ...objectWarnings,
        ...refusals.map(({ message, hint }) => `this would currently be refused: ${message}${hint === undefined ? '' : `; ${hint}`}`),
      ],
    };
    const { changes } = plan;
    const jsonOf = (...args: Parameters<typeof resultJson>): unknown => (json ? { ...resultJson(...args), ...screen.json } : undefined);
    const lacksLeasedKeys = leaseAdvice !== undefined && !dryRun;
    if (changes.length === 0) {
      const outcome = lacksLeasedKeys ? 'partial' : 'nothing-to-do';
      return { exitCode: lacksLeasedKeys ? 3 : 0, json: jsonOf(outcome, result), text: screen.nothing(result) };
    }
    if (dryRun) return { json: jsonOf('dry-run', result), text: screen.plan(result) };
    const confirmed = options.yes === true;
    if (!confirmed && !json) output.err(render(screen.plan(result), output.errWidth));
    await confirm(invocation, screen.question(result));
    keepRunningOnClosedPipe();
    const changedKeys = changes.map(({ entry }) => entry.key);
    await client.probe(changedKeys, signal);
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
      json: jsonOf(isComplete ? 'put' : 'partial', result, puts, stopped),
      text: [screen.written(result, puts, !confirmed), stopped && `stopped: ${stopped.message}`],
    };
  } finally {
    liveRange.close();
    client.close();
  }
}

/** Returns undefined if no key is skipped for its lease. */
function leaseAdviceOf(invocation: GetInvocation, { commandWith }: PutTask, { skipped }: PutPlan): string | undefined {
  const keys = skipped.filter(({ reason }) => reason !== 'exists').length;
  if (keys === 0) return undefined;
  const withFlag = (flag: string): string =>
    `\`${commandWith?.(flag) ?? getCommand(invocation, { action: [...putArgs(invocation), flag] })}\``;
  const them = plural(keys, 'it', 'them');
  const reattach = invocation.options.withLease === true ? '' : ` To use the old lease, if it still exists: ${withFlag('--with-lease')}.`;
  return `${count(keys, 'key')} had a lease, and would never expire without it. The owner of a lock or a registration creates it again.${reattach} To write ${them} without a lease: ${withFlag('--without-lease')}`;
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
    range: rangeOf({ key, prefix }),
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
  const message = `${snapshot.name} has no key ${prefix ? 'with the prefix ' : ''}${displayKey(key)} at revision ${at}`;
  throw new WardenError('nothing-found', message, { hint: undeleteHint(invocation) });
}

// The refusal and the warnings of `get --put` for Kubernetes objects.

async function startReview(
  { loaded, context }: GetInvocation,
  cluster: ClusterConfig,
  view: ClusterView,
  backups: readonly Backup[],
): Promise<ObjectReview> {
  // A flag or an environment variable may name an old file for reading.
  const isInFile = loaded.origins[`clusters.${cluster.name}.kubernetes.encryptionConfig`]?.kind === 'file';
  const query = {
    urls: [...cluster.endpoints, ...view.members.flatMap(({ clientUrls }) => clientUrls)],
    configured: isInFile ? cluster.kubernetes.encryptionConfig : undefined,
    tested: testedFileOf(backups.filter(({ manifest }) => manifest.clusterId === hex(view.clusterId))),
  };
  return new ObjectReview(await findLiveKeys(query, context.signal));
}

function unreadableProblem(invocation: GetInvocation, { unreadable }: ObjectReview, backup: Backup | undefined): WardenError | undefined {
  if (unreadable === undefined || invocation.options.acceptUnreadable === true) return undefined;
  const applyWith = (file?: string): string => applyCommand(invocation, { target: [unreadable.key.toString()] }, file);
  const needsOldKeys = unreadable.isEncrypted && givenKeysOf(invocation) === undefined;
  const way = needsOldKeys ? oldKeysAdvice(backup, applyWith) : `run \`${applyWith()}\``;
  return refused(
    unreadableText(unreadable),
    `nothing was written. To restore the object through the API server, ${way}. To write the stored bytes anyway, add --accept-unreadable`,
  );
}

function unreadableText({ count: values, key, reason }: NonNullable<ObjectReview['unreadable']>): string {
  const others = values === 1 ? '' : ` and ${count(values - 1, 'other value')}`;
  return `the API server cannot read ${displayKey(key)}${others}: ${reason}. With such a value in etcd, ${UNREADABLE_CONSEQUENCE}`;
}

async function findObjectWarnings(invocation: GetInvocation, review: ObjectReview, side: DiffSide): Promise<string[]> {
  const { unreadable, untested, owned, opaqueSecret } = review;
  const warnings: string[] = [];
  if (unreadable !== undefined && invocation.options.acceptUnreadable === true) warnings.push(unreadableText(unreadable));
  if (untested > 0)
    warnings.push(
      `this host cannot tell whether the API servers can decrypt ${count(untested, 'value')}. If listing fails afterwards, delete these keys with etcdctl`,
    );
  for (const { key, owners } of owned) {
    const manifest = applyCommand(invocation, { target: [key.toString()] });
    const puts = owners.map((owner) => `\`${putOwnerCommand(invocation, owner, secretPlaceOf(key)!)}\``);
    warnings.push(
      `${displayKey(key)} is owned by ${listText(owners)}. If that was deleted or recreated, the garbage collector deletes the Secret. Restore it without its owner: \`${manifest}\`. Or put the owner first: ${listText(puts)}`,
    );
  }
  if (opaqueSecret !== undefined) pushAll(warnings, await findOwnerAdvice(invocation, opaqueSecret, side));
  return warnings;
}
