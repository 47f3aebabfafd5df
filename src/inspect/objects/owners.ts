/** The owners of Secrets. The garbage collector deletes a Secret if no object has the UID of one of its owners. */
import { objectsOf, textOf } from '../../kubernetes/json.ts';
import type { KubernetesObject } from '../../kubernetes/objects.ts';
import { locationOfKey } from '../../kubernetes/resources.ts';
import type { DiffSide } from '../diff.ts';
import { readObject } from './reader.ts';
import { findResourceRanges } from './find.ts';

/** An object in kubectl notation, such as `deployment.apps/web`. */
export type Owner = string;

export interface SecretPlace {
  readonly registry: string;
  readonly namespace: string;
}

/** Besides custom resources, these kinds commonly own Secrets. */
const OWNING_KINDS: ReadonlySet<string> = new Set(['Deployment', 'StatefulSet', 'DaemonSet', 'CronJob', 'Service']);
const MAX_POSSIBLE_OWNERS = 1000;

export function secretPlaceOf(key: Buffer): SecretPlace | undefined {
  const [, registry, namespace] = /^(.*)\/secrets\/([^/]+)\/[^/]+$/u.exec(key.toString()) ?? [];
  return registry === undefined || namespace === undefined ? undefined : { registry, namespace };
}

/** @returns undefined if the value is not a readable object */
export function ownersOf(value: Buffer): Owner[] | undefined {
  const object: KubernetesObject | undefined = readObject(value)?.data;
  if (object === undefined) return undefined;
  return objectsOf(object.metadata?.ownerReferences).map(({ apiVersion, kind, name }) => {
    const group = textOf(apiVersion).split('/').slice(0, -1);
    return `${[textOf(kind).toLowerCase(), ...group].join('.')}/${textOf(name)}`;
  });
}

/** The owners of an unreadable Secret are encrypted with it. This lists the candidates in its namespace, custom resources first. */
export async function findPossibleOwners({ registry, namespace }: SecretPlace, side: DiffSide, signal: AbortSignal): Promise<Owner[]> {
  const all = await findResourceRanges({ kinds: [], name: undefined, namespace }, { side, registry, openshift: false }, '', signal);
  const ranges = [...all.filter(({ kind }) => kind === undefined), ...all.filter(({ kind = '' }) => OWNING_KINDS.has(kind))];
  const owners: Owner[] = [];
  for (const { range } of ranges)
    for await (const { key } of side.keys(range, signal)) {
      owners.push(`${locationOfKey(key, registry)?.kind}/${key.toString().split('/').at(-1)}`);
      if (owners.length === MAX_POSSIBLE_OWNERS) return owners;
    }
  return owners;
}
