/** Implements `get --put` and `--put-prefix`, which write keys from a backup to the running cluster. */
import type { Backup } from '../../catalog/types.ts';
import { observedClusterOf } from '../../changes/observed-cluster.ts';
import type { ClusterConfig } from '../../config/types.ts';
import { errorDetails, refused, WardenError } from '../../errors.ts';
import { accessOf } from '../../etcd/client/access.ts';
import { probeCluster } from '../../etcd/cluster/probe.ts';
import { hex } from '../../etcd/ids.ts';
import { KeysClient } from '../../etcd/kv/keys-client.ts';
import { LiveRange } from '../../etcd/kv/live-range.ts';
import { ownKey, ownKeys } from '../../etcd/kv/own-keys.ts';
import type { ClusterView } from '../../etcd/types.ts';
import { unknownBecause } from '../../format/history-comparison.ts';
import { type DiffSide, snapshotSide } from '../../inspect/diff.ts';
import { displayKey } from '../../inspect/display/text.ts';
import { previewValue } from '../../inspect/display/value.ts';
import { findLiveKeys, testedFileOf } from '../../inspect/encryption-configurations.ts';
import { comparedLiveSide } from '../../inspect/live.ts';
import { secretPlaceOf } from '../../inspect/objects/owners.ts';
import { executePut } from '../../inspect/put/execute.ts';
import { clusterProblem, historyProblem, keysProblem, UNREADABLE_CONSEQUENCE, warningsOf } from '../../inspect/put/gate.ts';
import { ObjectReview } from '../../inspect/put/object-review.ts';
import { type Change, leaseAfter, planPut, type PlanRequest, type Put, type PutPlan, type Skipped } from '../../inspect/put/plan.ts';
import { prefixRange } from '../../inspect/range.ts';
import { checkSameEtcd, type SameEtcd } from '../../inspect/same-etcd.ts';
import type { KeyDirectory, OpenedSnapshot } from '../../inspect/types.ts';
import { clusterOf } from '../../store/stores.ts';
import { nullable, pushAll } from '../../util/values.ts';
import { count, listText, plural, shortList } from '../../util/words.ts';
import type { CommandResult } from '../command.ts';
import { confirm } from '../output/prompt.ts';
import { type Column, table } from '../output/table.ts';
import { keepRunningOnClosedPipe } from '../output/terminal.ts';
import { labelled, render, type Text } from '../output/text.ts';
import { chosenCluster } from '../selection.ts';
import type { GetInvocation } from './flags.ts';
import { applyCommand, findOwnerAdvice, getCommand, givenKeysOf, oldKeysAdvice, putArgs, putOwnerCommand } from './get-command.ts';
import { deletionHint } from './later-changes.ts';
import { keyJson, leaseJson } from './shared.ts';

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
  const message = `${snapshot.name} has no key ${prefix ? 'with the prefix ' : ''}${displayKey(key)} at revision ${at}`;
  throw new WardenError('nothing-found', message, { hint: deletionHint(key) });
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

// Formats the plan and the result of `get --put`, as text and JSON.

/** The table has the other keys. */
const MAX_SUMMARY_KEYS = 20;

interface Result {
  readonly plan: PutPlan;
  /** The backup ID or the file path. */
  readonly from: string;
  /** The cluster ID in hex. */
  readonly clusterId: string;
  readonly warnings: readonly string[];
  /** Says how to write the keys that are skipped for their lease. Undefined if there are none. */
  readonly leaseAdvice: string | undefined;
}

type Row = ReturnType<typeof rowOf>;

/** Builds a table row, whose fields are also the JSON fields in docs/reference/json.md. */
function rowOf(change: Change, put?: Put) {
  const { entry, revision, preview } = change;
  const live = change.kind === 'added' ? undefined : change;
  return {
    key: entry.key,
    preview,
    change: change.kind,
    recreated: change.isRecreated,
    bytes: revision.valueBytes,
    revision: revision.main,
    liveBytes: live?.liveBytes,
    liveRevision: live?.liveModRevision,
    lease: leaseJson(leaseAfter(change)),
    outcome: put?.outcome,
    reason: put?.reason,
  };
}

const COLUMNS: readonly Column<Row>[] = [
  { title: 'KEY', value: ({ key }) => displayKey(key) },
  { title: 'CHANGE', value: 'change' },
  { title: 'RESULT', value: 'outcome' },
  { title: 'LIVE', type: 'bytes', value: 'liveBytes' },
  { title: 'LIVE REV', type: 'number', spare: 1, value: 'liveRevision' },
  { title: 'BACKUP', type: 'bytes', value: 'bytes' },
  { title: 'BACKUP REV', type: 'number', spare: 2, value: 'revision' },
  { title: 'LEASE', spare: 3, value: 'lease' },
  { title: 'VALUE', wrap: true, value: ({ reason, preview }) => reason ?? preview },
];

const SKIP_REASONS: Readonly<Record<Skipped['reason'], string>> = {
  leased: 'it had a lease',
  'lease-expired': 'its lease has expired',
  exists: 'it exists with another value',
};

