/** Compares the release that a member would start with the one that its data or its cluster needs. Pure. */
import { minimum } from '../../util/values.ts';

/** @returns undefined unless the tag is an etcd version, as in `registry.k8s.io/etcd:3.5.21-0` */
export function versionOfImage(image: string | undefined): string | undefined {
  return /:v?(3\.\d+\.\d+)[^:/@]*(?:@.*)?$/.exec(image ?? '')?.[1];
}

/**
 * @param others the releases of the data or of the other members. A cluster has the version of its oldest member
 * @returns the minor release that is needed, such as `3.6`; undefined if the version is new enough, or unknown
 */
export function neededRelease(version: string | undefined, others: readonly (string | undefined)[]): string | undefined {
  const own = minorOf(version);
  const minors = others.flatMap((other) => minorOf(other) ?? []);
  if (own === undefined || minors.length === 0) return undefined;
  const oldest = minimum(minors);
  return own < oldest ? `3.${oldest}` : undefined;
}

function minorOf(version = ''): number | undefined {
  const minor = /^v?3\.(\d+)/.exec(version)?.[1];
  return minor === undefined ? undefined : Number(minor);
}
