/** The rules about the data of a recovery: whether it has the right history, is the newest, or is intact and needs no recovery. */
import { describeSplit, howToEndSplit } from '../../etcd/cluster/split.ts';
import { memberArgument, memberText } from '../../util/names.ts';
import { hostOf } from '../../util/net/host.ts';
import { command } from '../../util/quote.ts';
import { isRunning, ownClusterOf } from './members.ts';
import { effectiveRunOf, isUnfinished } from './progress.ts';
import { Refusal } from './refusal.ts';
import type { Facts, Gather, GatheredFacts, HostFacts, SituationFacts } from './types.ts';

// Members that lost their data can form a new cluster with the old IDs, and pass the old revision. Only the history shows that.

type NamedHost = Pick<HostFacts, 'name' | 'dataDir' | 'isPod'>;

const EMPTIED = 'may have started without their data';

/** For a cluster with a quorum, which is no proof that all is well. */
export function findEmptiedQuorum(
  situation: Pick<SituationFacts, 'clusters' | 'own' | 'displaced' | 'reported' | 'stored'>,
  host: NamedHost,
): Refusal | undefined {
  const { own, displaced, reported, stored } = situation;
  if (displaced !== undefined) {
    const onDisk = `${host.dataDir} belongs to cluster ${displaced.clusterId}, at revision ${displaced.revision}`;
    return keepOwnData(`a different cluster has a quorum at revision ${reported}, but ${onDisk}`, host);
  }
  if (own !== undefined && own.revision > reported)
    return keepOwnData(
      `the cluster has a quorum, but only at revision ${reported}, and ${host.dataDir} is at revision ${own.revision}`,
      host,
    );
  if (stored === undefined || stored.isRestored) return undefined;
  const { clusterId } = ownClusterOf(situation);
  const isSameCluster = stored.clusterId === clusterId;
  const difference = isSameCluster ? `is at revision ${stored.revision}` : `is of cluster ${stored.clusterId}`;
  const running = stored.members.find(isRunning);
  return new Refusal(
    'other-history',
    `cluster ${clusterId} has a quorum at revision ${reported}, but the newest backup, ${stored.backupId}, ${difference}: the members ${EMPTIED}`,
    running === undefined || isSameCluster
      ? `to go back to that backup, add ${stored.backupId}. If the running cluster is right, run \`etcd-warden accept-cluster --reason data-checked\``
      : `${running.name} is still running: if it has the right data, add ${command('--endpoints', running.clientUrls.join(','))}`,
  );
}

/** A member whose data contradicts confirmed backups is the odd one, so the others may replace it. */
export function findOtherHistory({ own }: SituationFacts, { differs }: GatheredFacts['history'], host: HostFacts): Refusal | undefined {
  const isOddOne = own?.differsFromBackup !== undefined && own.isBackupUnconfirmed !== true;
  if (differs === undefined || isOddOne) return undefined;
  return keepOwnData(`${differs.member} has a different history than ${host.dataDir} (${differs.reason})`, host);
}

export function findContradictedBackup(
  { own }: SituationFacts,
  { name, dataDir, isPod, newestBackup = 'its ID' }: HostFacts,
): Refusal | undefined {
  if (own?.differsFromBackup === undefined) return undefined;
  return new Refusal(
    'other-history',
    `${dataDir} has a different history than the newest backup (${own.differsFromBackup}): the members ${EMPTIED}`,
    `to go back to that backup, add ${newestBackup}${isPod === true ? '' : '; `recover` on a host that kept its data may find newer writes'}. If the data of ${memberText(name)} is right, run \`etcd-warden accept-cluster\`, or without a quorum add ${command('--from-data-dir', dataDir)}`,
  );
}

/** Each of these clusters has a quorum of its own, and only an operator knows whose writes matter. */
export function findTwins({ twins = [] }: SituationFacts, host: HostFacts): Refusal | undefined {
  const { name, dataDir } = host;
  if (twins.length === 0) return undefined;
  return new Refusal(
    'other-history',
    describeSplit(twins, name),
    `${howToEndSplit(`add ${command('--from-data-dir', dataDir)}`)}. If the others are still one cluster, and are right, ${toReplace(host)} with their --endpoints`,
  );
}

