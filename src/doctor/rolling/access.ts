/** Builds command lines that connect to the cluster in the same way as the doctor run did. */
import { DEFAULT_FILE } from '../../config/choose-file.ts';
import type { Member } from '../../etcd/types.ts';
import { etcdctl } from '../../etcd/etcdctl.ts';
import { labelOf } from '../../etcd/view.ts';
import { command, hostOf } from '../../restore/plan/shell.ts';
import { memberLocation } from '../../step.ts';
import { completed, ETCD_ONLY } from '../advice/commands.ts';
import type { Scene } from '../types.ts';
import { storeFlags } from './store-flags.ts';

export interface Reach extends Pick<Scene, 'cluster'> {
  readonly context: Pick<Scene['context'], 'config' | 'flagsFor'>;
}

/** Returns `etcd-warden ARGS`, with the configuration or the flags for this cluster. */
export function wardenCommand(reach: Reach, ...words: readonly string[]): string {
  return wholeCommand(reach, command('etcd-warden', ...words));
}

/** Builders for commands that connect to the cluster. */
export interface Writers {
  /** Returns `etcd-warden ARGS`, with all flags needed to connect to this cluster and its stores. */
  readonly warden: (...words: readonly string[]) => string;
  /** Adds those flags to a command line that lacks them. */
  readonly whole: (line: string) => string;
  /**
   * Returns an etcdctl command with its connection flags.
   * @param endpoint defaults to all endpoints
   */
  readonly etcdctl: (endpoint: string | undefined, ...words: readonly string[]) => string;
}

export function writersOf(reach: Reach): Writers {
  return {
    warden: (...words) => wardenCommand(reach, ...words),
    etcdctl: (endpoint, ...words) => etcdctlCommand(reach, endpoint, ...words),
    whole: (line) => wholeCommand(reach, line),
  };
}

function wholeCommand({ cluster, context: { config, flagsFor } }: Reach, line: string): string {
  const { file, clusters, stores } = config;
  const own = (verb: string): readonly string[] =>
    file === undefined
      ? [...(ETCD_ONLY.has(verb) ? [] : storeFlags(cluster.backup.stores.flatMap((name) => stores[name] ?? []))), ...accessFlags(cluster)]
      : [...(file === DEFAULT_FILE ? [] : ['--config', file]), ...(Object.keys(clusters).length > 1 ? ['--cluster', cluster.name] : [])];
  return completed(line, flagsFor ?? own);
}

/** @param endpoint defaults to all configured endpoints */
export function etcdctlCommand({ cluster }: Pick<Reach, 'cluster'>, endpoint: string | undefined, ...words: readonly string[]): string {
  return etcdctl({ ...cluster, endpoints: endpoint === undefined ? cluster.endpoints : [endpoint] }, ...words);
}

function accessFlags({ endpoints, tls, user, password }: Reach['cluster']): string[] {
  const passwordFile = password?.file;
  return [
    '--endpoints',
    endpoints.join(','),
    ...given('--cacert', tls.caFile),
    ...given('--cert', tls.certFile),
    ...given('--key', tls.keyFile),
    ...given('--tls-server-name', tls.serverName),
    ...(tls.insecureSkipVerify ? ['--insecure-skip-tls-verify'] : []),
    ...given('--user', user),
    ...given('--password-file', passwordFile),
  ];
}

function given(flag: string, value: string | undefined): string[] {
  return value === undefined ? [] : [flag, value];
}

/** Returns the host of a member, such as `m2 (10.0.0.2)`. */
export function placeOf(member: Pick<Member, 'id' | 'name' | 'peerUrls'>): string {
  return memberLocation(labelOf(member), hostOf(member.peerUrls[0] ?? ''));
}
