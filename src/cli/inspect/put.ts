/** Implements `get --put` and `--put-prefix`, which write keys from a backup to the running cluster. */
import type { Backup } from '../../catalog/types.ts';
import type { ClusterConfig } from '../../config/types.ts';
import { errorDetails, refused, WardenError } from '../../errors.ts';
import { accessOf } from '../../etcd/client/access.ts';
import { hex } from '../../etcd/ids.ts';
import { KeysClient } from '../../etcd/kv/keys-client.ts';
import { probeCluster } from '../../etcd/cluster/probe.ts';
import { ownKey, ownKeys } from '../../etcd/kv/own-keys.ts';
import type { ClusterView } from '../../etcd/types.ts';
import { unknownBecause } from '../../format/history-comparison.ts';
import { snapshotSide } from '../../inspect/diff.ts';
import { displayKey } from '../../inspect/display/text.ts';
import { previewValue } from '../../inspect/display/value.ts';
import { executePut } from '../../inspect/put/execute.ts';
import { clusterProblem, historyProblem, keysProblem, warningsOf } from '../../inspect/put/gate.ts';
import type { ObjectReview } from '../../inspect/put/object-review.ts';
import { leaseAfter, planPut, type PlanRequest } from '../../inspect/put/plan.ts';
import type { Change, Put, PutPlan } from '../../inspect/put/types.ts';
import { prefixRange } from '../../inspect/range.ts';
import { type SameEtcd, checkSameEtcd } from '../../inspect/same-etcd.ts';
import type { KeyDirectory, OpenedSnapshot } from '../../inspect/types.ts';
import { clusterOf } from '../../store/stores.ts';
import { count, plural } from '../../util/plural.ts';
import { confirm } from '../output/prompt.ts';
import { type Column, table } from '../output/table.ts';
import { keepRunningOnClosedPipe } from '../output/terminal.ts';
import { labelled, render, type Text } from '../output/text.ts';
import { chosenCluster } from '../selection.ts';
import type { CommandResult } from '../command.ts';
import type { GetInvocation } from './flags.ts';
import { deletionHint } from './later-changes.ts';
import { findObjectWarnings, startReview, unreadableProblem } from './put-objects.ts';
import { keyJson, leaseJson } from './shared.ts';
import { observedClusterOf } from '../../changes/observed-cluster.ts';
import { nullable } from '../../util/values.ts';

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
  try {
    const same = await checkSameHistory(client, cluster, view, task, signal);
    check(historyProblem(same, snapshot, permissions));
    let review: ObjectReview | undefined;
    const plan = await buildPlan(client, invocation, task, {
      own: ownKeys(cluster.keyPrefix),
      async onObject(key, value) {
        review ??= await startReview(invocation, cluster, view, task.backups);
        review.add(key, value);
      },
    });
    check(keysProblem(plan, permissions));
    check(review && unreadableProblem(invocation, review, snapshot.backup));
    if (plan.changes.length === 0) await task.onNothingToPut?.();
    // The owners of a Secret can be anywhere in the backup.
    task.directory.expect?.({});
    const objectWarnings = review === undefined ? [] : await findObjectWarnings(invocation, review, snapshotSide(task.directory, task.at));
    const result: Result = {
      plan,
      from: snapshot.name,
      clusterId: hex(view.clusterId),
      warnings: [
        ...warningsOf(plan, view, snapshot.backup, { withLease: options.withLease === true, same }),
        ...objectWarnings,
        ...refusals.map(({ message }) => `this would currently be refused: ${message}`),
      ],
    };
    const { changes } = plan;
    if (changes.length === 0) return { json: resultJson('nothing-to-do', result), text: nothingText(result) };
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
    return {
      exitCode: done === puts.length ? 0 : failed,
      json: resultJson(done === puts.length ? 'put' : 'partial', result, puts, stopped),
      text: [putText(result, puts, !confirmed), stopped && `stopped: ${stopped.message}`],
    };
  } finally {
    client.close();
  }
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
  hooks: Pick<PlanRequest, 'own' | 'onObject'>,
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
  if (plan.changes.length + plan.same > 0) return plan;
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

interface Result {
  readonly plan: PutPlan;
  /** The backup ID or the file path. */
  readonly from: string;
  /** The cluster ID in hex. */
  readonly clusterId: string;
  readonly warnings: readonly string[];
}

type Row = ReturnType<typeof rowOf>;

/** Builds a table row, whose fields are also the JSON fields in docs/json.md. */
function rowOf(change: Change, put?: Put) {
  const { entry, revision, preview } = change;
  const live = change.kind === 'added' ? undefined : change;
  return {
    key: entry.key,
    preview,
    change: change.kind,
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

function planText({ plan: { changes, same }, from, clusterId, warnings }: Result): Text {
  const added = changes.filter(({ kind }) => kind === 'added').length;
  return [
    table(
      COLUMNS,
      changes.map((change) => rowOf(change)),
    ),
    labelled('warning', warnings),
    `from ${from} to cluster ${clusterId}: ${added} to add, ${changes.length - added} to change, ${same} unchanged`,
    changes.length > 1 && 'keys are written atomically in batches of up to 100 keys and 1 MiB',
  ];
}

function nothingText({ plan: { same }, from, clusterId, warnings }: Result): Text {
  const equal = plural(same, 'the key is', `all ${same} keys are`);
  return [labelled('warning', warnings), `nothing to put: ${equal} identical in ${from} and in cluster ${clusterId}`];
}

/** @param shown whether the plan was already shown, in which case only unexpected outcomes get a row */
function putText({ plan, from, clusterId, warnings }: Result, puts: readonly Put[], shown: boolean): Text {
  const rows = puts.filter(({ outcome }) => !shown || (outcome !== 'put' && outcome !== 'already-there'));
  const counts: readonly (readonly [number, string])[] = [
    [countOf(puts, 'already-there'), 'already put by another client'],
    [countOf(puts, 'conflict'), 'changed concurrently by another client and not overwritten'],
    [countOf(puts, 'failed'), 'failed'],
    [countOf(puts, 'not-tried'), 'not attempted'],
    [plan.same, 'already identical'],
  ];
  const details = counts.filter(([number]) => number > 0).map((entry) => `, ${entry.join(' ')}`);
  return [
    table(
      COLUMNS,
      rows.map((put) => rowOf(put.change, put)),
    ),
    !shown && labelled('warning', warnings),
    `from ${from} to cluster ${clusterId}: ${countOf(puts, 'put')} of ${puts.length} restored${details.join('')}`,
    countOf(puts, 'conflict', 'failed', 'not-tried') > 0 && 'rerun the same command to put the remaining keys',
  ];
}

function countOf(puts: readonly Put[], ...outcomes: readonly Put['outcome'][]): number {
  return puts.filter(({ outcome }) => outcomes.includes(outcome)).length;
}

function resultJson(
  outcome: 'put' | 'partial' | 'dry-run' | 'nothing-to-do',
  { plan, from, clusterId, warnings }: Result,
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
    warnings,
    stopped: stopped && errorDetails(stopped),
  };
}
