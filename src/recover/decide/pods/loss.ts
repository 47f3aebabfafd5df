/** Adds the volumes of a StatefulSet to the account of the writes that a command gives up. */
import { accountOf, unreadable } from '../../../restore/loss/account/account.ts';
import type { Evidence, GivenUp, History, LossAccount, OtherHistory } from '../../../restore/loss/account/types.ts';
import { contentOf, hasOldDataAside, podsWith } from './progress.ts';
import type { Histories, PastPodRun, PodFacts, RebuildVerdict, Written } from './types.ts';
import { diskOf, haveParted, isNewerLog, mayContain, newestFirst } from './volumes.ts';

const UNCOMPARED: Evidence = { kind: 'none', reason: 'its records were not compared with the kept data' };
const CURRENT_DATA: History = { kind: 'disk', name: 'the data of the pods', revision: undefined };
const OLD_DATA: History = { kind: 'disk', name: 'the old data', revision: undefined };

/** The account of steps that move no data. */
export const NO_LOSS = accountOf(CURRENT_DATA, []);

export function lossOf({ kept, others, omissions }: Histories): LossAccount {
  return accountOf(kept, others, omissions);
}

function historyOf({ name, claim, volume }: PodFacts, evidence: Evidence): OtherHistory {
  if (volume.kind === 'unknown') return { ...unreadable('disk', claim, volume.reason), remainsIn: 'its PersistentVolume' };
  if (volume.kind !== 'data') return { ...unreadable('member', name, 'its data is gone'), remainsIn: 'no known place' };
  const { revision, waiting, unfit, doubts } = volume.disk;
  const flaw = unfit === true ? `it is unusable: ${doubts.at(-1)}` : undefined;
  if (flaw !== undefined && revision === undefined) return unreadable('disk', claim, flaw);
  return { kind: 'disk', name: claim, revision, unapplied: waiting, evidence, flaw };
}

/** Someone may have started the pod since the last run. */
function uncomparedOf(pod: PodFacts): OtherHistory {
  return { ...historyOf(pod, UNCOMPARED), isWritable: pod.isRunning };
}

/** The verdict accounts for the data on the builder's volume, and with it for every volume that it contains. */
export function rebuildHistoriesOf(builder: PodFacts, pods: readonly PodFacts[], { histories, comparisons }: RebuildVerdict): Histories {
  const own = diskOf(builder);
  const volumes = pods.flatMap((pod) => {
    const disk = diskOf(pod);
    if (own === undefined || disk === undefined) return [historyOf(pod, UNCOMPARED)];
    if (pod === builder) return [];
    const evidence = comparisons[pod.name] ?? UNCOMPARED;
    const isContained = evidence.kind === 'same' && mayContain(own, disk) && !isNewerLog(disk, own);
    if (isContained) return [];
    // The comparison was with the builder's volume, which says nothing about a backup.
    return [historyOf(pod, histories.kept.kind === 'disk' ? evidence : UNCOMPARED)];
  });
  return { ...histories, others: [...volumes, ...histories.others] };
}

/** What was confirmed still holds. The volumes that may have changed since add to it. */
export function resumeLossOf(run: PastPodRun, touched: readonly PodFacts[]): LossAccount {
  const changed = touched.filter((pod) => contentOf(pod, run) === 'advanced' || pod.volume.kind === 'unknown' || pod.isRunning);
  const others = [...changed.map(uncomparedOf), ...run.histories.others];
  return withEarlier(lossOf({ ...run.histories, others }), run.resumeLoss);
}

/** Adds the writes that an interrupted run has found. It may have moved them aside, where this run does not see them. */
function withEarlier(loss: LossAccount, earlier: LossAccount | undefined): LossAccount {
  const isListed = ({ kind, name, until }: GivenUp): boolean =>
    loss.givenUp.some((each) => each.kind === kind && each.name === name && each.until === until);
  const found = (earlier?.givenUp ?? []).filter((each) => each.kind === 'source' || isOnReadableDisk(each));
  const all = [...loss.givenUp, ...found.filter((each) => !isListed(each))];
  const { lost = [], unknown = [] } = Object.groupBy(all, ({ certainty }) => certainty);
  const givenUp = [...lost, ...unknown];
  return { ...loss, verdict: givenUp[0]?.certainty ?? 'none', givenUp };
}

/** Whether these writes can be saved from the data that is moved aside. Without a revision, it cannot be read. */
export function isOnReadableDisk({ kind, until }: GivenUp): boolean {
  return kind === 'disk' && until !== null;
}

/** The members of the new cluster have the same writes, so this one stands for all that have not parted from it. */
export function newestBuiltOf(run: PastPodRun, pods: readonly PodFacts[]): PodFacts | undefined {
  return newestFirst(podsWith('new', pods, run))[0];
}

/** @param stored the backups and the change log of the new cluster */
export function undoLossOf(run: PastPodRun, pods: readonly PodFacts[], stored: readonly OtherHistory[], written: Written): LossAccount {
  const newest = newestBuiltOf(run, pods);
  const isWritable = podsWith('new', pods, run).some(({ isRunning }) => isRunning);
  const built = newest === undefined ? [] : [{ ...historyOf(newest, evidenceSinceStart(run, written)), isWritable }];
  const reached = BigInt(built[0]?.revision ?? 0);
  const onlyStored = stored.filter(({ revision }) => revision === undefined || BigInt(revision) > reached);
  const unread = podsWith('none', pods, run).filter(({ name, isRunning }) => name in run.oldData || isRunning);
  const source = returnsSource(run, pods) ? [] : [sourceOf(run)];
  const parted = podsWith('new', pods, run).filter((pod) => newest !== undefined && haveParted(pod, newest));
  const others = [...built, ...onlyStored, ...[...parted, ...unread].map(uncomparedOf), ...source];
  const omissions = written.kind === 'counted' ? written.omissions : [];
  return withEarlier(accountOf(OLD_DATA, others, omissions), run.undoLoss);
}

/** etcd-warden writes a few keys of its own, so the count of the clients' keys decides if there is one. */
function evidenceSinceStart({ restoreRecord }: PastPodRun, written: Written): Evidence {
  if (written.kind === 'counted' && written.omissions.length === 0) return { kind: 'contained' };
  return restoreRecord === undefined ? UNCOMPARED : { kind: 'forked', after: restoreRecord.revision };
}

/** Clients can write to a volume between the confirmation and the stop, so only the build knows its last revision. */
function sourceOf({ histories: { kept }, restoreRecord }: PastPodRun): OtherHistory {
  if (kept.kind !== 'disk') return { ...kept, evidence: UNCOMPARED };
  const revision = restoreRecord?.raisedFrom ?? restoreRecord?.revision ?? kept.revision;
  return { ...kept, name: `the source on ${kept.name}`, revision, evidence: UNCOMPARED };
}

/** Unless the old data includes the source of the recovery, it may lack writes that the recovery has brought back. */
function returnsSource(run: PastPodRun, pods: readonly PodFacts[]): boolean {
  if (run.rebuild.source.kind !== 'disk') return false;
  return pods.some((pod) => pod.name === run.builder && (hasOldDataAside(pod, run) || contentOf(pod, run) === 'old'));
}

/** The helper pod of a member whose volume cannot be read sees an empty directory. */
export function repairLossOf(pod: PodFacts, loss: LossAccount): LossAccount {
  if (pod.volume.kind !== 'unknown') return loss;
  const kept = { ...loss.kept, revision: loss.kept.revision ?? undefined };
  return accountOf(kept, [historyOf(pod, UNCOMPARED)], loss.givenUp);
}
