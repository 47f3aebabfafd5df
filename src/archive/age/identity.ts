import { parseIdentities } from './age.ts';
import type { ClusterConfig } from '../../config/types.ts';

/** Returns the age identities configured for a cluster, or undefined if it has only recipients. */
export async function loadIdentities(cluster: Pick<ClusterConfig, 'encryption'> | undefined): Promise<readonly string[] | undefined> {
  const secret = cluster?.encryption.identity;
  return secret === undefined ? undefined : parseIdentities(secret.read(), secret.origin);
}
