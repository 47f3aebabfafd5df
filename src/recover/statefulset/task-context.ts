/** What a task in a helper pod knows: its member, the stores, and the operator's flags. */
import { accessOf } from '../../etcd/client/access.ts';
import { hasData } from '../../data-dir/data-dir.ts';
import { exists } from '../../data-dir/files.ts';
import { readIdentity } from '../../platform/instances/list.ts';
import type { Proposal } from '../assess.ts';
import type { RecoverContext } from '../context.ts';
import type { RebuildDecision } from '../decide/types.ts';
import type { LocalMember } from '../host/types.ts';
import type { SourceRequest } from '../source.ts';
import { configuredQuotaOf } from '../../platform/quota-setting.ts';
import { type Channel, HELPER_DIRECTORY, type TaskRequest } from './protocol.ts';
import { volumeService } from './hold.ts';

/** A helper in etcd's own image has no such copy, and finds the binary on its PATH. */
const ETCD = `${HELPER_DIRECTORY}/etcd`;

/** The parts of the screen that only a pod can render, because they need the source. */
export interface RebuildTexts {
  /** The lines of each row, by its name. */
  readonly facts: Readonly<Record<string, readonly string[]>>;
  readonly details: string;
  readonly warnings: readonly string[];
  readonly json: Readonly<Record<string, unknown>>;
}

export interface TaskContext extends RecoverContext {
  readonly member: LocalMember & { readonly pod: NonNullable<LocalMember['pod']> };
  readonly request: SourceRequest;
  readonly degraded: boolean;
  /** A store is configured, even if it does not respond. */
  readonly hasStores: boolean;
  /** From opening the stores. */
  readonly warnings: readonly string[];
  readonly renderRebuild: (decision: RebuildDecision, proposal: Proposal, width: number) => RebuildTexts;
}

export async function readQuota({ member, signal }: TaskContext): Promise<number> {
  return configuredQuotaOf(await member.pod.service.readLaunch(signal));
}

/** A raft log is applied by the etcd of the StatefulSet's image. What has to outlast the pod goes to the volume. */
export async function adaptRequest(request: SourceRequest, { volumePath }: TaskRequest): Promise<SourceRequest> {
  const etcd = (await exists(ETCD)) ? ETCD : undefined;
  const applier = {
    ...request.applier,
    etcd,
    isEtcdFromPodImage: true,
    invokedAs: undefined,
    directory: HELPER_DIRECTORY,
    olderVersionsDirectory: volumePath,
  };
  const { source } = request.options;
  const applied = 'member' in source ? { ...source, member: { ...source.member, ...applier } } : source;
  return { ...request, applier, options: { ...request.options, source: applied } };
}

export async function readMember(
  { member, initialCluster }: TaskRequest,
  channel: Channel,
  context: RecoverContext,
): Promise<TaskContext['member']> {
  const { claim, clientUrl, quota: _quota, ...own } = member;
  const others = { ...accessOf(context.cluster), endpoints: context.cluster.endpoints.filter((url) => url !== clientUrl) };
  return {
    ...own,
    platform: 'statefulset',
    label: `the pod ${own.name}`,
    unit: own.name,
    localUrl: clientUrl,
    clientUrl,
    hasData: await hasData(own.dataDir),
    identity: await readIdentity(own),
    owner: undefined,
    pods: [],
    dependents: [],
    pod: { claim, initialCluster, service: volumeService(member, others, channel, context.now), compared: [] },
  };
}
