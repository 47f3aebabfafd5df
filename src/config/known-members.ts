/** Lets the daemon and its jobs continue through discovered members. Commands use only the endpoints that they are given. */
import type { ClusterConfig, Config } from './types.ts';

export function withKnownMembers(config: Config): Config {
  const knownMembers = { stateDir: config.stateDir };
  const clusters = Object.entries(config.clusters).map(([name, cluster]) => [name, { ...cluster, knownMembers }] as const);
  return { ...config, clusters: Object.fromEntries(clusters) };
}

/** For work that must not reach a clone. */
export function withOnlyConfirmedMembers(cluster: ClusterConfig): ClusterConfig {
  const { knownMembers } = cluster;
  return knownMembers === undefined ? cluster : { ...cluster, knownMembers: { ...knownMembers, onlyConfirmed: true } };
}
