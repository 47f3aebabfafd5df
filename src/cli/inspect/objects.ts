/** Parses the Kubernetes objects that are named on the command line in kubectl syntax. */
import { usageError } from '../../errors.ts';
import type { Target } from '../../inspect/objects/locate.ts';
import { DEFAULT_NAMESPACE, parseSelection, registryOf } from '../../inspect/objects/registry.ts';
import { findResources, RESOURCES } from '../../kubernetes/resources.ts';
import { keyArgument } from './shared.ts';
import type { KeyInvocation } from './flags.ts';

/** @throws WardenError `usage` */
export function targetOf(invocation: KeyInvocation, args: readonly string[]): Target {
  const { options } = invocation;
  // In kubectl, `-n=shop` is the same as `-n shop`.
  const namespace = options.namespace?.replace(/^=/u, '');
  const allNamespaces = options.allNamespaces === true;
  const registry = options.etcdPrefix === undefined ? undefined : registryOf(options.etcdPrefix);
  const certain = registry !== undefined || namespace !== undefined || allNamespaces || args.length > 1;
  if (namespace !== undefined && allNamespaces) throw usageError('--namespace does not work with --all-namespaces');
  if (namespace !== undefined && !/^[\w.-]+$/u.test(namespace))
    throw usageError(`${JSON.stringify(namespace)} is not a valid namespace`, 'etcd-warden keys latest -n kube-system');
  if (options.base64Key === true && certain) throw usageError('--base64-key works only with a key, not with Kubernetes object names');
  const selection =
    options.base64Key === true ? undefined : parseSelection(args, allNamespaces ? undefined : (namespace ?? DEFAULT_NAMESPACE));
  if (selection === undefined && certain)
    throw usageError(
      `${args.join(' ')} is not a kubectl-style object name`,
      'for example: deployment/web, deployment web, configmaps, or no name for all objects',
    );
  if (selection?.name !== undefined && allNamespaces)
    throw usageError(
      '--all-namespaces does not work with the name of a single object',
      `specify its namespace: ${args.join(' ')} -n NAMESPACE`,
    );
  const manifest = options.yaml === true || options.asStored === true;
  return {
    key: args.length === 1 ? keyArgument(invocation, args[0]) : undefined,
    selection: selection && { ...selection, registry },
    certain: certain || (manifest && selection !== undefined),
  };
}

/** Returns the flags that a suggested command needs to select the same object. */
export function selectionFlags(invocation: KeyInvocation): string[] {
  const [namespace, registry] = [invocation.options.namespace, invocation.options.etcdPrefix];
  return [...(namespace === undefined ? [] : ['-n', namespace]), ...(registry === undefined ? [] : ['--etcd-prefix', registry])];
}

/** Whether the arguments start with the name of a built-in kind, as in `namespace/shop`. They can still be a key prefix. */
export function namesBuiltInKind({ selection }: Target): boolean {
  return selection?.kinds.some((kind) => findResources(kind, RESOURCES).length > 0) === true;
}
