/** Selects Kubernetes objects as kubectl does: `deployment/web`, `deployment web`, `configmaps` or `deploy,cm`. */
export interface ObjectSelection {
  /** The kinds as the user typed them; empty for all kinds. */
  readonly kinds: readonly string[];
  /** Undefined for all objects of these kinds. */
  readonly name: string | undefined;
  /** Undefined for all namespaces. */
  readonly namespace: string | undefined;
  /** The prefix of one API server, without a trailing slash. Undefined for all API servers. */
  readonly registry?: string | undefined;
}

/** The namespace that kubectl uses by default. */
export const DEFAULT_NAMESPACE = 'default';

/** @returns undefined if the arguments cannot be Kubernetes names, such as `/app/settings` */
export function parseSelection(args: readonly string[], namespace: string | undefined): ObjectSelection | undefined {
  const [first, second, ...more] = args.map((arg) => arg.trim());
  if (first === undefined) return { kinds: [], name: undefined, namespace };
  const [kind = '', name = second, ...rest] = first.split('/');
  const isNamedTwice = second !== undefined && first.includes('/');
  if (more.length + rest.length > 0 || isNamedTwice || name === '' || !/^[a-z][\w.,-]*$/i.test(kind)) return undefined;
  const kinds = kind.split(',').filter((each) => each !== '');
  return name !== undefined && kinds.length > 1 ? undefined : { kinds, name, namespace };
}

/** The API server treats `tenant` and `/tenant/` as the same `--etcd-prefix`. */
export function registryOf(etcdPrefix: string): string {
  return etcdPrefix.replace(/^\/*/u, '/').replace(/\/+$/u, '');
}
