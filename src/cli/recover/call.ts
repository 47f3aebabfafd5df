/** What the modes of `recover` share: the screen, the confirmation, the form of the result, and the stores. */
import { loadIdentities } from '../../archive/age/age.ts';
import type { ClusterConfig } from '../../config/types.ts';
import { ERRORS, usageError, WardenError } from '../../errors.ts';
import { accessOf } from '../../etcd/client/access.ts';
import type { ProcedureOutcome } from '../../member/procedure.ts';
import { type RecoverContext, withCluster } from '../../recover/context.ts';
import { resolveLost } from '../../recover/decide/lost-flag.ts';
import { findUndeclared } from '../../recover/decide/quorum.ts';
import type { OldCluster, OldMember } from '../../recover/decide/types.ts';
import type { LocalMember } from '../../recover/host/types.ts';
import type { HostRun } from '../../recover/run/perform.ts';
import type { LossAccount } from '../../restore/loss/account/types.ts';
import type { RestoreInputs } from '../../restore/prepare/prepare.ts';
import { type Step, stepJson } from '../../step.ts';
import { ETCD_ACCESS_FLAGS, givenFlags } from '../../suggest/given-flags.ts';
import { memberText } from '../../util/names.ts';
import { command } from '../../util/quote.ts';
import { durationOption, flagOf, type CommandResult } from '../command.ts';
import { lostRow, showBeforeActing } from '../output/loss.ts';
import { confirm, terminalInput } from '../output/prompt.ts';
import { briefStepsText, stepsText } from '../output/steps.ts';
import { fields, labelled, render, type Text, unwrapped, verbatim } from '../output/text.ts';
import { rerunWithSource } from '../rerun.ts';
import type { RestoreInvocation } from '../restore/flags.ts';
import { narrow } from '../restore/plan-text.ts';
import { hasStores, latestGuardFor, settingsForFile, storesNamed, withCatalog, withChangeStores } from '../selection.ts';
import type { RecoverInvocation } from './flags.ts';

export interface Call extends HostRun {
  readonly invocation: RecoverInvocation;
}

/** What a screen and a result need of a call. */
export interface Subject extends Pick<Call, 'invocation'> {
  readonly context: Pick<RecoverContext, 'signal'> & { readonly cluster: { readonly name: string } };
  readonly member: Pick<LocalMember, 'name' | 'platform' | 'dataDir'>;
}

export const SOURCE_OPTIONS = ['latest', 'at', 'revision', 'fromDataDir', 'onto'] as const;

/** In `recover`, --member selects a member of this host, not the members to restore. */
export function asRestore(invocation: RecoverInvocation): RestoreInvocation {
  return { ...invocation, options: { ...invocation.options, member: undefined } };
}

/** Returns the source as the operator named it, or an empty string. */
export function namedSourceOf(invocation: RecoverInvocation): string {
  return command(...sourceArgsOf(invocation));
}

export function sourceArgsOf({ arguments: args, options }: RecoverInvocation): string[] {
  const flags = SOURCE_OPTIONS.flatMap((name) => {
    const value = options[name];
    return value === undefined ? [] : [`--${flagOf(name)}`, ...(typeof value === 'string' ? [value] : [])];
  });
  return [...args.slice(0, 1).filter(Boolean), ...flags];
}

/** Returns the flags that a command on another host needs to reach the members. */
export function remoteFlagsOf({ options }: RecoverInvocation): string[] {
  const given = { directory: process.cwd(), stores: [] };
  const selection = options.config === undefined && options.cacert !== undefined ? [] : ['config', 'cluster'];
  return [...givenFlags(options, 'call', selection, given), ...givenFlags(options, 'cluster', ETCD_ACCESS_FLAGS, given)];
}

export const START_MAY_SUFFICE =
  "this host's data is intact, and etcd is only stopped. Starting it here and on the other hosts may be enough, and loses nothing";

/** From here on, the loss of the terminal does not end the command. */
export function ignoreHangup(): void {
  process.on('SIGHUP', () => undefined);
}

