/** Lists the instances that a recovery can mean, including bare processes and containers, whether they run or not. */
import { createHash } from 'node:crypto';
import { join } from 'node:path';
import { hasData } from '../../data-dir/data-dir.ts';
import { resolveLinks } from '../../data-dir/paths.ts';
import { listNames } from '../../data-dir/set-aside.ts';
import { refused } from '../../errors.ts';
import { partOf } from '../../kubernetes/json.ts';
import { JOURNAL_DIRECTORY, readJournalFile } from '../../platform/attempts/journals.ts';
import { type ContainerFiles, findContainer } from '../../platform/instances/containers.ts';
import { isSameFile } from '../../platform/instances/files.ts';
import { describeInstance, readIdentity } from '../../platform/instances/list.ts';
import { isForeign } from '../../platform/instances/match.ts';
import type { EtcdInstance, Launch } from '../../platform/instances/types.ts';
import { hasAmbiguousIdentity, identifyOwnEtcd } from '../../restore/own-etcd.ts';
import { isStandaloneContainer } from '../../util/container.ts';
import { isUnfinished } from '../decide/progress.ts';
import { readJournal, type SavedJournal } from '../journal.ts';
import { type DeadEtcdHints, findDeadEtcd } from './dead-etcd.ts';
import { isManaged, isRecoverable, isUsed, type MemberChoice, selectNamed } from './local-member.ts';
import type { OperatedMember } from './types.ts';

export interface Candidate extends EtcdInstance {
  /** What a journal remembers of an etcd that the host no longer shows. */
  readonly remembered?: OperatedMember | undefined;
  /** It has a journal that this command would continue or undo. */
  readonly hasJournal?: boolean;
}

export interface CandidateSearch {
  readonly wanted: MemberChoice;
  /** What tells this cluster's etcd from a neighbor with the same names and IDs. */
  readonly evidence: Parameters<typeof identifyOwnEtcd>[0];
  readonly hints: DeadEtcdHints;
  /** `--platform plain`: an operator stops and starts etcd, whatever runs it. */
  readonly isPlain: boolean;
  /** An undo means an etcd that has a journal. */
  readonly isUndo: boolean;
  /** Whether to look for a bare process that has exited, if the host shows no other etcd. */
  readonly findsDead: boolean;
}

const PLAIN_LABEL = 'the etcd process';

export function isOperated({ platform }: Pick<EtcdInstance, 'platform'>): boolean {
  return platform === 'plain' || platform === 'docker';
}

/** Those that may be another cluster's have `isUnproved`. */
export async function listCandidates(search: CandidateSearch, context: Parameters<typeof identifyOwnEtcd>[1]): Promise<Candidate[]> {
  const { instances } = await identifyOwnEtcd(search.evidence, context);
  const journals = await readOperatedJournals();
  const telling = instances.filter((instance) => !(search.isPlain && hidesDataDir(instance)));
  const shown = withoutRepeats(await Promise.all(telling.map((instance) => asCandidate(instance, journals, search))));
  const vanished = journals.filter(
    ({ member }) => !shown.some(({ platform, unit }) => platform === member.platform && unit === member.unit),
  );
  const candidates = [...shown, ...(await Promise.all(vanished.filter(isUnfinished).map(recall)))];

  const named = await selectNamed(candidates, search.wanted);
  const proved = named.filter((each) => each.isUnproved !== true && isUsed(each));
  // Halfway through a recovery, the data proves nothing. But a journal can be a neighbor's, so it yields to the backups.
  const isBackedUp = (each: Candidate): boolean => isOperated(each) && (!search.isUndo || each.hasJournal === true);
  const trustsJournals = search.evidence.catalog === undefined || !proved.some(isBackedUp);
  const trusted = candidates.filter(({ isUnproved, hasJournal }) => isUnproved !== true || (trustsJournals && hasJournal === true));
  const eligible = named.filter((each) => trusted.includes(each) && isUsed(each));
  // An etcd that has lost its data has no evidence. So only evidence for another one rules it out.
  const haveEvidence = await Promise.all(eligible.map((each) => hasEvidence(each, context.signal)));
  if (haveEvidence.includes(true)) return trusted.map(asProved);
  if (eligible.length > 0) return candidates;

  // A package leaves a unit that was never used. It must not hide an etcd that a flag or a journal names.
  const recalled = await selectNamed(await recallFinished(vanished, shown), search.wanted);
  if (recalled.length > 0 && (search.isUndo || named.length === 0)) return recalled.map(asProved);
  const hasOthers = search.wanted.dataDir === undefined ? candidates.length > 0 : named.length > 0;
  if (hasOthers || !search.findsDead || isStandaloneContainer()) return candidates;

  // Beside another etcd, an empty --data-dir is more likely a typo. It must not create a second instance of a member.
  const { dataDir = '', peerUrls } = search.hints;
  if (shown.some(isUsed) && peerUrls.length === 0 && !(await hasData(dataDir))) return candidates;
  const dead = await findDeadEtcd(search.hints, context.signal);
  const isDefined = shown.some(({ effective }) => effective.name === dead?.name && effective.peerUrls.join() === dead?.peerUrls.join());
  if (dead === undefined || isDefined) return candidates;
  return [...candidates, await stoppedInstanceOf({ platform: 'plain', label: PLAIN_LABEL, unit: await unitOf(dead) }, dead)];
}