const SKIPPED_COLUMNS: readonly Column<Skipped>[] = [
  { title: 'SKIPPED', value: ({ key }) => displayKey(key) },
  { title: 'BECAUSE', value: ({ reason }) => SKIP_REASONS[reason] },
];

function skippedTable({ skipped }: PutPlan): Text {
  return skipped.length > 0 && table(SKIPPED_COLUMNS, skipped);
}

/** The summary is next to the prompt. It starts with the live values that would be lost, because the table can be long. */
function planText({ plan, from, clusterId, warnings, leaseAdvice }: Result): Text {
  const { changes, skipped, same } = plan;
  const added = changes.filter(({ kind }) => kind === 'added').length;
  const skippedCount = skipped.length === 0 ? '' : `, ${skipped.length} skipped`;
  const rows = changes.map((change) => rowOf(change));
  return [
    table(COLUMNS, rows),
    skippedTable(plan),
    labelled('warning', warnings),
    overwrittenText(changes, 'TO OVERWRITE'),
    added > 0 && added < changes.length && 'to keep the live keys, and add only the others, add --only-missing',
    leaseAdvice,
    `from ${from} to cluster ${clusterId}: ${added} to add, ${changes.length - added} to change, ${same} unchanged${skippedCount}`,
    changes.length > 1 && 'keys are written atomically in batches of up to 100 keys and 1 MiB',
  ];
}

function overwrittenText(changes: readonly Change[], label: string): Text {
  const recreated = changes.filter(({ isRecreated }) => isRecreated);
  const modified = changes.filter(({ kind, isRecreated }) => kind === 'changed' && !isRecreated);
  const line = (group: readonly Change[], history: string): Text => {
    const names = group.map(({ entry }) => displayKey(entry.key));
    return group.length > 0 && `${label}: ${count(group.length, 'key')} ${history}: ${shortList(names, MAX_SUMMARY_KEYS)}`;
  };
  return [line(recreated, 'written again after a deletion'), line(modified, 'with another live value')];
}

function changesWritten(puts: readonly Put[]): Change[] {
  return puts.filter(({ outcome }) => outcome === 'put').map(({ change }) => change);
}

function nothingText({ plan, from, clusterId, warnings, leaseAdvice }: Result): Text {
  const { same, skipped } = plan;
  const equal = skipped.length === 0 ? plural(same, 'the key is', `all ${same} keys are`) : `${skipped.length} skipped, ${same}`;
  return [
    skippedTable(plan),
    labelled('warning', warnings),
    `nothing to put: ${equal} identical in ${from} and in cluster ${clusterId}`,
    leaseAdvice,
  ];
}

/** @param shown whether the plan was already shown, in which case only unexpected outcomes get a row */
function putText(result: Result, puts: readonly Put[], shown: boolean): Text {
  const { plan, from, clusterId, warnings } = result;
  const rows = puts.filter(({ outcome }) => !shown || (outcome !== 'put' && outcome !== 'already-there'));
  const counts: readonly (readonly [number, string])[] = [
    [countOf(puts, 'already-there'), 'already put by another client'],
    [countOf(puts, 'conflict'), 'changed concurrently by another client and not overwritten'],
    [countOf(puts, 'failed'), 'failed'],
    [countOf(puts, 'not-tried'), 'not attempted'],
    [plan.skipped.length, 'skipped'],
    [plan.same, 'already identical'],
  ];
  const details = counts.filter(([number]) => number > 0).map((entry) => `, ${entry.join(' ')}`);
  const tableRows = rows.map((put) => rowOf(put.change, put));
  return [
    table(COLUMNS, tableRows),
    !shown && [skippedTable(plan), labelled('warning', warnings), overwrittenText(changesWritten(puts), 'overwritten')],
    `from ${from} to cluster ${clusterId}: ${countOf(puts, 'put')} of ${puts.length} restored${details.join('')}`,
    countOf(puts, 'conflict', 'failed', 'not-tried') > 0 && 'rerun the same command to put the remaining keys',
    result.leaseAdvice,
  ];
}

function countOf(puts: readonly Put[], ...outcomes: readonly Put['outcome'][]): number {
  return puts.filter(({ outcome }) => outcomes.includes(outcome)).length;
}

function resultJson(
  outcome: 'put' | 'partial' | 'dry-run' | 'nothing-to-do',
  { plan, from, clusterId, warnings, leaseAdvice }: Result,
  puts?: readonly Put[],
  stopped?: WardenError,
): unknown {
  const rows = puts?.map((put) => rowOf(put.change, put)) ?? plan.changes.map((change) => rowOf(change));
  return {
    outcome,
    from,
    clusterId,
    same: plan.same,
    changes: rows.map(({ key, preview: _preview, ...fields }) => nullable({ ...keyJson(key), ...fields })),
    skipped: plan.skipped.map(({ key, reason }) => ({ ...keyJson(key), reason })),
    warnings: leaseAdvice === undefined ? warnings : [...warnings, leaseAdvice],
    stopped: stopped && errorDetails(stopped),
  };
}
