/** Implements `undelete`, for keys and for Kubernetes objects. */
import { accessOf } from '../../../etcd/client/access.ts';
import { namesObjects } from '../../../inspect/undelete/target.ts';
import { clusterOf } from '../../../store/stores.ts';
import type { CommandResult } from '../../command.ts';
import { printNote } from '../../output/terminal.ts';
import { chosenCluster } from '../../selection.ts';
import type { UndeleteInvocation } from '../flags.ts';
import { undeleteKeys } from './keys.ts';
import { requestOf } from './request.ts';

export async function undelete(invocation: UndeleteInvocation): Promise<CommandResult> {
  const request = requestOf(invocation);
  const { options, context, loaded } = invocation;
  const prefix = options.prefix === true;
  const access = accessOf(clusterOf(context.config, chosenCluster(loaded)));
  const areObjects = await namesObjects(request.target, prefix, access, context.signal);
  if (areObjects) return (await import('./objects.ts')).undeleteObjects(invocation, request);
  const key = request.target.key!;
  if (key.length === 0) printNote(invocation.output, 'the prefix is empty, so it selects ALL keys', 'warning');
  return undeleteKeys(invocation, request, { key, prefix });
}