export interface Screen {
  readonly action: 'rebuild' | 'repair' | 'join' | 'undo';
  /** What to try instead. It comes before everything else. */
  readonly first?: string | undefined;
  readonly headline: string;
  /** Its row follows those that say what was found, and which data is used. */
  readonly loss: LossAccount;
  readonly facts: readonly (readonly [name: string, value: Text])[];
  readonly details?: Text;
  readonly warnings: readonly string[];
  readonly steps: readonly { readonly name: string; readonly title: string }[];
  readonly json: Readonly<Record<string, unknown>>;
}

/** These steps of a rebuild give up nothing and interrupt nothing, so only a dry run lists them. */
const ROUTINE_STEPS = new Set([
  'configure',
  'check',
  'start-etcd',
  'start-clients',
  'record',
  'restart-kubelet',
  'register-node',
  'publish',
  'resume-gitops',
  'backup',
]);

function stepLinesOf({ action, steps }: Screen, isDryRun: boolean): string[] {
  const isBrief = action === 'rebuild' && !isDryRun && steps.some(({ name }) => name === 'restore');
  const titles = steps.filter(({ name }) => !isBrief || !ROUTINE_STEPS.has(name)).map(({ title }) => title);
  if (isBrief) titles.push('check the data, and start everything again (see --dry-run)');
  return titles.map((title, index) => `${`${index + 1}.`.padEnd(titles.length > 9 ? 3 : 2)} ${title}`);
}

export function screenText(screen: Screen, isDryRun: boolean): Text {
  const { first, headline, facts, loss, details, warnings } = screen;
  const lostAt = facts.findLastIndex(([name]) => name === 'found' || name === 'data') + 1;
  const rows = facts.toSpliced(lostAt, 0, lostRow(loss));
  const plan = stepLinesOf(screen, isDryRun);
  return [
    first !== undefined && [labelled('note', [first]), ''],
    headline,
    '',
    fields([...rows, ['steps', plan.length === 0 ? undefined : plan]]),
    '',
    details,
    labelled('warning', warnings),
  ];
}

function jsonOf({ member, context, invocation }: Subject, { action, steps, json, loss }: Screen): Record<string, unknown> {
  const { name, platform, dataDir } = member;
  return {
    action,
    dryRun: invocation.options.dryRun === true,
    cluster: context.cluster.name,
    member: { name, platform, dataDir },
    ...json,
    loss,
    plan: steps.map((step) => ({ step: step.name, what: step.title })),
  };
}

export interface Question {
  /** Completes `confirmation required: ...`. */
  readonly what: string;
  /** A resume repeats its command, so `--lost` may name members that have started since. */
  readonly isResumed?: boolean;
  /** The members that have to be declared off, and the clusters in which `--lost` is looked up. */
  readonly undeclared?: readonly OldMember[];
  readonly clusters?: readonly OldCluster[];
  /** Replaces `undeclared`. */
  readonly findRefusal?: (lost: readonly OldMember[]) => WardenError | undefined;
}

type Answer =
  | { readonly kind: 'dry-run'; readonly result: CommandResult }
  /** `lost`: the members that the operator has declared off. */
  | { readonly kind: 'confirmed'; readonly lost: readonly OldMember[] };

/** Shows the screen, and prompts for the lost members and the confirmation. */
export async function confirmScreen(
  call: Subject,
  screen: Screen,
  { what, undeclared = [], clusters = [], isResumed = false, findRefusal = (lost) => findUndeclared(undeclared, lost) }: Question,
): Promise<Answer> {
  const { invocation, context } = call;
  const { options, output, json } = invocation;
  let lost = clusters.length === 0 ? [] : resolveLost(options.lost ?? [], clusters, isResumed);
  let refusal = findRefusal(lost);
  if (options.dryRun === true) return { kind: 'dry-run', result: dryRunResult(call, screen, refusal) };
  if (!json) showBeforeActing(invocation, screenText(screen, false), screen.loss);
  const readInput = json || options.yes === true ? undefined : terminalInput(context.signal);
  if (refusal !== undefined && readInput !== undefined) {
    // This clears the progress line.
    await output.write('');
    const typed = await readInput(`${refusal.message}. If they are off and stay off, type their names:`);
    lost = [...lost, ...resolveLost([typed], clusters)];
    refusal = findRefusal(lost);
  }
  if (refusal !== undefined) throw refusal;
  await confirm(invocation, what, `${what}? Nothing is deleted.`);
  ignoreHangup();
  return { kind: 'confirmed', lost };
}