/** A backup is named by its ID, because `--latest` means another one after the next backup. */
export function sourceChoices({ dataDir, newestBackup }: Pick<HostFacts, 'dataDir' | 'newestBackup'>): string {
  const backup = newestBackup === undefined ? 'the ID of a backup' : `${newestBackup} for the newest backup`;
  return `${backup}, or ${command('--from-data-dir', dataDir)}`;
}

function keepOwnData(found: string, host: NamedHost): Refusal {
  return new Refusal(
    'other-history',
    `${found}: the other members ${EMPTIED}`,
    `to recover from the data of ${memberText(host.name)}, add ${command('--from-data-dir', host.dataDir)}. If they are right, ${toReplace(host)}`,
  );
}

/** Says how the operator gives up the data of this member. */
export function toReplace({ name, isPod }: NamedHost): string {
  return isPod === true ? `add ${command('--lost', name)}` : `use \`${command('etcd-warden', 'member', 'replace', memberArgument(name))}\``;
}

// The rules for a member that is down although its data is intact.

/**
 * Refuses to replace the data if something else keeps etcd down. New data fixes no wrong flag, and a member that is
 * removed for it never returns.
 * @param toGoOn how the operator overrules the refusal
 */
export function findFaultBesideData(facts: Facts, toGoOn: string): Gather | Refusal | undefined {
  const { host, diagnosis } = facts;
  if (!canUseOwnData(facts)) return undefined;
  if (diagnosis === undefined) return { action: 'gather', fact: 'diagnosis' };
  const { fault } = diagnosis;
  if (fault === undefined) return undefined;
  const seeDoctor = host.isPod === true ? '' : '`etcd-warden doctor` shows all steps. ';
  return new Refusal(
    'data-intact',
    `the data of ${memberText(host.name)} is intact, but ${fault.message}`,
    `${fault.fix}. ${seeDoctor}To replace the data anyway, ${toGoOn}`,
  );
}

/** Whether it is safe, and may be enough, to start etcd. */
export function isOnlyStopped(facts: Facts): boolean {
  const { host, journal, diagnosis } = facts;
  if (!canUseOwnData(facts) || diagnosis?.isDataGone === true) return false;
  // With `--force-new-cluster`, a start would remove all other members.
  if (host.forcesNewCluster) return false;
  if (isUnfinished(effectiveRunOf(journal))) return false;
  return !host.isStarted;
}

function canUseOwnData({ host, situation }: Facts): boolean {
  const isIntact = situation?.own?.isIntact === true && host.hasDamagedFiles !== true;
  return isIntact && host.controlPlane === undefined;
}

// Keeps a recovery from using older data than a running member has.

export interface RunningMember {
  readonly name: string;
  readonly endpoint: string;
  readonly revision: bigint;
  readonly raftTerm: bigint;
  /** Its commit index. */
  readonly raftIndex: bigint;
}

export interface LocalLog {
  /** The term and index of the last entry. */
  readonly term: bigint;
  readonly index: bigint;
  /** The highest index that the member knows to be committed. */
  readonly commit: bigint;
}

/**
 * A status shows the current term and the commit index, not the last entry. Terms rise with every failed election, so
 * they alone would make two survivors send the operator to each other. A later term only means that the uncommitted end
 * of the local log may have been overwritten.
 */
export function hasNewerLog({ raftTerm, raftIndex }: Pick<RunningMember, 'raftTerm' | 'raftIndex'>, local: LocalLog): boolean {
  return raftIndex > local.index || (raftTerm > local.term && raftIndex > local.commit);
}

/** @param own the log of this host's member if that is the source, else the revision of the source */
export function findNewerMember(others: readonly RunningMember[], own: LocalLog | bigint): Refusal | undefined {
  const newer = others.filter((other) => (typeof own === 'bigint' ? other.revision > own : hasNewerLog(other, own)));
  const [newest] = newer.toSorted((a, b) => Number(b.raftIndex - a.raftIndex));
  if (newest === undefined) return undefined;
  const { name, raftIndex, raftTerm, endpoint } = newest;
  return newerElsewhere(`${name}, at index ${raftIndex} in term ${raftTerm},`, `${name} (${hostOf(endpoint)})`);
}

export function newerElsewhere(what: string, host: string): Refusal {
  return new Refusal(
    'newer-elsewhere',
    `${what} has newer data than this host`,
    `run \`etcd-warden recover\` on ${host}. To use older data anyway, name it: a backup ID, --at, or --from-data-dir`,
  );
}
