/** Implements `recover` in a helper pod: serves one task for one member. */
import type { ClusterConfig } from '../../../config/types.ts';
import { accessOf } from '../../../etcd/client/access.ts';
import { hasData } from '../../../local-data/data-dir.ts';
import { exists } from '../../../local-data/files.ts';
import { readIdentity } from '../../../platform/instances/list.ts';
import type { LocalMember } from '../../../recover/host/types.ts';
import type { SourceRequest } from '../../../recover/source.ts';
import { type Channel, HELPER_DIRECTORY, serveTask, type TaskRequest } from '../../../recover/statefulset/protocol.ts';
import { type TaskContext, TASKS } from '../../../recover/statefulset/tasks.ts';
import { volumeService } from '../../../recover/statefulset/volume-service.ts';
import type { RecoverContext } from '../../../recover/context.ts';
import type { CommandResult } from '../../command.ts';
import { settingsForFile } from '../../selection.ts';
import { type Backups, openContext, withReachableStores } from '../context.ts';
import type { RecoverInvocation } from '../flags.ts';
import { requestOf } from '../rebuild.ts';
import { type DecideInput, decideInPod } from './decide.ts';

const READ_THE_SOURCE = ['decide', 'restore'];
const USE_THE_STORES = [...READ_THE_SOURCE, 'inspect', 'publish', 'backup', 'withdraw'];
const ETCD = `${HELPER_DIRECTORY}/etcd`;

export async function serve(given: RecoverInvocation): Promise<CommandResult> {
  await serveTask(given.context.signal, async (asked, channel) => {
    const { task, input, endpoints } = asked;
    // Only the pod with that PVC has the path.
    const fromDataDir = asked.options['fromDataDir'] === undefined ? undefined : asked.member.dataDir;
    // The other tasks must also work while the store of the source is down.
    const source = READ_THE_SOURCE.includes(task)
      ? { arguments: asked.arguments, options: { ...given.options, ...asked.options, fromDataDir } }
      : {
          arguments: [],
          options: { ...given.options, acceptUnsigned: undefined, timeout: asked.options['timeout'] as string | undefined },
        };
    const invocation: RecoverInvocation = {
      ...given,
      ...source,
      context: { ...given.context, signal: channel.signal, progress: channel.progress },
    };
    const warnings: string[] = [];
    const work = async (settings: ClusterConfig, backups: Backups): Promise<CommandResult> => {
      const opened = await openContext(invocation, { ...settings, endpoints }, backups);
      const member = await readMember(asked, channel, opened);
      const context: TaskContext = { ...opened, member, request: await readRequest({ invocation, context: opened, member }) };
      if (task === 'decide') return { json: await decideInPod(input as DecideInput, invocation, context, warnings) };
      return { json: await TASKS[task as keyof typeof TASKS](input as never, context) };
    };
    const { json } = await (USE_THE_STORES.includes(task)
      ? withReachableStores(invocation, (warning) => void warnings.push(warning), work)
      : work(settingsForFile(given.loaded)!, { stores: [], catalog: undefined }));
    return json;
  });
  return {};
}

/** A raft log is applied by the etcd of the StatefulSet's image. */
async function readRequest(call: Parameters<typeof requestOf>[0]): Promise<SourceRequest> {
  const request = requestOf(call, false);
  const applier = { ...request.applier, etcd: (await exists(ETCD)) ? ETCD : undefined, directory: HELPER_DIRECTORY };
  const { source } = request.options;
  const applied = 'member' in source ? { ...source, member: { ...source.member, ...applier } } : source;
  return { ...request, applier, options: { ...request.options, source: applied } };
}

async function readMember({ member, initialCluster }: TaskRequest, channel: Channel, context: RecoverContext): Promise<LocalMember> {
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