function dryRunResult(call: Subject, screen: Screen, refusal: WardenError | undefined): CommandResult {
  return {
    exitCode: refusal === undefined ? 0 : ERRORS.refused.exit,
    json: {
      ...jsonOf(call, screen),
      outcome: refusal === undefined ? 'planned' : 'refused',
      warnings: screen.warnings,
    },
    text: [
      screenText(screen, true),
      refusal === undefined ? 'dry run: nothing was changed' : `REFUSED: ${refusal.message}; ${refusal.hint}`,
    ],
  };
}

/** A log shows each finished step at once too, because the command may wait for other hosts. */
export function stepProgressOf({ context, output, options }: RecoverInvocation): RecoverContext['progress'] {
  return (event) => {
    if (event.finished !== true || output.live || options.quiet === true) context.progress(event);
    else output.err(render(event.message, output.errWidth));
  };
}

export interface Ending {
  readonly summary: string;
  readonly details?: Text;
  readonly next: readonly Step[];
  readonly later: readonly Step[];
  /** Replaces the later steps on the screen, if the manual has them. */
  readonly laterSummary?: string | undefined;
  /** Where the old data is. */
  readonly kept: readonly string[];
  /** Only JSON has its command: on a screen it could be pasted together with the urgent steps. */
  readonly cleanUp: readonly Step[];
  readonly isPartial: boolean;
  readonly json: Readonly<Record<string, unknown>>;
}

export function resultOf(call: Subject, screen: Screen, { steps, warnings }: ProcedureOutcome, ending: Ending): CommandResult {
  const { next } = ending;
  return {
    exitCode: ending.isPartial ? ERRORS.partial.exit : 0,
    json: {
      ...jsonOf(call, screen),
      ...ending.json,
      outcome: 'done',
      steps,
      warnings: [...screen.warnings, ...warnings],
      next: next.map(stepJson),
      later: [...ending.later, ...ending.cleanUp].map(stepJson),
    },
    // The result leads. What is urgent comes last, where a terminal shows it.
    text: [
      '',
      ending.summary,
      ending.details,
      ending.kept.length > 0 &&
        `the old data is in ${ending.kept.join(' and ')}, unencrypted: keep it for a few days, for \`recover --undo\``,
      labelled('warning', warnings),
      laterText(ending),
      next.length > 0 && ['', 'what to do next:', briefStepsText(next)],
    ],
  };
}

function laterText({ later, laterSummary }: Ending): Text {
  if (later.length === 0) return undefined;
  return laterSummary === undefined ? ['', 'for later:', briefStepsText(later)] : ['', `for later: ${laterSummary}`];
}

/** For a run that has nothing to do. */
export function healthyResult({ member, context, invocation }: Subject, summary: string, notes: readonly string[]): CommandResult {
  const { name, platform, dataDir } = member;
  const dryRun = invocation.options.dryRun === true;
  return {
    json: {
      action: 'none',
      outcome: 'healthy',
      dryRun,
      cluster: context.cluster.name,
      member: { name, platform, dataDir },
      warnings: notes,
    },
    text: [summary, notes.map(unwrapped)],
  };
}

const STATE_TEXT: Readonly<Record<OldMember['state'], string>> = {
  self: 'this host',
  responds: 'running',
  listens: 'running, but does not report its status',
  stopped: 'its host refuses connections',
  unknown: 'does not respond',
  replaced: 'another cluster runs at its address',
};

export function membersText({ members }: OldCluster): Text {
  const labelOf = ({ name, peerUrls, learner }: OldMember): string => `${memberText(name)} (${peerUrls[0]}${learner ? ', learner' : ''})`;
  // Members that run need no attention, so they share a line.
  const groups = Map.groupBy(members, (member) => (member.state === 'responds' ? member.state : member));
  return Array.from(groups.values(), (group) => `${group.map(labelOf).join(', ')}: ${STATE_TEXT[group[0]!.state]}`);
}

