/** Decides where the other hosts of a plan read the data. They cannot read a directory on this host. Pure. */
import { namedSignerOf } from '../../format/sshsig.ts';
import type { PeerSource } from '../plan/types.ts';
import type { PreparedRestore, RestoreInputs } from '../prepare/prepare.ts';

interface PeerStores extends Pick<PeerSource, 'segments'> {
  /** The names of the object stores that have the backup, or a needed part of the change log. */
  readonly shared: readonly string[];
  /** False if a copy lacks the signature, which `sign` stores apart from the backup. This host has verified it. */
  readonly hasSignatures: boolean;
}

/** @param trusted the public keys of `signing.trusted` */
export function peerStoresOf(
  { request, chosen }: PreparedRestore,
  { stores, changeStores = stores }: RestoreInputs,
  trusted: readonly string[],
): PeerStores {
  const { backup } = request.source;
  const isShared = (name: string): boolean => changeStores.some((store) => store.name === name && store.kind !== 'local');
  const complete = backup?.copies.filter(({ manifest, data }) => manifest === 'present' && data === 'present') ?? [];
  const withBackup = complete.map(({ store }) => store).filter(isShared);

  const { segments = [], others = [] } = chosen?.recoveryPoint ?? {};
  const needed = [...segments, ...others];
  const withSegments = needed.flatMap((segment) => segment.stores.filter(isShared));
  const onlyHere = needed.filter((segment) => !segment.stores.some(isShared));
  const copies = changeStores.map(({ name, location }) => ({
    address: location,
    objects: onlyHere.filter((segment) => segment.stores[0] === name).map(({ key }) => key),
  }));
  const signature = backup?.manifest.signature;
  const isManifestSigned = signature !== undefined && trusted.includes(namedSignerOf(signature));
  return {
    shared: [...new Set([...withBackup, ...withSegments])],
    segments: copies.filter(({ objects }) => objects.length > 0),
    hasSignatures: withBackup.length > 0 || isManifestSigned,
  };
}
