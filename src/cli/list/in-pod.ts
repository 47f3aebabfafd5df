/** Implements `list --statefulset` and `list --cronjob`: prints what `list` prints in a pod. */
import { usageError } from '../../errors.ts';
import { parseReference, type WorkloadReference } from '../../platform/statefulset/workload.ts';
import { listInPod } from '../../recover/list-in-pod.ts';
import { flagOf, type CommandResult, type Invocation } from '../command.ts';
import { printNote } from '../output/terminal.ts';
import { render, verbatim } from '../output/text.ts';
import type { LIST_FLAGS } from './flags.ts';

/** This host's configuration is not loaded, so `--cluster` is read directly. */
type ListInvocation = Invocation<[...typeof LIST_FLAGS, ['--cluster <name>', string]]>;

const ACCEPTED_OPTIONS = new Set(['statefulset', 'cronjob', 'context', 'cluster']);

export async function listThroughKubectl({ options, output, context, json }: ListInvocation): Promise<CommandResult> {
  const request = {
    kubeContext: options.context,
    workload: workloadOf(options),
    cluster: options.cluster,
    flags: [...(json ? ['--json'] : []), ...(options.includeDeleted === true ? ['--include-deleted'] : [])],
    width: output.width,
    warn: (message: string) => printNote(output, message, 'warning'),
  };
  const { exitCode, stdout, stderr } = await listInPod(request, context);
  if (stderr !== '') output.err(render(verbatim(stderr.trimEnd()), Infinity));
  if (stdout === '') return { exitCode };
  return json ? { exitCode, json: JSON.parse(stdout) } : { exitCode, text: verbatim(stdout) };
}

/** @throws WardenError `usage` */
function workloadOf(options: ListInvocation['options']): WorkloadReference {
  const [type, second] = (['statefulset', 'cronjob'] as const).filter((each) => options[each] !== undefined);
  if (type === undefined) throw usageError('--context also needs --statefulset or --cronjob');
  if (second !== undefined) throw usageError('specify either --statefulset or --cronjob, not both');
  // Commander sets switches such as `discover` even without a flag.
  const [misplaced] = Object.entries(options).find(([key, value]) => typeof value !== 'boolean' && !ACCEPTED_OPTIONS.has(key)) ?? [];
  if (misplaced !== undefined)
    throw usageError(
      `--${type} does not work with --${flagOf(misplaced)}`,
      `the pod has its own configuration; omit --${type} to read a store from this host`,
    );
  return parseReference(type, options[type] ?? '');
}