export function clusterJson({ clusterId, members }: OldCluster): Record<string, unknown> {
  return {
    clusterId: clusterId ?? null,
    members: members.map(({ name, id, peerUrls, learner, state }) => ({ name, id, peerUrls, learner, state })),
  };
}

export function stepsResult(headline: string, steps: readonly Step[], outcome: 'planned' | 'healthy' = 'planned'): CommandResult {
  return { json: { outcome, steps: steps.map(stepJson) }, text: narrow([headline, '', stepsText(steps)]) };
}

// Opens the stores and the keys for `recover`, on a host or in a helper pod.

const DEFAULT_WAIT_MS = 30 * 60_000;

export type Backups = Pick<RestoreInputs, 'stores' | 'catalog' | 'changeStores' | 'guardLatest'>;

/**
 * A survivor recovers without the stores, so they are required only for a source that is in them.
 * @param rerun formats the operator's command, if this process runs another
 */
export async function withReachableStores(
  invocation: RecoverInvocation,
  warn: (message: string) => void,
  work: (settings: ClusterConfig, backups: Backups) => Promise<CommandResult>,
  rerun?: RestoreInputs['rerun'],
): Promise<CommandResult> {
  const { options, loaded } = invocation;
  const unclear = usageError('the configuration does not show which cluster to recover', 'choose one with --cluster');
  const withoutStores = (): Promise<CommandResult> => {
    const settings = settingsForFile(loaded);
    if (settings === undefined || (loaded.selected.cluster === undefined && Object.keys(loaded.config.clusters).length > 1)) throw unclear;
    return work(settings, { stores: [], catalog: undefined });
  };
  if (!hasStores(loaded)) return withoutStores();
  let isListed = false;
  const fromStores = withCatalog(
    invocation,
    async (source) => {
      isListed = true;
      const { stores, settings, catalog, cluster: name } = source;
      storesNamed(invocation, stores);
      if (settings === undefined) throw unclear;
      const guardLatest = await latestGuardFor(invocation, source, rerun);
      return withChangeStores(invocation, source, (changeStores) =>
        work({ ...settings, name }, { stores, catalog, changeStores, guardLatest }),
      );
    },
    { quick: true, signed: true, onNewerName: 'caller' },
  );
  return fromStores.catch((error: unknown) => {
    const needsStores =
      namedSourceOf(invocation) !== '' && options.fromDataDir === undefined && !/[/.]/.test(invocation.arguments[0] ?? '');
    if (isListed || needsStores || !(error instanceof WardenError) || ['interrupted', 'usage'].includes(error.code)) throw error;
    warn(`continuing without the stores, which may hold newer data: ${error.message}`);
    return withoutStores();
  });
}

/** Flags may name only the user or the certificates. */
export function hasGivenEndpoints({ loaded }: RecoverInvocation): boolean {
  const { config, origins, selected, hasConnection } = loaded;
  const areDefault = config.file === undefined && origins[`clusters.${selected.cluster ?? 'default'}.endpoints`]?.kind === 'default';
  return hasConnection && !areDefault;
}

/** A dry run waits for nobody. */
export function hasOperator({ options, context }: RecoverInvocation): boolean {
  return options.timeout !== undefined || options.dryRun === true || terminalInput(context.signal) !== undefined;
}

export async function openContext(invocation: RecoverInvocation, settings: ClusterConfig, backups: Backups): Promise<RecoverContext> {
  const { context, output } = invocation;
  const cluster = { ...settings, backup: { ...settings.backup, stores: backups.stores.map(({ name }) => name) } };
  return {
    ...withCluster(context, cluster),
    inputs: { ...backups, identities: await loadIdentities(settings), access: accessOf(cluster), rerun: rerunWithSource(invocation) },
    print: (text) => output.err(render(verbatim(text), output.errWidth)),
    waitMs: durationOption(invocation, 'timeout', 1) ?? DEFAULT_WAIT_MS,
    isUnattended: !hasOperator(invocation),
  };
}
