/** Recognizes the Secrets and ConfigMaps in which Helm records its releases. */
import { objectOrEmpty } from './json.ts';
import type { KubernetesObject } from './objects.ts';
import type { StoredObject } from './types.ts';

/** Helm marks its record of a release before it deletes the first object. It refuses to upgrade a release with that mark. */
export function isUninstallingRelease({ data }: StoredObject): boolean {
  const { metadata }: KubernetesObject = data;
  const { owner, status } = objectOrEmpty(metadata?.labels);
  return owner === 'helm' && status === 'uninstalling';
}
