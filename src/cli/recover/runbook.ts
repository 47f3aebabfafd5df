/** Prints the runbook of `recover --plan` for hosts: the data, what is lost, and the `recover` command of each host. */
import { protectionVariablesOf } from '../../config/protection.ts';
import { errorDetails, messageWithHint } from '../../errors.ts';
import type { RunbookCall } from '../../recover/runbook/commands.ts';
import { gatherRunbook, type Runbook, type RunbookRequest } from '../../recover/runbook/runbook.ts';
import { describeSource, isSurvivor } from '../../restore/candidates/rank.ts';
import { reconstructionText } from '../../restore/from-member/reconstruction.ts';
import { plannedSourceOf } from '../../restore/plan/plan.ts';
import type { PlanStep } from '../../restore/plan/types.ts';
import { type RestoreOptions, revisionReached } from '../../restore/prepare/prepare.ts';
import { stepJson } from '../../step.ts';
import { clusterText, memberText } from '../../util/names.ts';
import { command } from '../../util/quote.ts';
import { capitalize } from '../../util/words.ts';
import type { CommandResult } from '../command.ts';
import { lostRow } from '../output/loss.ts';
import { briefStepsText } from '../output/steps.ts';
import { fields, indented, labelled, type Text, verbatim } from '../output/text.ts';
import type { RestoreCall } from '../restore/call.ts';
import { candidatesJson, type ReportedSources } from '../restore/candidates-report.ts';
import { commandBuilderFor, recoverFlagsOf } from '../restore/commands.ts';
import { searchOptionsOf } from '../restore/options.ts';
import { narrow } from '../restore/plan-text.ts';
import { keepAdviceOf, localDataJson, memberDataOf, planOptionsOf, remoteDataJson } from '../restore/plan.ts';
import { previewResult } from '../restore/preview.ts';
import { hasStores } from '../selection.ts';
import { hasGivenEndpoints, remoteFlagsOf } from './call.ts';
import type { RecoverInvocation } from './flags.ts';

export interface RunbookSubject {
  readonly invocation: RecoverInvocation;
  readonly call: RestoreCall;
  readonly options: RestoreOptions;
  /** Undefined with a named source. */
  readonly newest: ReportedSources | undefined;
}

/** @returns undefined if the platform has its own procedure */
export async function gatherRunbookFor(subject: RunbookSubject): Promise<Runbook | undefined> {
  const { invocation, call, options, newest } = subject;
  const request: RunbookRequest = {
    options,
    isNamed: newest === undefined,
    survivor: newest?.best !== undefined && isSurvivor(newest.best) ? newest.best : undefined,
    elsewhere: searchOptionsOf(call.invocation).elsewhere,
    compared: newest?.sources.filter((source) => isSurvivor(source) && source.unfit !== true) ?? [],
    chosen: invocation.options.member,
    hasLost: invocation.options.lost !== undefined,
    call: runbookCallOf(subject),
    planning: planOptionsOf(call),
  };
  return gatherRunbook(request, call.inputs, invocation.context);
}

function runbookCallOf({ invocation, call }: RunbookSubject): RunbookCall {
  const { settings } = call;
  const { options, loaded } = invocation;
  const { elsewhere } = searchOptionsOf(call.invocation);
  const storedName = call.inputs.catalog?.cluster;
  const isNameKnown = loaded.config.file !== undefined || loaded.selected.cluster !== undefined || storedName === 'default';
  return {
    ...recoverFlagsOf(options),
    warden: commandBuilderFor(invocation),
    hasStores: hasStores(loaded),
    lacksEndpoints: !hasGivenEndpoints(invocation),
    storedName: isNameKnown ? undefined : storedName,
    accessFlags: remoteFlagsOf(invocation),
    survivors: new Map(elsewhere.map(({ name }, index) => [name, options.survivor?.[index] ?? ''])),
    protection: settings === undefined ? new Map() : protectionVariablesOf(settings),
  };
}

