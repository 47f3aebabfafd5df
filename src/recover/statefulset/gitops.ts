/** Pauses and resumes the Argo CD Application or the Flux objects that would start the pods again. */
import { WardenError } from '../../errors.ts';
import { objectsOf, textOf } from '../../kubernetes/json.ts';
import type { KubernetesObject, Unchecked } from '../../kubernetes/objects.ts';
import { Kubectl, nameOf } from '../../platform/statefulset/kubectl.ts';
import type { EtcdStatefulSet } from '../../platform/statefulset/read.ts';
import { argoOf, FLUX_MANAGER, type GitOps, gitOpsOf, SKIP_RECONCILE } from '../../restore/plan/statefulset/gitops.ts';
import { wait } from '../../util/waiting.ts';

/** The fields that we read from the custom resources of Flux (`spec`) and Argo CD (`status`). */
type GitOpsObject = KubernetesObject & Unchecked<{ spec: { suspend: boolean }; status: { resources: ManagedResource[] } }>;

interface ManagedResource {
  readonly kind: string;
  readonly name: string;
  readonly namespace: string;
}

/** An ApplicationSet resets the annotations of its Applications within this time. */
const REVERT_MS = 5_000;

/** Argo CD 2 tracks its objects by this label. Most charts set it too. */
const INSTANCE_LABEL = 'app.kubernetes.io/instance';

export interface FoundGitOps {
  readonly pausable: readonly GitOps[];
  /** About the controllers that the operator has to pause. */
  readonly warnings: readonly string[];
}

export async function findGitOps(kubectl: Kubectl, set: EtcdStatefulSet, signal: AbortSignal): Promise<FoundGitOps> {
  const pausable: GitOps[] = [];
  const warnings: string[] = [];
  const marked = gitOpsOf(set.object);
  for (const each of marked) {
    const found = await locate(kubectl, set, each, signal);
    if (found !== undefined) pausable.push(found);
    else warnings.push(`${labelOf(each)} manages the StatefulSet, but cannot be read in this context: pause it first`);
  }
  const instance = textOf(set.object.metadata?.labels?.[INSTANCE_LABEL]);
  if (marked.length > 0 || instance === '') return { pausable, warnings };

  const application = await findApplication(kubectl, set, instance, signal);
  if (application !== undefined) return { pausable: [application], warnings };
  // Argo CD only renders a chart, so it does not add this annotation.
  const isInstalledByHelm = set.object.metadata?.annotations?.['meta.helm.sh/release-name'] !== undefined;
  if (!isInstalledByHelm)
    warnings.push(
      `the label ${INSTANCE_LABEL} may be that of Argo CD, but this context shows no Application ${instance}: if there is one, pause it first`,
    );
  return { pausable, warnings };
}

/** The marks of Argo CD do not show the namespace in which it is installed. */
async function locate(kubectl: Kubectl, set: EtcdStatefulSet, marked: GitOps, signal: AbortSignal): Promise<GitOps | undefined> {
  if ((await isPaused(kubectl, marked, signal)) !== undefined) return marked;
  return marked.controller === 'Argo CD' ? findApplication(kubectl, set, marked.target.name, signal) : undefined;
}

/** Finds the Application of this name that lists the StatefulSet, in any namespace. @param instance `NAME` or `NAMESPACE_NAME` */
async function findApplication(kubectl: Kubectl, set: EtcdStatefulSet, instance: string, signal: AbortSignal): Promise<GitOps | undefined> {
  const selector = `--field-selector=metadata.name=${instance.split('_').at(-1)}`;
  const applications = await kubectl.get<GitOpsObject>(['applications.argoproj.io', '--all-namespaces', selector], signal).catch(() => []);
  signal.throwIfAborted();
  const isThisSet = (resource: Unchecked<ManagedResource>): boolean =>
    resource.kind === 'StatefulSet' && resource.name === set.name && resource.namespace === kubectl.namespace;
  const found = applications.find((each) => objectsOf(each.status?.resources).some(isThisSet));
  return found && argoOf(textOf(found.metadata?.namespace), nameOf(found));
}

/** @throws WardenError if the API server would reject a pause */
export async function checkPausing(kubectl: Kubectl, pausable: readonly GitOps[], signal: AbortSignal): Promise<void> {
  for (const each of pausable) {
    if ((await isPaused(kubectl, each, signal)) === false) await setPaused(kubectl, each, true, signal, true);
  }
}

export function labelOf({ controller, target }: GitOps): string {
  return `${controller} (${target.resource.split('.')[0]} ${target.namespace}/${target.name})`;
}

function objectOf({ context }: Kubectl, { target }: GitOps): [Kubectl, string] {
  return [new Kubectl(context, target.namespace), `${target.resource}/${target.name}`];
}

/** @returns undefined if this cluster has no such object. Argo CD often runs in another one */
export async function isPaused(kubectl: Kubectl, gitOps: GitOps, signal: AbortSignal): Promise<boolean | undefined> {
  const [there, object] = objectOf(kubectl, gitOps);
  const [found] = await there.get<GitOpsObject>([object], signal).catch(() => []);
  signal.throwIfAborted();
  return found && (found.spec?.suspend === true || found.metadata?.annotations?.[SKIP_RECONCILE] === 'true');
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
