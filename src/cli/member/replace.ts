/** Implements `member replace`. */
import { resolve } from 'node:path';
import { lineOf } from '../../step.ts';
import { completeCommand, withCommands } from '../../suggest/complete.ts';
import { ERRORS, usageError } from '../../errors.ts';
import { hex } from '../../etcd/ids.ts';
import { parsePeerUrls } from '../../etcd/cluster/peer-urls.ts';
import { refusedBy } from '../../member/rules.ts';
import { findSaveWarnings } from '../../member/replace/loss.ts';
import { openReplace, type ReplacePreview, type ReplaceRequest, type ReplaceTask } from '../../member/replace/replace.ts';
import type { StepDone } from '../../member/procedure.ts';
import type { ReplaceOutcome } from '../../member/replace/actions.ts';
import { PLATFORMS } from '../../platform/platform-table.ts';
import { lostText, showBeforeActing } from '../output/loss.ts';
import { confirm } from '../output/prompt.ts';
import { pick } from '../output/json.ts';
import { rulesTable } from '../output/rules.ts';
import { stepsText } from '../output/steps.ts';
import { render, type Text, verbatim } from '../output/text.ts';
import { withNextSteps } from '../next-steps.ts';
import { chosenCluster } from '../selection.ts';
import { choiceOption, durationOption, firstGiven, type CommandResult } from '../command.ts';
import type { MemberInvocation } from './flags.ts';
import { gatesJson, gatesText } from './members.ts';
import { clusterText } from '../../util/names.ts';

export async function replace(invocation: MemberInvocation): Promise<CommandResult> {
  const request = requestOf(invocation);
  invocation.context.progress({ step: 'look', message: `probing the members of ${clusterText(request.cluster)}` });
  const { context } = invocation;
  // Only the stores may know that this cluster is superseded.
  const config = invocation.loadWithStores?.()?.config ?? { ...context.config, stores: {} };
  return confirmAndReplace(invocation, request, await openReplace(request, { ...context, config }));
}

/**
 * Closes the task.
 * @param screenOf replaces the steps with their commands, unless the replacement is refused
 */
export async function confirmAndReplace(
  invocation: MemberInvocation,
  request: ReplaceRequest,
  task: ReplaceTask,
  screenOf = (preview: ReplacePreview): Text => planText(request, preview),
): Promise<CommandResult> {
  const { options, output, json, prompt } = invocation;
  try {
    const { preview } = task;
    if (preview.managedBy !== undefined) return procedureCommandResult(invocation, request, preview.managedBy, preview);
    const refused = refusedBy(preview.gates).length > 0;
    const dryRun = options.dryRun === true;
    const screen = refused ? planText(request, preview) : screenOf(preview);
    if (dryRun) return planCommandResult(request, preview, screen, dryRun);
    if (refused) return await withNextSteps(planCommandResult(request, preview, screen, dryRun), invocation);
    if (!json) showBeforeActing(invocation, screen, preview.loss);
    const what = `${preview.underWay ? 'continue replacing' : 'replace'} ${nameOf(preview)}`;
    await confirm(invocation, what, preview.underWay ? `${what}?` : `${what}? The member gets a new ID. No data is deleted.`);
    const done: StepDone[] = [];
    const result = await task
      .run({
        loss: preview.loss,
        print: (text) => output.err(render(verbatim(text), output.errWidth)),
        // --yes does not confirm that the old data has been moved away.
        confirm: json ? undefined : prompt,
        onStep: (step) => done.push(step),
        progress(event) {
          // In a log, the text of the result lists the finished steps.
          if (event.finished !== true || output.live || json) invocation.context.progress(event);
        },
      })
      .catch((error: unknown) => {
        // A terminal has already shown the finished steps.
        if (!json && !output.live) for (const { message } of done) output.err(render(message, output.errWidth));
        throw error;
      });
    const toSave = await findSaveWarnings(result.state, request.dataPaths, preview.loss);
    const areStepsShown = output.live && options.quiet !== true;
    return replaceCommandResult(request, preview, { ...result, warnings: [...result.warnings, ...toSave] }, areStepsShown);
  } finally {
    await task.close();
  }
}

