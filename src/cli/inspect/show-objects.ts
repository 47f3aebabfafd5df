/** Prints several Kubernetes objects as manifests for `get`. */
import { usageError, WardenError } from '../../errors.ts';
import { displayKey } from '../../inspect/display/text.ts';
import { UnreadableObjects } from '../../inspect/keyring.ts';
import { Instructions } from '../../inspect/objects/apply.ts';
import { streamManifests } from '../../inspect/objects/manifests.ts';
import { findApiServers, type ObjectSelection, onlyApiServer, requireKubernetes } from '../../inspect/objects/registry.ts';
import { findResourceRanges, type ResourceRange } from '../../inspect/objects/find.ts';
import { count } from '../../util/words.ts';
import { optionalFlag } from '../../util/quote.ts';
import type { CommandResult } from '../command.ts';
import { type Output, printNote } from '../output/terminal.ts';
import { printable } from '../output/text.ts';
import { applyCommand, findRemedies, putCommand, type ShownData, undeleteCommand, undeleteHint } from './get-command.ts';
import type { GetInvocation } from './flags.ts';
import { isPut } from './shared.ts';

interface ObjectList extends ObjectSelection {
  readonly registry: string;
  readonly ranges: readonly ResourceRange[];
}

const MAX_NAMES = 5;

export async function printObjects(invocation: GetInvocation, selection: ObjectSelection, data: ShownData): Promise<CommandResult> {
  const { options, output, context } = invocation;
  const asStored = options.asStored === true;
  if (options.yaml !== true && !asStored) throw await listRefusal(invocation, selection, data);
  const list = await resolveList(selection, data, context.signal);
  const instructions = new Instructions();
  const unreadable = new UnreadableObjects();
  let isIncomplete = false;
  const wanted = {
    asStored,
    showSecrets: options.showSecrets === true,
    instructions,
    onlyNeeded: selection.kinds.length === 0,
    onEncrypted: (key: Buffer, value: Buffer): void => unreadable.add(key, data.keyring.obstacleOf(key, value)),
    onLacking(): void {
      isIncomplete = true;
    },
    onTerminating(namespace: string): void {
      const search = undeleteCommand(invocation, [`namespace/${namespace}`, ...optionalFlag('--etcd-prefix', options.etcdPrefix)]);
      instructions.add(
        { sentence: `it is being deleted, so only a remnant is left; \`${search}\` finds its state before that` },
        `Namespace ${namespace}`,
      );
    },
  };
  let printed = 0;
  for await (const text of streamManifests(list.ranges, data.side, wanted, context.signal)) {
    printed += text.length;
    await output.write(text);
  }
  printInstructions(output, instructions);
  await printUnreadable(invocation, unreadable, data);
  if (printed === 0) throw emptyListError(invocation, list, data);
  return { exitCode: isIncomplete ? 3 : 0 };
}

async function resolveList(selection: ObjectSelection, { side, name }: ShownData, signal: AbortSignal): Promise<ObjectList> {
  await requireKubernetes(selection, side, name, signal);
  const server = onlyApiServer(await findApiServers(selection, side, signal), name);
  return { ...selection, registry: server.registry, ranges: await findResourceRanges(selection, server, name, signal) };
}

export function printInstructions(output: Output, instructions: Instructions): void {
  for (const { message, commands } of instructions.summaries()) {
    printNote(output, message, 'warning');
    for (const line of commands) output.err(`  ${printable(line)}`);
  }
}

async function printUnreadable(invocation: GetInvocation, { groups, ungrouped }: UnreadableObjects, data: ShownData): Promise<void> {
  const { output } = invocation;
  const printed = new Set<string>();
  for (const group of groups) {
    const names = group.keys.slice(0, MAX_NAMES).map((key) => displayKey(key));
    const more = group.count > names.length ? ` and ${group.count - names.length} more` : '';
    const warning = `${names.join(', ')}${more}: objects that Kubernetes has encrypted are missing from the output: ${group.reason}`;
    printNote(output, warning, 'warning');
    for (const remedy of await findRemedies(invocation, group, data)) {
      if (!printed.has(remedy)) output.err(`  ${printable(remedy)}`);
      printed.add(remedy);
    }
  }
  if (ungrouped > 0)
    printNote(
      output,
      `the output also lacks ${count(ungrouped, 'more encrypted object')}: select one namespace or kind at a time`,
      'warning',
    );
}

function emptyListError(invocation: GetInvocation, { namespace, kinds }: ObjectList, { name }: ShownData): WardenError {
  const where = namespace === undefined ? '' : ` in namespace ${namespace}`;
  const elsewhere = namespace !== undefined && kinds.length > 0 ? 'to search all namespaces, add -A; ' : '';
  return new WardenError('nothing-found', `${name} has no such objects${where}`, { hint: `${elsewhere}${undeleteHint(invocation)}` });
}

/** Builds the error for several objects without --yaml. It is a usage error even if the data has no such objects. */
async function listRefusal(invocation: GetInvocation, selection: ObjectSelection, data: ShownData): Promise<WardenError> {
  const list = await resolveList(selection, data, invocation.context.signal).catch(() => undefined);
  if (!isPut(invocation))
    return usageError(
      'the command can show only one object, such as deployment/web',
      'add --yaml for all of them, or list them with `etcd-warden keys latest`',
    );
  const ranges = selection.kinds.length === 0 ? [] : (list?.ranges ?? []);
  const puts = ranges.map(({ range }) => `\`${putCommand(invocation, [String(range.from)], '--put-prefix')}\``);
  const unchanged = puts.length === 0 ? '' : `. If they cannot be decrypted, write the stored bytes: ${puts.join(', ')}`;
  return usageError(
    invocation.options.putPrefix === true
      ? '--put-prefix requires a key prefix'
      : 'the command can put only one object, such as deployment/web',
    `to restore all of them: \`${applyCommand(invocation, {})}\`${unchanged}`,
  );
}
