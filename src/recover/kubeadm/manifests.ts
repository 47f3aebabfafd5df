/** Adapts the static pod manifests of a control plane to another address and name, and lists the files that they need. */
import { basename } from 'node:path';
import { isPair, isScalar, isSeq, parseDocument, visit } from 'yaml';
import { textOf } from '../../kubernetes/json.ts';
import { isInputFlag } from '../../platform/instances/api-server.ts';
import { commandOf, parsePod, viewOfContainer } from '../../platform/instances/pods.ts';
import { givenSettings } from '../../platform/settings.ts';

export const PODS = ['etcd', 'kube-apiserver', 'kube-controller-manager', 'kube-scheduler'] as const;
export type Pod = (typeof PODS)[number];
export const ENCRYPTION_FLAG = 'encryption-provider-config';

export interface PodFacts {
  readonly image: string;
  readonly flags: ReadonlyMap<string, string>;
  /** The host paths of the files that its flags name, by flag. */
  readonly inputs: ReadonlyMap<string, string>;
  /** The paths of its volumes on the host. The kubelet does not start the pod without a `required` one. */
  readonly volumes: readonly { readonly path: string; readonly required: boolean }[];
}

/** Other flags keep an old address. Tokens are only valid with their old `--service-account-issuer`, for example. */
const ADDRESS_FLAG = /^--(?:(?:advertise|bind)-address|etcd-servers|listen-[a-z-]+-urls|[a-z-]*advertise-[a-z]+-urls|initial-cluster)=/;
const ADDRESS_FIELD = /^(?:host|kubeadm\.kubernetes\.io\/.*)$/;

export async function describePod(manifest: string): Promise<PodFacts> {
  const { containers, volumes } = await parsePod(manifest);
  const [container = {}] = containers;
  const flags = new Map(givenSettings(commandOf(container).argv, []).map(({ name, value }) => [name, value]));
  const view = viewOfContainer(container, volumes, '/');
  const inputs = [...flags].flatMap(([name, value]): [string, string][] => {
    const path = isInputFlag(name) && value.startsWith('/') ? view.toHost(value) : undefined;
    return path === undefined ? [] : [[name, path]];
  });
  return {
    image: textOf(container.image),
    flags,
    inputs: new Map(inputs),
    volumes: volumes
      .map((volume) => ({
        path: textOf(volume.hostPath?.path).replace(/(?<=.)\/+$/, ''),
        required: /^(?:File|Directory|Socket)$/.test(textOf(volume.hostPath?.type)),
      }))
      .filter(({ path }) => path !== ''),
  };
}

/** Replaces an IP address where it stands alone: 10.0.0.1 is not part of 10.0.0.12. */
export function replaceAddress(text: string, from: string, to: string): string {
  const pattern = from.includes(':')
    ? String.raw`(?<![\w:])${from}(?![\w:])`
    : String.raw`(?<![\w.])${from.replaceAll('.', '\\.')}(?![\w.])`;
  return text.replaceAll(new RegExp(pattern, 'g'), to);
}

export function withAddress(manifest: string, from: readonly string[], to: string): string {
  const document = parseDocument(manifest);
  visit(document, {
    Scalar(position, node, path) {
      if (typeof node.value !== 'string' || position === 'key') return;
      const parent = path.at(-1);
      const field = isPair(parent) && isScalar(parent.key) ? String(parent.key.value) : '';
      if (ADDRESS_FLAG.test(node.value) || ADDRESS_FIELD.test(field))
        node.value = from.reduce((text, old) => replaceAddress(text, old, to), node.value);
    },
  });
  return document.toString({ lineWidth: 0, indentSeq: false });
}

/** @param flags a value of undefined removes the flag */
export function withFlags(manifest: string, flags: Readonly<Record<string, string | undefined>>): string {
  const document = parseDocument(manifest);
  const lists = ['command', 'args'].map((field) => document.getIn(['spec', 'containers', 0, field])).filter(isSeq);
  for (const [name, value] of Object.entries(flags)) {
    for (const list of lists) list.items = list.items.filter((item) => !(isScalar(item) && String(item.value).startsWith(`--${name}=`)));
    if (value !== undefined) lists.at(-1)?.add(document.createNode(`--${name}=${value}`));
  }
  return document.toString({ lineWidth: 0, indentSeq: false });
}

/** Makes the API server use the encryption configuration at this path of the host. */
export function withEncryption(manifest: string, path: string): string {
  const [name, mountPath] = ['recovered-encryption', `/etc/recovered-encryption/${basename(path)}`];
  const document = parseDocument(withFlags(manifest, { [ENCRYPTION_FLAG]: mountPath }));
  document.addIn(['spec', 'containers', 0, 'volumeMounts'], document.createNode({ name, mountPath, readOnly: true }));
  document.addIn(['spec', 'volumes'], document.createNode({ name, hostPath: { path, type: 'File' } }));
  return document.toString({ lineWidth: 0, indentSeq: false });
}
