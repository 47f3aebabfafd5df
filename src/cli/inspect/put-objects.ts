/** The refusal and the warnings of `get --put` for Kubernetes objects. */
import type { Backup } from '../../catalog/types.ts';
import type { ClusterConfig } from '../../config/types.ts';
import { refused, type WardenError } from '../../errors.ts';
import { hex } from '../../etcd/ids.ts';
import type { ClusterView } from '../../etcd/types.ts';
import type { DiffSide } from '../../inspect/diff.ts';
import { displayKey } from '../../inspect/display/text.ts';
import { findLiveKeys, testedFileOf } from '../../inspect/encryption/configurations.ts';
import { secretPlaceOf } from '../../inspect/objects/owners.ts';
import { UNREADABLE_CONSEQUENCE } from '../../inspect/put/gate.ts';
import { ObjectReview } from '../../inspect/put/object-review.ts';
import { pushAll } from '../../util/arrays.ts';
import { count, listText } from '../../util/plural.ts';
import { findOwnerAdvice, oldKeysAdvice, putOwnerCommand } from './encrypted.ts';
import type { GetInvocation } from './flags.ts';
import { applyCommand, givenKeysOf } from './get-command.ts';

export async function startReview(
  { loaded, context }: GetInvocation,
  cluster: ClusterConfig,
  view: ClusterView,
  backups: readonly Backup[],
): Promise<ObjectReview> {
  // A flag or an environment variable may name an old file for reading.
  const isInFile = loaded.origins[`clusters.${cluster.name}.kubernetes.encryptionConfig`]?.kind === 'file';
  const query = {
    urls: [...cluster.endpoints, ...view.members.flatMap(({ clientUrls }) => clientUrls)],
    configured: isInFile ? cluster.kubernetes.encryptionConfig : undefined,
    tested: testedFileOf(backups.filter(({ manifest }) => manifest.clusterId === hex(view.clusterId))),
  };
  return new ObjectReview(await findLiveKeys(query, context.signal));
}

export function unreadableProblem(
  invocation: GetInvocation,
  { unreadable }: ObjectReview,
  backup: Backup | undefined,
): WardenError | undefined {
  if (unreadable === undefined || invocation.options.acceptUnreadable === true) return undefined;
  const applyWith = (file?: string): string => applyCommand(invocation, { target: [unreadable.key.toString()] }, file);
  const needsOldKeys = unreadable.isEncrypted && givenKeysOf(invocation) === undefined;
  const way = needsOldKeys ? oldKeysAdvice(backup, applyWith) : `run \`${applyWith()}\``;
  return refused(
    unreadableText(unreadable),
    `nothing was written. To restore the object through the API server, ${way}. To write the stored bytes anyway, add --accept-unreadable`,
  );
}

function unreadableText({ count: values, key, reason }: NonNullable<ObjectReview['unreadable']>): string {
  const others = values === 1 ? '' : ` and ${count(values - 1, 'other value')}`;
  return `the API server cannot read ${displayKey(key)}${others}: ${reason}. With such a value in etcd, ${UNREADABLE_CONSEQUENCE}`;
}

export async function findObjectWarnings(invocation: GetInvocation, review: ObjectReview, side: DiffSide): Promise<string[]> {
  const { unreadable, untested, owned, opaqueSecret } = review;
  const warnings: string[] = [];
  if (unreadable !== undefined && invocation.options.acceptUnreadable === true) warnings.push(unreadableText(unreadable));
  if (untested > 0)
    warnings.push(
      `this host cannot tell whether the API servers can decrypt ${count(untested, 'value')}. If listing fails afterwards, delete these keys with etcdctl`,
    );
  for (const { key, owners } of owned) {
    const manifest = applyCommand(invocation, { target: [key.toString()] });
    const puts = owners.map((owner) => `\`${putOwnerCommand(invocation, owner, secretPlaceOf(key)!)}\``);
    warnings.push(
      `${displayKey(key)} is owned by ${listText(owners)}. If that was deleted or recreated, the garbage collector deletes the Secret. Restore it without its owner: \`${manifest}\`. Or put the owner first: ${listText(puts)}`,
    );
  }
  if (opaqueSecret !== undefined) pushAll(warnings, await findOwnerAdvice(invocation, opaqueSecret, side));
  return warnings;
}
