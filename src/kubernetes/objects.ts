/** The published types of Kubernetes objects, for data that nothing has validated, such as a user's manifest. Also Helm's records. */
import type * as apps from 'kubernetes-types/apps/v1.d.ts';
import type * as batch from 'kubernetes-types/batch/v1.d.ts';
import type * as coordination from 'kubernetes-types/coordination/v1.d.ts';
import type * as core from 'kubernetes-types/core/v1.d.ts';
import type * as meta from 'kubernetes-types/meta/v1.d.ts';
import { objectOrEmpty } from './json.ts';
import type { Json, JsonObject, Scalar, StoredObject } from './types.ts';

/**
 * Keeps the field names of a type, but trusts no value: a field can be missing, null, or of another type. The compiler
 * therefore requires `?.` to read a field, `listOf` or `objectsOf` to read a list, and `textOf` to read a string.
 */
export type Unchecked<Published> = Published extends readonly (infer Item)[]
  ? readonly (Unchecked<Item> | null)[] | Scalar
  : Published extends object
    ? UncheckedFields<Published>
    : Json;

/** Maps such as `labels` have no fixed field names. */
type UncheckedFields<Published> = string extends keyof Published
  ? JsonObject
  : { readonly [Name in keyof Published]?: Unchecked<NonNullable<Published[Name]>> | null };

/** The fields that every kind has. */
export type KubernetesObject = Unchecked<{ apiVersion: string; kind: string; metadata: meta.ObjectMeta }>;

export type ConfigMap = Unchecked<core.ConfigMap>;
export type Container = Unchecked<core.Container>;
export type ContainerStatus = Unchecked<core.ContainerStatus>;
export type CronJob = Unchecked<batch.CronJob>;
export type EnvVarSource = Unchecked<core.EnvVarSource>;
export type Event = Unchecked<core.Event>;
export type Job = Unchecked<batch.Job>;
export type LeaseList = Unchecked<coordination.LeaseList>;
export type LocalObjectReference = Unchecked<core.LocalObjectReference>;
export type Node = Unchecked<core.Node>;
export type NodeAffinity = Unchecked<core.NodeAffinity>;
export type NodeList = Unchecked<core.NodeList>;
export type ObjectMeta = Unchecked<meta.ObjectMeta>;
export type PersistentVolume = Unchecked<core.PersistentVolume>;
export type PersistentVolumeClaim = Unchecked<core.PersistentVolumeClaim>;
export type Pod = Unchecked<core.Pod>;
export type PodSpec = Unchecked<core.PodSpec>;
export type PodTemplateSpec = Unchecked<core.PodTemplateSpec>;
export type Probe = Unchecked<core.Probe>;
export type SecurityContext = Unchecked<core.SecurityContext>;
export type Service = Unchecked<core.Service>;
export type StatefulSet = Unchecked<apps.StatefulSet>;
export type Volume = Unchecked<core.Volume>;
export type VolumeMount = Unchecked<core.VolumeMount>;

/** Helm marks its record of a release before it deletes the first object. It refuses to upgrade a release with that mark. */
export function isUninstallingRelease({ data }: StoredObject): boolean {
  const { metadata }: KubernetesObject = data;
  const { owner, status } = objectOrEmpty(metadata?.labels);
  return owner === 'helm' && status === 'uninstalling';
}
