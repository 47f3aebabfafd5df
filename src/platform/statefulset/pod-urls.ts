/** Recognizes the pods of a StatefulSet from the member addresses. Pure. */

export interface StatefulSetRef {
  /** Undefined if the addresses are short names, as in our chart. */
  readonly namespace: string | undefined;
  readonly name: string;
}

/** These match `https://etcd-0.etcd-headless.prod.svc.cluster.local:2380`, and `http://etcd-0.etcd:2380` for pods in the same namespace. */
const QUALIFIED_POD_URL = /^\w+:\/\/([a-z0-9.-]+)-\d+\.[a-z0-9-]+\.([a-z0-9-]+)\.svc(?:[.:/]|$)/u;
const SHORT_POD_URL = /^\w+:\/\/([a-z0-9-]+)-\d+\.([a-z0-9-]+)(?:[:/]|$)/u;

/** @returns undefined unless all URLs belong to one StatefulSet */
export function statefulSetOfUrls(urls: readonly string[]): StatefulSetRef | undefined {
  const found = urls.map((url): StatefulSetRef | undefined => {
    const [, name, namespace] = QUALIFIED_POD_URL.exec(url) ?? [];
    if (name !== undefined) return { namespace, name };
    const [, short, service = ''] = SHORT_POD_URL.exec(url) ?? [];
    // Otherwise it could be a plain host name, such as `etcd-0.lan`.
    return short !== undefined && service.startsWith(short) ? { namespace: undefined, name: short } : undefined;
  });
  const [first] = found;
  return found.every((each) => each !== undefined && each.name === first?.name && each.namespace === first.namespace) ? first : undefined;
}
