/** Implements `undelete`: tells keys from Kubernetes objects. */
import { accessOf } from '../../../etcd/client/access.ts';
import { LiveRange } from '../../../etcd/kv/live-range.ts';
import { liveSide } from '../../../inspect/live.ts';
import { findApiServers } from '../../../inspect/objects/registry.ts';
import { WardenError } from '../../../errors.ts';
import { clusterOf } from '../../../store/stores.ts';
import type { CommandResult } from '../../command.ts';
import { printNote } from '../../output/terminal.ts';
import { chosenCluster } from '../../selection.ts';
import type { UndeleteInvocation } from '../flags.ts';
import { undeleteKeys } from './keys.ts';
import { requestOf, type UndeleteRequest } from './request.ts';

export async function undelete(invocation: UndeleteInvocation): Promise<CommandResult> {
  const request = requestOf(invocation);
  if (await namesObjects(invocation, request)) return (await import('./objects.ts')).undeleteObjects(invocation, request);
  const key = request.target.key!;
  if (key.length === 0) printNote(invocation.output, 'the prefix is empty, so it selects ALL keys', 'warning');
  return undeleteKeys(invocation, request, { key, prefix: invocation.options.prefix === true });
}

/** In an etcd without Kubernetes, a name such as `services/web` is a plain key. */
async function namesObjects({ options, context, loaded }: UndeleteInvocation, { target }: UndeleteRequest): Promise<boolean> {
  if (target.certain) return true;
  if (target.selection === undefined || options.prefix === true) return false;
  const live = new LiveRange(accessOf(clusterOf(context.config, chosenCluster(loaded))));
  try {
    return (await findApiServers({}, liveSide(live), context.signal)).length > 0;
  } catch (error) {
    if (error instanceof WardenError && error.code === 'permission-denied') return false;
    throw error;
  } finally {
    live.close();
  }
}