/** Of the trusted candidates, those with a distinct identity have passed no test. */
async function hasEvidence(trusted: Candidate, signal: AbortSignal): Promise<boolean> {
  return isOperated(trusted) && (trusted.hasJournal === true || hasAmbiguousIdentity(trusted, signal, '/'));
}

/** A stopped unit whose script sets the directory. A journal, a flag or a backup has to name it. */
function hidesDataDir({ platform, pid, effective }: EtcdInstance): boolean {
  return platform === 'systemd' && pid === undefined && effective.dataDir === undefined;
}

/** A supervisor can leave several containers on the same data. The one that runs stands for them. */
function withoutRepeats(candidates: readonly Candidate[]): Candidate[] {
  const groups = Map.groupBy(candidates, (each) => (each.platform === 'plain' && each.effective.dataDir !== undefined ? each.unit : each));
  return [...groups.values()].map((group) => group.find(({ pid }) => pid !== undefined) ?? group[0]!);
}

/** @throws WardenError `refused` */
export function refuseUnproved(instance: Candidate): void {
  if (instance.isUnproved !== true) return;
  throw refused(
    `nothing shows that ${describeInstance(instance)} belongs to this cluster. Unrelated etcds can even have the same name, URLs and IDs`,
    `name the store of its backups with --from. If you are sure, add --data-dir ${instance.effective.dataDir ?? 'DIRECTORY'}`,
  );
}

async function asCandidate(found: EtcdInstance, journals: readonly SavedJournal[], search: CandidateSearch): Promise<Candidate> {
  const { isUnproved, ...instance } = found;
  const sharing = await selectSharingData(journals, instance);
  const { platform, unit, label } = (await findRunToFollow(instance, sharing, search))?.member ?? (await ownerOf(instance, search));
  if (!isOperated({ platform })) return instance;

  const journal = sharing.find(({ member }) => member.platform === platform && member.unit === unit);
  const hasJournal = journal !== undefined && (search.isUndo || isUnfinished(journal));
  const isSuccessor = journal?.successor !== undefined && journal.successor === instance.identity?.clusterId;
  const holdsOtherCluster = search.wanted.dataDir === undefined && !isSuccessor && isForeign(instance, search.wanted);
  const isInDoubt = isUnproved === true || holdsOtherCluster;
  const next = platform === 'docker' && instance.next?.complete === true ? instance.next : instance.effective;
  return { ...instance, platform, label, ...(unit !== undefined && { unit }), next, hasJournal, ...(isInDoubt && { isUnproved: true }) };
}

/**
 * An interrupted run goes on with its journal, whatever the flags are, and however etcd was started since. An undo
 * means the last run. If an operator stopped and started etcd for that one, that works whatever runs etcd now.
 */
