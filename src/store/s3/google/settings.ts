/** Reads the settings of a bucket at Google. All of them need the same permission. */
import { GetBucketPolicyCommand, GetBucketVersioningCommand } from '@aws-sdk/client-s3';
import { WardenError } from '../../../errors.ts';
import { orUndefined } from '../../../util/values.ts';
import type { Bucket } from '../bucket.ts';
import { querySetting } from '../query-setting.ts';
import { parseXml } from '../xml.ts';
import { deleteRulesOf, removesOldVersions, type DeleteRule } from './lifecycle.ts';

export interface GoogleSettings {
  /** What happens to a deleted object. Soft delete does not count, because it expires automatically. */
  readonly versions: 'not-kept' | 'removed' | 'kept';
  /** The error is the reason why it is unknown. A proxy may pass only the paths of the bucket. */
  readonly protection: Protection | WardenError;
}

interface Protection {
  /** The period of the bucket's retention policy, or 0. */
  readonly retentionMs: number;
  /** Every new object gets an event-based hold. */
  readonly hasDefaultHold: boolean;
}

export async function fetchSettings(bucket: Bucket, signal: AbortSignal): Promise<GoogleSettings | 'denied'> {
  const command = new GetBucketVersioningCommand({ Bucket: bucket.Bucket });
  const versioning = await querySetting(bucket, 'versioning', (send) => send(command), signal);
  if (versioning === 'denied') return versioning;
  const protection = await fetchProtection(bucket, signal).catch((error: unknown) => {
    signal.throwIfAborted();
    if (error instanceof WardenError) return error;
    throw error;
  });
  if (typeof versioning !== 'object' || versioning.Status !== 'Enabled') return { versions: 'not-kept', protection };
  const versions = await fetchFateOfOldVersions(bucket, signal);
  return versions === 'denied' ? versions : { versions, protection };
}

/** Returns what the lifecycle rules of a versioned bucket do with deleted objects. */
export async function fetchFateOfOldVersions(bucket: Bucket, signal: AbortSignal): Promise<'removed' | 'kept' | 'denied'> {
  const rules = await fetchDeleteRules(bucket, signal);
  if (rules === 'denied') return rules;
  return rules.some((rule) => removesOldVersions(rule, bucket.prefix)) ? 'removed' : 'kept';
}

export async function fetchDeleteRules(bucket: Bucket, signal: AbortSignal): Promise<readonly DeleteRule[] | 'denied'> {
  const response = await fetchDocument(bucket, 'lifecycle rules', { query: { lifecycle: '' } }, signal);
  return response === 'denied' ? response : deleteRulesOf(await parseXml(response.text));
}

/** Only the JSON API, which has the same host, shows the retention policy and the default hold. */
async function fetchProtection(bucket: Bucket, signal: AbortSignal): Promise<Protection> {
  const target = { path: `/storage/v1/b/${bucket.Bucket}`, query: { fields: 'retentionPolicy,defaultEventBasedHold' } };
  const response = await fetchDocument(bucket, 'the retention policy', target, signal);
  if (response === 'denied') throw new WardenError('store-denied', `${bucket.location}: the request for the retention policy was denied`);
  const resource = orUndefined((): BucketResource | null => JSON.parse(response.text));
  // A bucket without a policy has `{}`, so anything else does not come from the JSON API.
  if (!resource) throw new WardenError('store-unavailable', `${bucket.location}: the endpoint does not report the retention policy`);
  return {
    retentionMs: Number(resource.retentionPolicy?.retentionPeriod ?? 0) * 1000,
    hasDefaultHold: resource.defaultEventBasedHold === true,
  };
}

interface BucketResource {
  /** The period is in seconds. */
  readonly retentionPolicy?: { readonly retentionPeriod?: string };
  readonly defaultEventBasedHold?: boolean;
}

/** Sends a GET for a document that the SDK cannot parse. The text is empty if there is no such document. */
async function fetchDocument(
  bucket: Bucket,
  subject: string,
  target: { readonly path?: string; readonly query: Readonly<Record<string, string>> },
  signal: AbortSignal,
): Promise<{ readonly text: string } | 'denied'> {
  // This is the one command for a bucket that returns its body as text.
  const command = new GetBucketPolicyCommand({ Bucket: bucket.Bucket });
  command.middlewareStack.add(
    (next) => (args) => {
      Object.assign(args.request as object, target);
      return next(args);
    },
    { step: 'build', name: 'setTarget' },
  );
  const response = await querySetting(bucket, subject, (send) => send(command), signal);
  if (response === 'denied') return response;
  return { text: typeof response === 'object' ? (response.Policy ?? '') : '' };
}
