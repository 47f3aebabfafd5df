/** Finds the clusters that have the same heartbeat URL, as with a credential without a prefix. One cluster's pings would hide another's failure. */
import { orUndefined } from '../util/values.ts';
import { listText } from '../util/words.ts';
import type { ClusterConfig } from './types.ts';

/** Returns the other clusters whose backups ping the URL of this one. */
export function findHeartbeatPeers(cluster: ClusterConfig, all: Iterable<ClusterConfig>): ClusterConfig[] {
  const url = readHeartbeatUrl(cluster);
  return url === undefined ? [] : [...all].filter((other) => other.name !== cluster.name && readHeartbeatUrl(other) === url);
}

export function findSharedHeartbeatWarnings(clusters: readonly ClusterConfig[]): string[] {
  const shared = [...Map.groupBy(clusters, readHeartbeatUrl)].filter(([url, group]) => url !== undefined && group.length > 1);
  return shared.map(([, group]) => {
    const names = listText(group.map(({ name }) => name));
    return `backup.heartbeatUrl: clusters ${names} have the same URL. Its pings stop if one of them fails, but not if they are backed up separately, as with --cluster. Give each cluster its own URL, or set \`backup.heartbeatUrl: off\` for all but one`;
  });
}

/** Two files can have the same URL, so their content counts. One that cannot be read gets no ping. */
function readHeartbeatUrl({ backup: { enabled, heartbeatUrl } }: ClusterConfig): string | undefined {
  return enabled && heartbeatUrl !== undefined ? orUndefined(() => new URL(heartbeatUrl.read()).href) : undefined;
}
