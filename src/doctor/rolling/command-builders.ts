/** Builds command lines that connect to the cluster in the same way as the doctor run did. */
import type { Member } from '../../etcd/types.ts';
import { etcdctl } from '../../etcd/client/etcdctl.ts';
import { labelOf } from '../../etcd/cluster/cluster-view.ts';
import { hostOf } from '../../util/net/host.ts';
import { command } from '../../util/quote.ts';
import { memberLocation } from '../../step.ts';
import { completeCommand } from '../../suggest/complete.ts';
import type { CheckContext } from '../types.ts';
import { configFlagsOf } from '../../suggest/config-flags.ts';

export interface CommandTarget extends Pick<CheckContext, 'cluster'> {
  readonly context: Pick<CheckContext['context'], 'config' | 'flagsFor'>;
}

/** Returns `etcd-warden ARGS`, with the configuration or the flags for this cluster. */
export function wardenCommand(target: CommandTarget, ...args: readonly string[]): string {
  return withConnectionFlags(target, command('etcd-warden', ...args));
}

export interface CommandBuilders {
  /** Returns `etcd-warden ARGS`, with all flags needed to connect to this cluster and its stores. */
  readonly warden: (...args: readonly string[]) => string;
  /** Adds those flags to a command line that lacks them. */
  readonly complete: (line: string) => string;
  /**
   * Returns an etcdctl command with its connection flags.
   * @param endpoint defaults to all endpoints
   */
  readonly etcdctl: (endpoint: string | undefined, ...args: readonly string[]) => string;
}

export function commandBuildersOf(target: CommandTarget): CommandBuilders {
  return {
    warden: (...args) => wardenCommand(target, ...args),
    etcdctl: (endpoint, ...args) => etcdctlCommand(target, endpoint, ...args),
    complete: (line) => withConnectionFlags(target, line),
  };
}

function withConnectionFlags({ cluster, context: { config, flagsFor } }: CommandTarget, line: string): string {
  return completeCommand(line, flagsFor ?? configFlagsOf(config, cluster));
}

/** @param endpoint defaults to all configured endpoints */
export function etcdctlCommand(
  { cluster }: Pick<CommandTarget, 'cluster'>,
  endpoint: string | undefined,
  ...args: readonly string[]
): string {
  return etcdctl({ ...cluster, endpoints: endpoint === undefined ? cluster.endpoints : [endpoint] }, ...args);
}

/** Returns the host of a member, such as `m2 (10.0.0.2)`. */
export function locationOf(member: Pick<Member, 'id' | 'name' | 'peerUrls'>): string {
  return memberLocation(labelOf(member), hostOf(member.peerUrls[0] ?? ''));
}