async function findRunToFollow(
  instance: EtcdInstance,
  sharing: readonly SavedJournal[],
  { isUndo }: CandidateSearch,
): Promise<SavedJournal | undefined> {
  const own = isRecoverable(instance) && isManaged(instance) ? await readJournal(instance).catch(() => undefined) : undefined;
  const runs = [...sharing, ...(own === undefined ? [] : [own])].toSorted((a, b) => a.stamp.localeCompare(b.stamp));
  const unfinished = runs.findLast(isUnfinished);
  if (unfinished !== undefined || !isUndo) return unfinished;
  const isUsable = ({ member }: SavedJournal): boolean =>
    member.platform === 'plain' || (member.platform === instance.platform && member.unit === instance.unit);
  return runs.findLast(isUsable);
}

function asProved(candidate: Candidate): Candidate {
  const { isUnproved: _isUnproved, ...proved } = candidate;
  return proved;
}

async function selectSharingData(journals: readonly SavedJournal[], { effective: { dataDir } }: EtcdInstance): Promise<SavedJournal[]> {
  if (dataDir === undefined) return [];
  const areSame = await Promise.all(journals.map(({ member }) => isSameFile('/', member.dataDir, dataDir)));
  return journals.filter((_, index) => areSame[index]);
}

type Owner = Pick<EtcdInstance, 'platform' | 'unit' | 'label'>;

async function ownerOf(instance: EtcdInstance, { isPlain }: CandidateSearch): Promise<Owner> {
  const { platform, unit = '' } = instance;
  const isTransient = platform === 'docker' && isReplacedAfterStop(await findContainer(unit));
  const isOverridden = isPlain && ['systemd', 'docker'].includes(platform);
  if (platform !== 'plain' && !isTransient && !isOverridden) return instance;
  return { platform: 'plain', label: PLAIN_LABEL, unit: await unitOf(instance.effective) };
}

/** Swarm and Nomad start a new container in place of one that has stopped. */
const SCHEDULER_LABELS = ['com.docker.swarm.task.id', 'com.hashicorp.nomad.alloc_id'];

/** Then only an operator can stop and start etcd. After `docker run --rm`, a stop removes the container. */
function isReplacedAfterStop(container: ContainerFiles | undefined): boolean {
  const isScheduled = SCHEDULER_LABELS.some((label) => partOf(container?.config, 'Config', 'Labels', label) !== undefined);
  return isScheduled || container?.hostConfig['AutoRemove'] === true;
}

/** A process has no lasting name, so its data directory names its journal. */
async function unitOf({ dataDir = '/' }: Launch): Promise<string> {
  const path = await resolveLinks(dataDir);
  return createHash('sha256').update(path).digest('hex').slice(0, 12);
}

/** A finished journal shows nothing about a container that was removed since, or data that another definition uses now. */
async function recallFinished(vanished: readonly SavedJournal[], shown: readonly Candidate[]): Promise<Candidate[]> {
  const taken = (await Promise.all(shown.map((instance) => selectSharingData(vanished, instance)))).flat();
  const recalled: Candidate[] = [];
  for (const journal of vanished.filter((each) => !isUnfinished(each) && !taken.includes(each))) {
    const { platform, unit } = journal.member;
    if (platform === 'plain' || (await findContainer(unit)) !== undefined) recalled.push(await recall(journal));
  }
  return recalled;
}

async function recall({ member: { platform, unit, label, operated } }: SavedJournal): Promise<Candidate> {
  return {
    ...(await stoppedInstanceOf({ platform, unit, label }, operated!.launch)),
    remembered: operated,
    hasJournal: true,
    isUnproved: true,
  };
}

async function stoppedInstanceOf(owner: Owner, launch: Launch): Promise<EtcdInstance> {
  const identity = launch.readAt && (await readIdentity(launch.readAt));
  return { ...owner, next: launch, effective: launch, identity, running: undefined, pid: undefined, conflict: undefined };
}

/** A journal that cannot be read is reported once its etcd has been chosen. */
async function readOperatedJournals(): Promise<SavedJournal[]> {
  const names = await listNames(JOURNAL_DIRECTORY).catch(() => []);
  const paths = names.filter((name) => /^(?:plain|docker)-.*\.json$/.test(name)).map((name) => join(JOURNAL_DIRECTORY, name));
  const journals = (await Promise.all(paths.map((path) => readJournalFile(path).catch(() => undefined)))) as (SavedJournal | undefined)[];
  return journals.filter((journal): journal is SavedJournal => journal?.member?.operated !== undefined);
}
