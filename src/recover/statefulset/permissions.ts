/** Checks the operator's permissions before anything changes. */
import { refused } from '../../errors.ts';
import type { Kubectl, Permission } from '../../platform/statefulset/kubectl.ts';
import type { EtcdStatefulSet } from '../../platform/statefulset/read.ts';
import { needsNewPvc } from '../decide/pods/volumes.ts';
import type { ExaminedPod } from './pod-state.ts';
import { claimsOf } from './pods.ts';

/** Every run needs these. */
export const PERMISSIONS = Object.entries({
  'statefulsets.apps': ['get', 'patch'],
  pods: ['get', 'list', 'watch', 'create', 'delete'],
  'pods/exec': ['create'],
  persistentvolumeclaims: ['get'],
  configmaps: ['get', 'create', 'patch', 'delete'],
}).flatMap(([resource, verbs]) => verbs.map((verb): Permission => [verb, resource]));

const TO_CREATE_PVCS: readonly Permission[] = [['create', 'persistentvolumeclaims']];
const TO_REPLACE_PVCS: readonly Permission[] = [
  ...TO_CREATE_PVCS,
  ['delete', 'persistentvolumeclaims'],
  ['get', 'persistentvolumes', ''],
  ['patch', 'persistentvolumes', ''],
];

/** @throws WardenError `refused` */
export async function requirePermissions(kubectl: Kubectl, permissions: readonly Permission[], signal: AbortSignal): Promise<void> {
  const denied = await kubectl.findDenied(permissions, signal);
  if (denied.length === 0) return;
  throw refused(
    `this context lacks these permissions in the namespace ${kubectl.namespace}: ${denied.join(', ')}`,
    'use a context that has them; docs/guides/recovery-statefulset.md lists all',
  );
}

/** Checks now that PVCs can be replaced later. @returns the warnings for the screen */
export async function checkNewPvcs(
  { kubectl, set, signal }: { readonly kubectl: Kubectl; readonly set: EtcdStatefulSet; readonly signal: AbortSignal },
  pods: readonly ExaminedPod[],
): Promise<string[]> {
  const renewed = pods.filter(needsNewPvc);
  if (renewed.length === 0) return [];
  const lost = renewed.filter(({ volume }) => volume.kind === 'unknown');
  const missing = renewed.filter(({ claims }) => claims.length === 0);
  // This throws if the StatefulSet has no template for one.
  for (const { member } of [...lost, ...missing]) claimsOf(set, member);
  await requirePermissions(kubectl, lost.length > 0 ? TO_REPLACE_PVCS : TO_CREATE_PVCS, signal);
  return lost.map(
    ({ name, claim }) => `${name} gets a new PVC ${claim}. Its PersistentVolume is kept, but \`--undo\` does not bind it again`,
  );
}
