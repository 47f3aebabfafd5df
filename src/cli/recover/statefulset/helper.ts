/** Implements `recover` in a helper pod: opens what the flags name, and serves one task for one member. */
import type { ClusterConfig } from '../../../config/types.ts';
import { NO_LOSS } from '../../../recover/decide/pods/loss.ts';
import { type Channel, serveTask, serveTransfer, type TaskRequest, type Transfer } from '../../../recover/statefulset/protocol.ts';
import { adaptRequest, readMember, type TaskContext } from '../../../recover/statefulset/task-context.ts';
import { READ_THE_SOURCE, TASKS, USE_THE_STORES } from '../../../recover/statefulset/tasks.ts';
import type { CommandResult } from '../../command.ts';
import { labelled, render } from '../../output/text.ts';
import { rerunWithSource } from '../../rerun.ts';
import { hasStores, settingsForFile } from '../../selection.ts';
import { type Backups, openContext, withReachableStores } from '../call.ts';
import type { RecoverInvocation } from '../flags.ts';
import { rebuildScreen, requestOf } from '../rebuild.ts';

export async function serve(given: RecoverInvocation): Promise<CommandResult> {
  const { signal } = given.context;
  const [transfer] = given.arguments;
  if (transfer) await serveTransfer(JSON.parse(transfer) as Transfer, signal);
  else await serveTask(signal, (asked, channel) => runTask(invocationFor(given, asked, channel), asked, channel));
  return {};
}

function invocationFor(given: RecoverInvocation, asked: TaskRequest, { signal, progress }: Channel): RecoverInvocation {
  const context = { ...given.context, signal, progress };
  const options: RecoverInvocation['options'] = { ...given.options, ...asked.options };
  if (READ_THE_SOURCE.includes(asked.task)) {
    // Only the pod with that PVC has the path.
    const fromDataDir = options.fromDataDir === undefined ? undefined : asked.member.dataDir;
    return { ...given, context, arguments: asked.arguments, options: { ...options, fromDataDir } };
  }
  const { timeout, degraded, acceptMissingWrites } = options;
  return {
    ...given,
    context,
    arguments: [],
    options: { ...given.options, acceptUnsigned: undefined, timeout, degraded, acceptMissingWrites },
  };
}

async function runTask(invocation: RecoverInvocation, asked: TaskRequest, channel: Channel): Promise<unknown> {
  const { task, input, endpoints } = asked;
  process.env['TZ'] = asked.timeZone;
  const warnings: string[] = [];
  const work = async (settings: ClusterConfig, backups: Backups): Promise<CommandResult> => {
    const opened = await openContext(invocation, { ...settings, endpoints }, backups);
    const member = await readMember(asked, channel, opened);
    const call = { invocation, context: opened, member };
    const context: TaskContext = {
      ...opened,
      inputs: { ...opened.inputs, rerun: rerunOutside(invocation, asked) },
      member,
      request: await adaptRequest(requestOf(call, false), asked),
      degraded: invocation.options.degraded === true,
      hasStores: hasStores(invocation.loaded),
      warnings,
      renderRebuild: rendererOf(call),
    };
    return { json: await TASKS[task as keyof typeof TASKS](input as never, context) };
  };
  const settings = USE_THE_STORES.includes(task) ? undefined : settingsForFile(invocation.loaded);
  const { json } = await (settings === undefined
    ? withReachableStores(invocation, (warning) => void warnings.push(warning), work, rerunOutside(invocation, asked))
    : work(settings, { stores: [], catalog: undefined }));
  return json;
}

/** The flags of this pod mean nothing to the operator. The command outside adds its own. */
function rerunOutside({ definition }: RecoverInvocation, { options }: TaskRequest): ReturnType<typeof rerunWithSource> {
  return definition && rerunWithSource({ definition, options, arguments: [], context: {} });
}

/** The command outside adds the steps and the account. */
function rendererOf(call: Parameters<typeof rebuildScreen>[0]): TaskContext['renderRebuild'] {
  return (decision, proposal, width) => {
    const { facts, details, warnings, json } = rebuildScreen(call, decision, { proposal, steps: [], move: undefined, loss: NO_LOSS });
    const newer = proposal.newerChanges === undefined ? [] : [proposal.newerChanges];
    const rows = facts.map(([name, text]) => [name, render(text, Infinity).split('\n')] as const);
    return { facts: Object.fromEntries(rows), details: render([labelled('note', newer), details], width), warnings, json };
  };
}
