/** Implements `member list`, `add`, `promote` and `remove`. `member replace` is in replace.ts. */
import { ERRORS, usageError } from '../../errors.ts';
import type { HashComparison } from '../../etcd/hashkv/hash-comparison.ts';
import { hex } from '../../etcd/ids.ts';
import { labelOf } from '../../etcd/cluster/cluster-view.ts';
import {
  changeMembers,
  listMembers,
  type MemberPlan,
  type MemberRequest,
  type MemberResult,
  planMemberChange,
} from '../../member/commands.ts';
import { refusedBy } from '../../member/rules.ts';
import { joinInstructions } from '../../member/join.ts';
import { clusterText } from '../../util/names.ts';
import { command } from '../../util/quote.ts';
import { confirm } from '../output/prompt.ts';
import { pick } from '../output/json.ts';
import { rulesTable } from '../output/rules.ts';
import { render, verbatim } from '../output/text.ts';
import { withNextSteps } from '../next-steps.ts';
import { chosenCluster } from '../selection.ts';
import { durationOption, type CommandResult } from '../command.ts';
import { nullable } from '../../util/values.ts';
import type { MemberInvocation } from './flags.ts';
import { gatesJson, gatesText, membersJson, membersText } from './members.ts';

const START_TIMEOUT_MS = 30 * 60_000;

export async function list({ loaded, context, options }: MemberInvocation): Promise<CommandResult> {
  const view = await listMembers(chosenCluster(loaded), context);
  return { exitCode: options.exitCode === true && !view.quorum ? 1 : 0, json: membersJson(view), text: membersText(view) };
}

export async function change(invocation: MemberInvocation): Promise<CommandResult> {
  const { context, options, output } = invocation;
  const request = requestOf(invocation);
  context.progress({ step: 'look', message: `probing the members of ${clusterText(request.cluster)}` });
  const plan = await planMemberChange(request, context);
  const dryRun = options.dryRun === true;
  if (dryRun) return planCommandResult(request, plan, dryRun);
  if (refusedBy(plan.gates).length > 0) return withNextSteps(planCommandResult(request, plan, dryRun), invocation, plan.view);
  await confirmPlan(invocation, request, plan);
  const result = await changeMembers(request, context, (start) => {
    // This is printed even with --json, because the command waits until the user has started the new etcd.
    if (options.quiet !== true) output.err(render(verbatim(joinInstructions(start)), output.errWidth));
  });
  return changeCommandResult(request, result, plan);
}

function requestOf(invocation: MemberInvocation): MemberRequest {
  const { arguments: args, options, loaded } = invocation;
  const [action, name = ''] = args;
  const cluster = chosenCluster(loaded);
  const wait = options.wait !== false;
  if (action === 'promote') return { cluster, action, member: name, wait };
  if (action === 'remove') return { cluster, action, member: name };
  const { peerUrls } = options;
  if (peerUrls === undefined)
    throw usageError(
      '`member add` requires --peer-urls, the address at which the other members reach the new member',
      command('etcd-warden', 'member', 'add', name, '--peer-urls', 'https://10.0.0.4:2380'),
    );
  const timeoutMs = durationOption(invocation, 'startTimeout', 1) ?? START_TIMEOUT_MS;
  return { cluster, action: 'add', name, peerUrls, voter: options.voter === true, wait, timeoutMs };
}

/** Describes the change, for example `add m4 (https://10.0.0.4:2380) as a learner`. */
function changeText(request: MemberRequest, { change: wanted, stage, member }: MemberPlan): string {
  const id = member === undefined || member.name === '' ? '' : ` (${hex(member.id)})`;
  if (wanted.kind !== 'add') return `${wanted.kind} ${labelOf(wanted.member)}${id}`;
  const promote = wanted.learner ? ', and promote it' : '';
  if (stage === 'join') return `wait for ${wanted.name}${id}, which was added earlier${member?.learner === true ? promote : ''}`;
  const then = request.action === 'add' && request.wait ? `, wait until it has caught up${promote}` : '';
  return `add ${wanted.name} (${wanted.peerUrls.join(', ')}) as a ${wanted.learner ? 'learner' : 'voter'}${then}`;
}

