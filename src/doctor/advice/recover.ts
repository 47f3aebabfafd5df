/** Advice for bringing etcd back: starting a member, or restoring a cluster that nothing else can save. */
import { labelOf, mayBeHung } from '../../etcd/cluster/cluster-view.ts';
import { majority, votersOf } from '../../etcd/cluster/voters.ts';
import type { Member } from '../../etcd/types.ts';
import { PLATFORM_TABLE } from '../../platform/platform-table.ts';
import { mayRecover, type MemberSetup, setupFor } from '../../platform/platform.ts';
import { planCommand, viaKubectlExec } from '../../platform/statefulset/hosts.ts';
import { describeSource, isSurvivor } from '../../restore/candidates/rank.ts';
import { asFurtherWay, lineOf, type Step } from '../../step.ts';
import { COMPOSE_TUTORIAL, isStandaloneContainer } from '../../util/container.ts';
import { memberText } from '../../util/names.ts';
import { command } from '../../util/quote.ts';
import { locationOf } from '../rolling/command-builders.ts';
import type { AdviceFacts, Adviser } from './types.ts';

const LAST_RESORT = 'a restore replaces the whole cluster, so it is the last resort if the members cannot be started';
const ANSWER = 'the steps for every host; the command changes nothing';
const MANUAL_NOTE = 'docs/guides/restore.md has the steps';
const MAJORITY_LOST = 'only if a majority of the members is permanently lost';

/**
 * `recover` does the work wherever it can act. Elsewhere, its plan has the procedure.
 * @param where the host for `recover`, unless the facts name a survivor
 */
export function restoreSteps(facts: AdviceFacts, where = 'the host of one member'): Step[] {
  const { warden, host } = facts;
  const notes = newestDataNotes(facts);
  if (host?.platform === 'statefulset' && host.unit !== undefined) return restorePodsSteps(host.unit, facts, notes);
  if (canRecover(facts)) return [recoverStep(facts, notes, where)];
  const plan = { commands: [warden('recover', '--plan')], answer: ANSWER, notes: [...notes, ...composeNotes(facts)] };
  return [{ title: `${MAJORITY_LOST}: restore the cluster`, why: LAST_RESORT, ...plan, decision: true }];
}

function restorePodsSteps(pods: string, { hasStore, warden }: AdviceFacts, notes: readonly string[]): Step[] {
  const planner = warden('recover', '--plan', '--manifest', '-');
  const isOutside = viaKubectlExec(pods, planner) === planner;
  const imageNotes = isOutside ? ['if the StatefulSet has no etcd-warden container, add --image REGISTRY/etcd-warden:VERSION'] : [];
  // The Jobs of the plan read only backups.
  const plan = hasStore
    ? { commands: [planCommand(pods, planner)], answer: ANSWER, notes: imageNotes }
    : { commands: [], notes: [MANUAL_NOTE] };
  return [
    recoverPodsStep(pods, `${MAJORITY_LOST}: recover the cluster`, notes),
    {
      title: `${MAJORITY_LOST}, as an alternative: restore the cluster manually`,
      why: 'the plan needs etcd-warden only in the pods, but reads no volume',
      ...plan,
      decision: true,
    },
  ];
}

export function isUnderDocker({ host, docker }: AdviceFacts): boolean {
  if (host === undefined) return docker !== undefined || isStandaloneContainer();
  return host.platform === 'docker' || (host.platform === 'plain' && host.inside !== undefined);
}

/** `recover` needs etcd's container, and must run on its host. */
function needsComposeRestore(facts: AdviceFacts): boolean {
  return isUnderDocker(facts) && (facts.host?.local === undefined || isStandaloneContainer());
}

function canRecover(facts: AdviceFacts): boolean {
  return mayRecover(facts.host) && !needsComposeRestore(facts);
}

export function composeNotes(facts: AdviceFacts, source: readonly string[] = ['--latest']): string[] {
  const restore = command('restore', ...source, '--data-dir', 'DATA_DIR', '--replace');
  return needsComposeRestore(facts)
    ? [`under Docker Compose, stop etcd, and run \`${restore}\` in a container that has its volume: ${COMPOSE_TUTORIAL}`]
    : [];
}

/** Data is called the newest, or the only source, only if all stores and a member were searched. */
function newestDataNotes({ newest, unsearched }: AdviceFacts): string[] {
  if (newest === undefined) return [];
  const { best, sources, why } = newest;
  if (best !== undefined && unsearched !== undefined)
    return [`the newest data that was found: ${describeSource(best)}. A backup may be newer: ${unsearched}`];
  const hasOnlyStoredData = best !== undefined && !sources.some(isSurvivor);
  if (hasOnlyStoredData)
    return [`the newest data that was found: ${describeSource(best)}. No member could be compared, and their disks may have newer data`];
  return [`the newest available data: ${why}`];
}