export function runbookResult(subject: RunbookSubject, runbook: Runbook, moreWarnings: readonly string[] = []): CommandResult {
  const { call, newest } = subject;
  const { steps, loss, data } = runbook;
  const warnings = [...moreWarnings, ...(newest === undefined ? [] : searchWarningsOf(newest, subject)), ...runbook.warnings];
  const refusals = data?.refusal === undefined ? [] : [data.refusal];
  const mayKeepWrites = newest === undefined && data !== undefined && data.prepared.survivor === undefined;
  const keep = mayKeepWrites ? keepAdviceOf(call, data.prepared.platform, loss) : undefined;
  const shorter = data?.shorter ?? [];
  const alternatives = [...shorter, ...(keep === undefined || loss.account.verdict === 'none' ? [] : [keep])];
  const { cluster } = memberDataOf(call, undefined);
  return {
    json: {
      outcome: 'planned',
      ...dataJson(subject, runbook),
      newest: newest && candidatesJson(newest),
      loss: loss.account,
      keepCommand: keep?.commands[0],
      logins: data?.logins ?? null,
      reconstruction: data?.prepared.survivor?.reconstruction,
      warnings,
      refusals: refusals.map(errorDetails),
      shorter: shorter.map(stepJson),
      steps,
    },
    text: narrow([
      `Runbook for ${cluster === undefined ? 'the cluster' : clusterText(cluster)}. Run each \`recover\` as root: it checks its host, and asks first.`,
      '',
      fields([['data', dataText(subject, runbook)], lostRow(loss.account)]),
      labelled('warning', [...refusals.map((refusal) => `\`recover\` would refuse: ${messageWithHint(refusal)}`), ...warnings]),
      alternatives.map(({ title, commands }) => ['', `${capitalize(title)}:`, indented(verbatim(commands.join('\n')), 5)]),
      '',
      runbookStepsText(steps),
    ]),
  };
}

/** The reasons are left to JSON, because each command explains itself before it acts. */
export function runbookStepsText(steps: readonly PlanStep[]): Text {
  return briefStepsText(steps.map((step) => ({ ...step, isRoutine: step.name !== 'stop-others' })));
}

function dataText({ newest, options: { source } }: RunbookSubject, { data }: Runbook): Text {
  const reconstruction = data?.prepared.survivor?.reconstruction;
  const damage = reconstruction && `its database is damaged, and its data is ${reconstructionText(reconstruction)}`;
  if (newest?.best !== undefined) return [`revision ${newest.best.revision}: ${newest.why}`, newest.best.doubts];
  if (data === undefined) return undefined;
  const { kind, name, time } = data.input.source;
  const what = 'member' in source ? source.member.path : `${kind} ${name}`;
  const ofLog = data.prepared.chosen?.recoveryPoint === undefined ? undefined : ' plus the change log';
  return [`${what}${ofLog ?? (time === undefined ? '' : ` of ${time}`)}, at revision ${revisionReached(data.prepared)}`, damage];
}

function searchWarningsOf({ unknown, open, sources }: ReportedSources, { invocation }: RunbookSubject): string[] {
  const unusable = sources.filter((source) => source.unfit === true && !open.includes(source));
  return [
    ...(unknown === undefined ? [] : [`a running member may have newer data: ${unknown}. It is unknown whether the cluster has quorum`]),
    ...open.map(({ name, place }) => {
      const useDisk = commandBuilderFor(invocation)('recover', '--from-data-dir', place, '--data-dir', place);
      return `the disk of ${memberText(name)} is newer, but belongs to a different cluster. If this cluster was rebuilt since the last backup, run \`${useDisk}\``;
    }),
    ...unusable.map((source) => `${describeSource(source)} is not used: ${source.doubts.at(-1)}`),
  ];
}

function dataJson({ call, newest, options: { source } }: RunbookSubject, { data }: Runbook): Record<string, unknown> {
  const member = memberDataOf(call, newest?.best);
  if (data === undefined) return remoteDataJson(member);
  const { prepared, input, preview } = data;
  const planned = plannedSourceOf(input);
  if (preview !== undefined) return { source: planned, preview: previewResult('summary', call.invocation, preview, call.inputs).json };
  return localDataJson({ source: 'member' in source ? { ...planned, name: source.member.path } : planned }, prepared, member);
}

/** `--join` has only one step, so this repeats the operator's command. */
export function joinRunbook(invocation: RecoverInvocation, host: string): CommandResult {
  const { member, dataDir, walDir } = invocation.options;
  const selection = Object.entries({ '--member': member, '--data-dir': dataDir, '--wal-dir': walDir });
  const flags = [
    ...selection.flatMap(([flag, value]) => (value === undefined ? [] : [flag, value])),
    ...recoverFlagsOf(invocation.options).hostFlags,
  ];
  const step = {
    title: `stop the old member, and join it to the cluster that is recovered on ${host}`,
    where: 'this host',
    commands: [command('etcd-warden', 'recover', '--join', host, ...flags, ...remoteFlagsOf(invocation))],
    notes: ['if it refuses, use `member replace`: "If recover refuses" in docs/guides/recovery.md'],
  };
  return { json: { outcome: 'planned', steps: [stepJson(step)] }, text: narrow(briefStepsText([step])) };
}
