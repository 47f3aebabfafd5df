/**
 * Accepting an emptied generation makes its backup `latest`. That is wrong if the cluster has been restored since, which
 * can keep its ID.
 */
import { emptiedCommandsOf, howToGetDataBack } from '../../catalog/generations/emptied-advice.ts';
import { type DataLoss, type DataSize, describeDataLoss, emptiedClusterOf, hasLostData } from '../../catalog/generations/emptied.ts';
import { howToRecover } from '../../catalog/generations/mismatch.ts';
import { fingerprintOf, saltOf } from '../../catalog/history/fingerprints.ts';
import type { Backup } from '../../catalog/types.ts';
import { observedClusterOf } from '../../changes/observed-cluster.ts';
import type { ProbedCluster } from '../../changes/probe-owner.ts';
import { firstRecordOf } from '../../changes/recorder/revision-chain.ts';
import type { FirstRecord } from '../../changes/segments/tail.ts';
import { refused } from '../../errors.ts';
import { withMember } from '../../etcd/client/member-client.ts';
import { chooseMembers } from '../../etcd/cluster/snapshot-candidates.ts';
import { MAX_PAGE_KEYS } from '../../etcd/kv/load-limit.ts';
import { ownKey, ownKeys } from '../../etcd/kv/own-keys.ts';
import { keyOf } from '../../mvcc/key-value.ts';
import { withTimeout } from '../../util/timeouts.ts';
import type { NewHistory } from './new-history.ts';

const READ_TIMEOUT_MS = 15_000;
const NUL = Buffer.from([0]);

interface RunningCluster extends ProbedCluster {
  /** Set if the counters or the uncompacted records show another history. */
  readonly next: NewHistory | undefined;
  readonly keyPrefix: string;
}

interface LiveContent extends DataSize {
  /** It is read after the probe, so it covers every revision that the probe has seen. */
  readonly raftIndex: bigint;
  /** etcd-warden writes this key once, so no compaction removes its record. */
  readonly identity: FirstRecord | undefined;
}

/** @throws WardenError `refused` if the running cluster has been replaced since the emptied backup */
export async function refuseReplacedCluster(loss: DataLoss, running: RunningCluster, signal: AbortSignal): Promise<void> {
  // A user may lack the permission to read all keys. The counters then decide alone.
  const content = await withTimeout(READ_TIMEOUT_MS, signal, (limited) => readContent(running, limited)).catch(() => undefined);
  signal.throwIfAborted();
  const evidence = replacementEvidenceOf(loss, running, content);
  if (evidence === undefined) return;
  throw refused(
    `the running cluster has been replaced since its newest backup (${evidence}). With an acceptance, \`latest\` would lack many keys: ${describeDataLoss(loss)}`,
    hintOf(loss, content),
  );
}

export function acceptanceWarningOf(loss: DataLoss): string {
  const advice = howToGetDataBack(emptiedClusterOf(loss), howToRecover(loss.lastWithData.id));
  return `with this acceptance, \`latest\` lacks many keys: ${describeDataLoss(loss)}. If you did not intend that: ${advice}`;
}

function replacementEvidenceOf(loss: DataLoss, { view, next }: RunningCluster, content: LiveContent | undefined): string | undefined {
  if (next !== undefined) return next.reason;
  const { manifest } = loss.emptied;
  const { clusterId, revision, raftIndex } = observedClusterOf(view);
  if (clusterId !== manifest.clusterId) return `its ID is ${clusterId} instead of ${manifest.clusterId}`;

  // After a compaction, no history is left to compare. Keys alone prove nothing, because clients may have written them.
  if (content !== undefined && !hasKeysAgain(content, loss)) return undefined;
  const identity = content?.identity;
  const hasEarlierIdentity = identity !== undefined && hasRecord(loss.lastWithData, identity) && !hasRecord(loss.emptied, identity);
  if (hasEarlierIdentity) return `it has the history of backup ${loss.lastWithData.id} again`;

  // Each revision needs a raft entry. A restore brings revisions without their entries.
  if (manifest.history === undefined) return undefined;
  const newRevisions = revision - BigInt(manifest.revision);
  const newEntries = (content?.raftIndex ?? raftIndex) - BigInt(manifest.history.raftIndex);
  const hasJumped = newRevisions > 0n && newRevisions > newEntries;
  return hasJumped ? `its revision has jumped from ${manifest.revision} to ${revision}` : undefined;
}

/** A restore of an older snapshot counts too, if it has far more keys than the emptied backup. */
function hasKeysAgain(content: DataSize, { emptied, lastWithData }: DataLoss): boolean {
  return !hasLostData(content, lastWithData.manifest) || hasLostData(emptied.manifest, content);
}

function hasRecord({ manifest }: Backup, record: FirstRecord): boolean {
  return manifest.history?.records.includes(fingerprintOf(record, saltOf(manifest))) === true;
}

/** The cluster may just have started empty once more. */
function hintOf(loss: DataLoss, content: DataSize | undefined): string {
  const emptied = emptiedClusterOf(loss);
  const isRestored = content !== undefined && !hasLostData(content, loss.lastWithData.manifest);
  if (isRestored)
    return `the cluster has its keys again. Check its data, then accept it with a backup: \`${emptiedCommandsOf(emptied).backup}\``;
  return `${howToGetDataBack(emptied, howToRecover(emptied.lastGoodId))}. That backup accepts the cluster as it is, even without keys`;
}

async function readContent({ view, access, keyPrefix }: RunningCluster, signal: AbortSignal): Promise<LiveContent | undefined> {
  const [member] = chooseMembers(view, 'follower');
  if (member === undefined) return undefined;
  const serializable = !view.quorum;
  return withMember(access, member.status.endpoint, async (client) => {
    const keys = await client.page({ key: NUL, rangeEnd: NUL, keysOnly: true, limit: BigInt(MAX_PAGE_KEYS), serializable }, signal);
    const hasOnlyOwnKeys = !keys.more && keys.records.map(keyOf).every(ownKeys(keyPrefix));
    const [record] = (await client.page({ key: Buffer.from(ownKey(keyPrefix, 'identity')), serializable }, signal)).records;
    const identity = record && firstRecordOf({ deleted: false, record });
    const { revision, raftIndex } = await client.status(signal);
    return { keyCount: Number(keys.count), ...(hasOnlyOwnKeys && { empty: true }), revision: String(revision), raftIndex, identity };
  });
}
