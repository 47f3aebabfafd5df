/**
 * Builds the commands that pause the GitOps controller of a StatefulSet, which would otherwise restart the pods during
 * a restore.
 *
 * Sources: Argo CD, resource tracking and "Skip Application Reconcile" and `preservedFields` of an ApplicationSet;
 * Flux, `spec.suspend`. Flux reverts changes made
 * with kubectl, unless they use the field manager of the Flux CLI.
 */
import type { Command } from '../../../step.ts';
import { isObject, textOf } from '../../../kubernetes/json.ts';
import type { KubernetesObject } from '../../../kubernetes/objects.ts';
import { command } from '../../../util/quote.ts';
import { and, described, group, or, sequence } from '../../../util/script.ts';

export interface GitOps {
  readonly controller: 'Argo CD' | 'Flux';
  readonly target: { readonly namespace: string; readonly resource: string; readonly name: string };
  readonly pause: readonly Command[];
  readonly resume: readonly string[];
  /** What to do if the pause does not hold. */
  readonly notes: readonly string[];
}

export const FLUX_MANAGER = '--field-manager=flux-client-side-apply';
const FLUX = { kustomize: 'kustomization.kustomize.toolkit.fluxcd.io', helm: 'helmrelease.helm.toolkit.fluxcd.io' };

/** @returns the controllers whose labels or annotations are on the object. Argo CD before 3.0 often sets none */
export function gitOpsOf(object: KubernetesObject): GitOps[] {
  const metadataValue = (kind: 'labels' | 'annotations', name: string): string => {
    const entries = object.metadata?.[kind];
    return isObject(entries) ? textOf(entries[name]) : '';
  };
  const tracked =
    metadataValue('annotations', 'argocd.argoproj.io/tracking-id').split(':')[0] || metadataValue('labels', 'argocd.argoproj.io/instance');
  // For an Application in another namespace, the name is prefixed with that namespace.
  const [app = '', namespace = 'argocd'] = tracked.split('_').toReversed();
  const flux = (['kustomize', 'helm'] as const).flatMap((kind) => {
    const name = metadataValue('labels', `${kind}.toolkit.fluxcd.io/name`);
    return name === '' ? [] : [fluxOf(FLUX[kind], metadataValue('labels', `${kind}.toolkit.fluxcd.io/namespace`) || 'flux-system', name)];
  });
  return [...(app === '' ? [] : [argoOf(namespace, app)]), ...flux];
}

export const SKIP_RECONCILE = 'argocd.argoproj.io/skip-reconcile';

/** An ApplicationSet resets the annotations of its Applications as soon as they change, so the annotation is read back. */
export function argoOf(namespace: string, app: string): GitOps {
  const kubectl = (...args: readonly string[]): string => command('kubectl', '-n', namespace, ...args);
  const annotate = (change: string): string =>
    kubectl('annotate', '--overwrite', 'application.argoproj.io', app, `${SKIP_RECONCILE}${change}`);
  const get = (path: string): string => kubectl('get', 'application.argoproj.io', app, '-o', `jsonpath={.metadata.${path}}`);
  const annotation = get(`annotations.${SKIP_RECONCILE.replaceAll('.', '\\.')}`);
  const isPaused = `[ "$(${annotation})" = true ]`;
  const report = or(and(isPaused, 'echo paused'), group(["echo 'NOT PAUSED: the annotation is gone'", 'false']));
  return {
    controller: 'Argo CD',
    target: { namespace, resource: 'applications.argoproj.io', name: app },
    pause: [annotate('=true'), described('Check that the annotation stays.', sequence(['sleep 5', report]))],
    resume: [annotate('-')],
    notes: [
      [
        `continue only after "paused". An ApplicationSet that owns the Application removes the annotation: add ${SKIP_RECONCILE} to its list spec.preservedFields.annotations, and rerun this step. If another Application manages the ApplicationSet or this Application, pause that one first. To edit the ApplicationSet:`,
        `${kubectl('edit', 'applicationset.argoproj.io')} "$(${get('ownerReferences[0].name')})"`,
      ].join('\n'),
    ],
  };
}

export function fluxOf(kind: string, namespace: string, name: string): GitOps {
  const patch = ['kubectl', '-n', namespace, 'patch', kind, name, FLUX_MANAGER, '--type=merge', '-p'];
  const suspend = (value: boolean): string => command(...patch, JSON.stringify({ spec: { suspend: value } }));
  return { controller: 'Flux', target: { namespace, resource: kind, name }, pause: [suspend(true)], resume: [suspend(false)], notes: [] };
}
