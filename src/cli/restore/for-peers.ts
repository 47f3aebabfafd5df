/** Passes the command line and the configuration to the choice of what the other hosts of a plan need. */
import { findPeerSource, peerStoresOf } from '../../restore/flows/peer-stores.ts';
import type { PeerSource } from '../../restore/plan/types.ts';
import type { PreparedRestore } from '../../restore/prepare/prepare.ts';
import { givenFlags } from '../../suggest/given-flags.ts';
import type { RestoreCall } from './call.ts';
import { readPortableSource, TRANSFER_FLAGS } from '../../restore/flows/portable-source.ts';

export async function readPeerSource({ invocation, settings, inputs }: RestoreCall, prepared: PreparedRestore): Promise<PeerSource> {
  const { backup, encrypted } = prepared.request.source;
  const { config, selected } = invocation.loaded;
  const stores = peerStoresOf(prepared, inputs, settings?.signing.trusted ?? []);
  const read = { stores: stores.shared, cluster: backup?.cluster, isEncrypted: encrypted, hasSignatures: stores.hasSignatures };
  return findPeerSource(prepared, stores, {
    portable: await readPortableSource(invocation, settings, read),
    config: config.file === undefined ? undefined : { file: config.file, stores: selected.from },
    givenFlagsOf(type) {
      const names = [...TRANSFER_FLAGS, 's3-profile'].filter((flag) => flag.startsWith(`${type}-`));
      return givenFlags(invocation.options, 'store', names, { directory: process.cwd(), stores: [] });
    },
  });
}