function planCommandResult(request: MemberRequest, plan: MemberPlan, dryRun: boolean): CommandResult {
  const outcome = refusedBy(plan.gates).length > 0 ? 'refused' : plan.stage === 'nothing' ? 'nothing' : 'planned';
  const start = outcome === 'refused' && !dryRun ? undefined : plan.start;
  const what = changeText(request, plan);
  const sentence = { refused: `REFUSED: ${what}`, nothing: 'nothing to do', planned: `this command would ${what}` }[outcome];
  return {
    exitCode: outcome === 'refused' ? ERRORS.refused.exit : 0,
    json: resultJson(request, plan, outcome, dryRun, { ...plan, start }),
    text: [
      `cluster ${request.cluster} (${hex(plan.view.clusterId)}): ${sentence}`,
      dryRun ? gatesText(plan.gates, 'refused', 'overridden', 'warned') : gatesText(plan.gates, 'refused'),
      !dryRun && 'nothing was changed; --dry-run shows every rule with its verdict',
      start !== undefined && outcome !== 'refused' && ['', verbatim(joinInstructions(start))],
      dryRun && rulesTable(plan.gates),
    ],
  };
}

function resultJson(
  { cluster, action }: MemberRequest,
  plan: MemberPlan,
  outcome: string,
  dryRun: boolean,
  { member, start, view }: Pick<MemberPlan | MemberResult, 'member' | 'start' | 'view'>,
  hashes?: HashComparison,
): unknown {
  return nullable({
    cluster,
    clusterId: hex(plan.view.clusterId),
    action,
    dryRun,
    outcome,
    member: member && { id: hex(member.id), name: member.name || null, peerUrls: member.peerUrls, learner: member.learner },
    start: start && pick(start, 'name', 'initialCluster', 'environment', 'flags'),
    gates: gatesJson(plan.gates),
    hashes: hashes && hashesJson(hashes),
    members: membersJson(view)['members'],
  });
}

function hashesJson({ verdict, revision, message, members }: HashComparison): unknown {
  return {
    verdict,
    revision,
    message,
    members: members.map(({ member, hash, compactRevision, tookMs, error }) =>
      nullable({ member, hash, compactRevision, tookMs, error: error?.message }),
    ),
  };
}

/** Prompts only for removals, which cannot be undone, and for changes that override a rule. */
async function confirmPlan(invocation: MemberInvocation, request: MemberRequest, plan: MemberPlan): Promise<void> {
  const { options, json, output } = invocation;
  const warnings = render(gatesText(plan.gates, 'overridden', 'warned'), output.errWidth);
  if (options.quiet !== true && !json && warnings !== '') output.err(warnings);
  const dangers = plan.gates.filter(({ verdict }) => verdict === 'overridden').map(({ message }) => message);
  if (plan.stage === 'nothing' || (request.action !== 'remove' && dangers.length === 0)) return;
  const what = changeText(request, plan);
  const reason =
    request.action === 'remove'
      ? 'The member ID is removed permanently, and its data directory becomes unusable.'
      : `Danger: ${dangers.join('; ')}.`;
  await confirm(invocation, [what, ...dangers].join('; '), `${what}? ${reason}`);
}

function changeCommandResult(request: MemberRequest, result: MemberResult, plan: MemberPlan): CommandResult {
  const { outcome, member, start, hashes, view } = result;
  const { action, cluster } = request;
  const name = member.name === '' ? hex(member.id) : `${member.name} (${hex(member.id)})`;
  const differ = hashes?.verdict === 'differ';
  const role = member.learner ? 'learner' : 'voter';
  const sentence =
    action === 'remove'
      ? `${name} was removed${member.name === '' ? '' : '. Its etcd exits automatically, and its data directory can no longer be used'}`
      : outcome === 'added'
        ? `${name} was added as a ${role}`
        : `${name} is a voter`;
  return {
    exitCode: differ ? ERRORS['verification-failed'].exit : 0,
    json: resultJson(request, plan, outcome, false, result, hashes),
    text: [
      outcome === 'added' && start !== undefined && [verbatim(joinInstructions(start)), ''],
      `cluster ${cluster}: ${outcome === 'nothing' ? 'nothing to do, ' : ''}${sentence}`,
      hashes !== undefined && `${differ ? 'PROBLEM: ' : ''}${hashes.message}`,
      action === 'add' &&
        outcome === 'added' &&
        `start etcd on the new member, then rerun the command without --no-wait${member.learner ? ': it promotes the member once it has caught up' : ''}`,
      action === 'remove' && member.name !== '' && 'remove its addresses from `endpoints` and from the client configurations',
      '',
      membersText(view),
    ],
  };
}
