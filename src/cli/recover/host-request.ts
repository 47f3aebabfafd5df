/** Turns the flags of `recover` into the search for this host's member. */
import { newestFor } from '../../catalog/choice.ts';
import { clusterIdsOf } from '../../catalog/generations/cluster-ids.ts';
import type { ClusterConfig } from '../../config/types.ts';
import { accessOf } from '../../etcd/client/access.ts';
import { parseEndpoint } from '../../etcd/transport/endpoint.ts';
import type { ListedMember } from '../../etcd/types.ts';
import type { HostRequest } from '../../recover/run/host.ts';
import { readMembersOf } from '../../recover/situation.ts';
import { parseRestoreOptions } from '../restore/options.ts';
import { asRestore, type Backups, hasGivenEndpoints, hasOperator, openContext } from './call.ts';
import type { RecoverInvocation } from './flags.ts';

export function hostRequestOf(invocation: RecoverInvocation, settings: ClusterConfig, backups: Backups): HostRequest {
  const { options, loaded } = invocation;
  const { catalog } = backups;
  const given = {
    connection: loaded.hasConnection,
    endpoints: hasGivenEndpoints(invocation),
    configFile: loaded.config.file !== undefined,
  };

  // In `recover`, these flags also apply to a disk that it chooses itself.
  const restore = asRestore(invocation);
  const flags = { ...restore.options, etcd: undefined, salvage: undefined };
  const { source, dataDir, walDir, directory, platform } = parseRestoreOptions(
    { ...restore, options: flags },
    settings,
    loaded.config.stateDir,
  );
  const hasTls = (settings.tls.caFile ?? settings.tls.certFile) !== undefined;

  async function readBackedUpMembers(): Promise<ListedMember[]> {
    const newest = newestFor('restore', catalog?.backups ?? []);
    return newest === undefined ? [] : readMembersOf(newest, await openContext(invocation, settings, backups));
  }

  return {
    search: {
      wanted: {
        name: options.member,
        dataDir: options.dataDir,
        clusterIds: catalog && clusterIdsOf(catalog),
        endpoints: loaded.hasConnection ? settings.endpoints : [],
      },
      evidence: { source, dataDir, directory, catalog, access: accessOf(settings), isAssumed: !given.endpoints, printsPlan: false },
      hints: {
        name: options.member,
        dataDir,
        walDir,
        peerUrls: options.initialAdvertisePeerUrls?.split(',').map((url) => parseEndpoint(url, false).url) ?? [],
        endpoints: given.endpoints ? settings.endpoints.map((url) => parseEndpoint(url, hasTls).url) : [],
        catalog,
        readBackedUpMembers,
      },
      isPlain: platform === 'plain',
      isUndo: options.undo === true,
    },
    isDocker: platform === 'docker',
    hasOperator: hasOperator(invocation),
    mayBuildControlPlane: options.join === undefined && (platform === 'auto' || platform === 'kubeadm'),
    settings,
    given,
  };
}
