/** Implements `recover --statefulset --plan`: reads the manifests through kubectl, in place of `--manifest`. */
import { refused, usageError } from '../../../errors.ts';
import { planCommand } from '../../../platform/statefulset/hosts.ts';
import { Kubectl } from '../../../platform/statefulset/kubectl.ts';
import { unitOf } from '../../../platform/statefulset/read.ts';
import { parseReference } from '../../../platform/statefulset/workload.ts';
import { readObjects } from '../../../recover/statefulset/session.ts';
import { findWardenContainer } from '../../../restore/plan/statefulset/jobs.ts';
import { command, optionalFlag } from '../../../util/quote.ts';
import type { CommandResult } from '../../command.ts';
import { ownFlags } from '../../restore/commands.ts';
import { type GivenStatefulSet, statefulSetOf } from '../../restore/statefulset.ts';
import { hasStores } from '../../selection.ts';
import { asRestore, sourceArgsOf, stepsResult } from '../call.ts';
import type { RecoverInvocation } from '../flags.ts';
import { refuseHostFlags } from './request.ts';

export async function planStatefulSet(
  invocation: RecoverInvocation,
  planData: (pods: GivenStatefulSet) => Promise<CommandResult>,
): Promise<CommandResult> {
  const { options, context, loaded } = invocation;
  refuseHostFlags(invocation);
  if (options.fromDataDir !== undefined)
    throw usageError('the plan for a StatefulSet cannot use --from-data-dir, because it reads no PVC', 'omit --plan, or name a backup');
  const { namespace, name } = parseReference('statefulset', options.statefulset ?? '');
  const kubectl = await Kubectl.open(options.context, namespace, context.signal);
  if (options.context !== undefined) await requireCurrentContext(options.context, context.signal);
  const { set, objects } = await readObjects(kubectl, name, context.signal);

  const hasStoresOnlyInPods = !hasStores(loaded) && findWardenContainer(objects, set)?.isSidecar === true;
  if (!hasStoresOnlyInPods) return planData(statefulSetOf(asRestore(invocation), objects, set));
  const flags = [...ownFlags(asRestore(invocation).options), ...optionalFlag('--cluster', loaded.selected.cluster)];
  const planner = command('etcd-warden', 'recover', ...sourceArgsOf(invocation), '--plan', '--manifest', '-', ...flags);
  return stepsResult('This host has no store, but the etcd-warden container in the pods does.', [
    {
      title: 'print the plan in a pod',
      commands: [planCommand(unitOf(set), planner, `${name}-0`)],
      answer: 'the remaining steps; it changes nothing',
      notes: ['if that container does not run, use another pod. Or name the store with --from, and run this command again'],
    },
  ]);
}

/** The commands of a plan name no context, so they would stop the StatefulSet of another cluster. */
async function requireCurrentContext(named: string, signal: AbortSignal): Promise<void> {
  const current = await Kubectl.open(undefined, undefined, signal).catch(() => undefined);
  signal.throwIfAborted();
  if (current?.context === named) return;
  throw refused(
    `the commands of a plan use the current kubectl context, which is not ${named}`,
    `run \`${command('kubectl', 'config', 'use-context', named)}\`, then this command again`,
  );
}