/** @param unit `NAMESPACE/NAME`, whose namespace may be unknown */
export function recoverPodsStep(unit: string, title: string, notes: readonly string[] = []): Step {
  return {
    title,
    why: LAST_RESORT,
    where: 'a host with kubectl and etcd-warden',
    commands: [command('etcd-warden', 'recover', '--statefulset', unit.replace(/^\//, ''))],
    answer: 'what each PVC has, what it would do and what is lost, then a question',
    notes,
    decision: true,
  };
}

/** `--lost` is never part of the command: with it, the operator states that those hosts are off. */
function recoverStep({ view, newest, warden }: AdviceFacts, notes: readonly string[], where: string): Step {
  const voters = view === undefined ? [] : votersOf(view);
  const lost = voters
    .filter(({ reachable }) => !reachable)
    .map(labelOf)
    .toSorted();
  const running = voters.filter(({ reachable }) => reachable);
  const best = newest?.best?.kind === 'member' || newest?.best?.kind === 'disk' ? newest.best.name : undefined;
  const survivor = running.find((member) => labelOf(member) === best) ?? (running.length === 1 ? running[0] : undefined);
  const couldFormQuorum = lost.length > 0 && lost.length >= majority(voters.length);
  return {
    title: 'only if the members cannot be started: recover the cluster',
    why: LAST_RESORT,
    where: survivor === undefined ? where : locationOf(survivor),
    commands: [warden('recover')],
    answer: 'the data that it would use and what is lost, then a question. At the end, the command for each other host',
    notes: [
      ...notes,
      ...(couldFormQuorum ? [`first make sure that ${lost.join(', ')} stay off, and then confirm that with --lost ${lost.join(',')}`] : []),
    ],
    decision: true,
  };
}

/** The only voter cannot be replaced, because no other member has its data. */
export function onlyVoterSteps(condition: string, why: string, facts: AdviceFacts): Step[] {
  const { view, host, hasStore, warden, newestBackup } = facts;
  const backup = newestBackup ?? 'latest';
  const [only, another] = view?.listed === undefined ? [] : votersOf(view);
  if (only === undefined || another !== undefined || !hasStore) return [];
  const planner = warden('restore', newestBackup ?? '--latest', '--plan', ...(host?.platform === 'statefulset' ? ['--manifest', '-'] : []));
  const plan = {
    commands: [host?.platform === 'statefulset' ? planCommand(host.unit ?? '', planner) : planner],
    answer: ANSWER,
    decision: true,
  };
  const what = `restore ${memberText(labelOf(only))}, the only voter, from the newest intact backup`;
  const { dataDir, walDir } = host ?? {};
  const withLog =
    dataDir === undefined
      ? undefined
      : ['--from-data-dir', dataDir, ...(walDir === undefined ? [] : ['--from-wal-dir', walDir]), '--onto', backup];
  if (!canRecover(facts)) return [{ ...plan, title: `${condition}: ${what}`, why, notes: composeNotes(facts, [backup]) }];
  return [
    {
      title: `${condition}: ${what}`,
      why,
      where: locationOf(only),
      commands: [warden('recover', ...(withLog ?? [backup]))],
      notes:
        withLog === undefined
          ? []
          : [`its raft log adds the later writes. If that is refused, \`${warden('recover', backup)}\` uses the backup alone`],
      answer: 'what is lost, then a question',
      decision: true,
    },
    { ...plan, title: 'or restore it manually', why: 'the plan also works if `recover` refuses this host' },
  ];
}

/** A backup is kept as suspect if the database of the last available member is damaged. */
export const suspectSteps: Adviser = ({ steps = [] }, facts) => [
  ...steps,
  ...asFurtherWay(
    'if the next backup is suspect too',
    onlyVoterSteps('only if the next backup is suspect too', 'its database is then damaged, and no other member has the data', facts),
  ),
];

export function goBackCommandOf(source: readonly string[], facts: AdviceFacts): Pick<Step, 'where' | 'commands' | 'answer'> {
  const { host, warden } = facts;
  const answer = 'what the running cluster would lose, then a question';
  if (host?.platform === 'statefulset' && host.unit !== undefined) {
    const { where, commands } = recoverPodsStep(host.unit, '');
    return { where, commands: commands.map((line) => `${lineOf(line)} ${command(...source)}`), answer };
  }
  if (canRecover(facts)) return { where: 'the host of one member', commands: [warden('recover', ...source)], answer };
  return { commands: [warden('restore', ...source, '--plan')], answer: ANSWER };
}

export function startOrRestart(label: string, setup: MemberSetup | undefined, mayHang: boolean): Pick<Step, 'title' | 'commands'> {
  if (!mayHang) return { title: `start member ${label}`, commands: startCommands(setup) };
  return { title: `restart member ${label} if its host is up and no defragmentation is blocking it`, commands: restartCommands(setup) };
}

export function startStep(member: Member, { host, warden }: Pick<AdviceFacts, 'host' | 'warden'>): Step {
  const label = labelOf(member);
  const setup = host && setupFor(host, member.name);
  const { title, commands } = startOrRestart(label, setup, mayBeHung(member.error));
  const log = logCommand(setup);
  return {
    title,
    why: `${label} does not respond: ${member.error?.message ?? 'the reason is unknown'}`,
    isRoutine: true,
    where: locationOf(member),
    commands,
    notes: [
      log === undefined
        ? 'the member keeps its data. If it does not stay up, check its log: `etcd-warden doctor --log FILE`'
        : `the member keeps its data. If it does not stay up, check its log\n${log} | ${warden('doctor', '--log', '-')}`,
    ],
    // Only the user knows how this etcd is started.
    ...(commands.length === 0 ? { decision: true } : {}),
  };
}

/** A unit is usually called etcd, but a container of that name may be another project's. */
function isKnown(setup: MemberSetup | undefined): setup is MemberSetup {
  return setup !== undefined && (setup.platform !== 'docker' || setup.unit !== undefined);
}

export function startCommands(platform: MemberSetup | undefined): readonly string[] {
  return !isKnown(platform) ? [] : PLATFORM_TABLE[platform.platform].revive(platform.unit ?? 'etcd');
}

function restartCommands(platform: MemberSetup | undefined): readonly string[] {
  return !isKnown(platform) ? [] : PLATFORM_TABLE[platform.platform].restart(platform.unit ?? 'etcd');
}

export function logCommand(platform: MemberSetup | undefined): string | undefined {
  return platform && PLATFORM_TABLE[platform.platform].log(platform.unit ?? 'etcd');
}