function requestOf(invocation: MemberInvocation): ReplaceRequest {
  const { arguments: args, options, loaded } = invocation;
  const [, member = ''] = args;
  const { unit, peerUrls } = options;
  const paths = [options.staticPod, options.dataDir, options.walDir, options.environmentFile];
  const [staticPod, dataDir, walDir, environmentFile] = paths.map((path) => (path === undefined ? undefined : resolve(path)));
  if (unit !== undefined && staticPod !== undefined) throw usageError('specify either --unit or --static-pod, not both');
  const needsDataDir = firstGiven(options, ['unit', 'staticPod', 'walDir']);
  if (needsDataDir !== undefined && dataDir === undefined)
    throw usageError(`${needsDataDir} also needs --data-dir`, 'use the data directory of this member');
  if (environmentFile !== undefined && unit === undefined) throw usageError('--environment-file also needs --unit');
  const platform = choiceOption(invocation, 'platform', ['auto', ...PLATFORMS] as const);
  return {
    cluster: chosenCluster(loaded),
    member,
    peerUrls: peerUrls === undefined ? undefined : parsePeerUrls(peerUrls, member),
    dataPaths: dataDir === undefined ? undefined : { dataDir, walDir },
    managedBy: unit !== undefined ? { unit, environmentFile } : staticPod !== undefined ? { staticPod } : undefined,
    healthy: options.healthy === true,
    degraded: options.degraded === true,
    dataMoved: options.dataMoved === true,
    waitMs: durationOption(invocation, 'startTimeout', 1),
    platform: platform === 'auto' ? undefined : platform,
  };
}

function nameOf({ member, memberId }: ReplacePreview): string {
  return `${member}${memberId === undefined ? '' : ` (${hex(memberId)})`}`;
}

function planText({ cluster }: ReplaceRequest, preview: ReplacePreview): Text {
  const { clusterId, symptoms, gates, steps, underWay } = preview;
  return [
    `cluster ${cluster} (${hex(clusterId)}): ${underWay ? 'continue replacing' : 'replace'} ${nameOf(preview)}`,
    symptoms.map(({ code, message }) => `broken (${code}): ${message}`),
    gatesText(gates, 'refused', 'overridden', 'warned'),
    refusedBy(gates).length === 0 && lostText(preview.loss),
    refusedBy(gates).length === 0 &&
      stepsText(
        steps.map(({ by, what, command = [] }) => ({ title: `${by === 'operator' ? 'you: ' : ''}${what}`, commands: [command].flat() })),
      ),
  ];
}

function resultJson(
  { cluster }: ReplaceRequest,
  preview: ReplacePreview,
  outcome: 'planned' | 'refused' | 'by-hand' | 'done',
  dryRun: boolean,
  result: Pick<ReplaceOutcome, 'steps' | 'warnings'> = { steps: [], warnings: [] },
): Record<string, unknown> {
  const { clusterId, member, memberId, symptoms, gates, steps, managedBy, underWay } = preview;
  const plan = steps.map((step) => pick(step, 'step', 'by', 'what', 'command'));
  return {
    cluster,
    clusterId: hex(clusterId),
    action: 'replace',
    dryRun,
    outcome,
    member: { name: member, id: memberId === undefined ? null : hex(memberId) },
    underWay,
    symptoms,
    loss: preview.loss,
    gates: gatesJson(gates),
    platform: managedBy?.platform ?? null,
    plan: outcome === 'refused' || outcome === 'by-hand' ? [] : plan,
    steps: result.steps,
    remarks: result.warnings,
  };
}

function planCommandResult(request: ReplaceRequest, preview: ReplacePreview, screen: Text, dryRun: boolean): CommandResult {
  const refused = refusedBy(preview.gates).length > 0;
  return {
    exitCode: refused ? ERRORS.refused.exit : 0,
    json: resultJson(request, preview, refused ? 'refused' : 'planned', dryRun),
    text: [screen, refused && 'REFUSED: nothing was changed', dryRun && rulesTable(preview.gates)],
  };
}

/** RKE2 and k3s replace members themselves. The command only prints their procedure, and exits as refused. */
function procedureCommandResult(
  { context: { flagsFor = () => [] } }: MemberInvocation,
  request: ReplaceRequest,
  { platform, reason, procedure }: NonNullable<ReplacePreview['managedBy']>,
  preview: ReplacePreview,
): CommandResult {
  const steps = procedure.map((step) => withCommands(step, (line) => completeCommand(line, flagsFor)));
  const withoutBlocks = steps.map((step) => ({ ...step, commands: step.commands.map(lineOf) }));
  return {
    exitCode: ERRORS.refused.exit,
    json: { ...resultJson(request, preview, 'by-hand', false), procedure: render(stepsText(withoutBlocks), 100) },
    text: [`${reason}: this host runs ${platform}`, '', stepsText(steps)],
  };
}

function replaceCommandResult(
  request: ReplaceRequest,
  preview: ReplacePreview,
  result: ReplaceOutcome,
  areStepsShown: boolean,
): CommandResult {
  const messages = result.steps.map(({ message }) => message);
  return {
    json: resultJson(request, preview, 'done', false, result),
    text: [
      !areStepsShown && messages,
      `cluster ${request.cluster}: ${preview.member} was replaced`,
      result.warnings.filter((note) => !messages.some((message) => message.includes(note))),
    ],
  };
}
