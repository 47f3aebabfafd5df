/** Pauses and resumes the Argo CD Application or the Flux objects that would start the pods again. */
import { WardenError } from '../../errors.ts';
import { partOf } from '../../kubernetes/manifest-draft.ts';
import { Kubectl } from '../../platform/statefulset/kubectl.ts';
import { FLUX_MANAGER, type GitOps, SKIP_RECONCILE } from '../../restore/plan/statefulset/gitops.ts';
import { wait } from '../../util/waiting.ts';

/** An ApplicationSet resets the annotations of its Applications within this time. */
const REVERT_MS = 5_000;

export function labelOf({ controller, target }: GitOps): string {
  return `${controller} (${target.resource.split('.')[0]} ${target.namespace}/${target.name})`;
}

function objectOf({ context }: Kubectl, { target }: GitOps): [Kubectl, string] {
  return [new Kubectl(context, target.namespace), `${target.resource}/${target.name}`];
}

/** @returns undefined if this cluster has no such object. Argo CD often runs in another one */
export async function isPaused(kubectl: Kubectl, gitOps: GitOps, signal: AbortSignal): Promise<boolean | undefined> {
  const [there, object] = objectOf(kubectl, gitOps);
  const [found] = await there.get([object], signal).catch(() => []);
  signal.throwIfAborted();
  return found && (partOf(found, 'spec', 'suspend') === true || partOf(found, 'metadata', 'annotations', SKIP_RECONCILE) === 'true');
}

/** With `isTrial`, it shows whether the API server would accept the change. */
export async function setPaused(kubectl: Kubectl, gitOps: GitOps, to: boolean, signal: AbortSignal, isTrial = false): Promise<void> {
  const [there, object] = objectOf(kubectl, gitOps);
  const flags = isTrial ? ['--dry-run=server'] : [];
  if (gitOps.controller === 'Flux') return there.patch(object, { spec: { suspend: to } }, signal, FLUX_MANAGER, ...flags);
  await there.patch(object, { metadata: { annotations: { [SKIP_RECONCILE]: to ? 'true' : null } } }, signal, ...flags);
  if (!to || isTrial) return;
  await wait(REVERT_MS, signal);
  if ((await isPaused(kubectl, gitOps, signal)) === true) return;
  throw new WardenError('surprise', `${labelOf(gitOps)} is not paused: the annotation ${SKIP_RECONCILE} was removed again`, {
    hint: 'add it to spec.preservedFields.annotations of the ApplicationSet, or pause the Application that manages this one',
  });
}
