/** Reads the settings of a bucket at Google, and evaluates its lifecycle rules. All of them need the same permission. */
import { GetBucketPolicyCommand, GetBucketVersioningCommand } from '@aws-sdk/client-s3';
import { WardenError } from '../../../errors.ts';
import { DAY_MS } from '../../../util/units.ts';
import { minimum, orUndefined } from '../../../util/values.ts';
import type { Expiry, SampleObject } from '../../types.ts';
import type { Bucket } from '../bucket.ts';
import { querySetting } from '../query-setting.ts';
import { descendantsOf, findElements, parseXml, type XmlElement } from '../xml.ts';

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

// Evaluates Google's lifecycle rules, which have nothing in common with S3's format. All conditions of a rule must match.

/** The values of each condition of a rule that deletes, by the name of its element. One of the values must match. */
type DeleteRule = ReadonlyMap<string, readonly string[]>;

const STORAGE_CLASSES = ['STANDARD', 'NEARLINE', 'COLDLINE', 'ARCHIVE'];
/** These conditions may have an element for each value. */
const CONDITION_OF_ITEM: Readonly<Record<string, string>> = { Prefix: 'MatchesPrefix', Suffix: 'MatchesSuffix' };

export function deleteRulesOf(document: XmlElement): DeleteRule[] {
  const deleting = findElements(document, 'Rule').filter((rule) => findElements(rule, 'Delete').length > 0);
  return deleting.map(conditionsOf);
}

function conditionsOf(rule: XmlElement): DeleteRule {
  const elements = findElements(rule, 'Condition').flatMap(descendantsOf);
  const conditions = new Map<string, string[]>();
  for (const element of elements.filter(({ children }) => children.length === 0)) {
    const name = CONDITION_OF_ITEM[element.name] ?? element.name;
    conditions.set(name, [...(conditions.get(name) ?? []), element.text]);
  }
  return conditions;
}

/**
 * An expiry silences reports of lost backups, so a rule counts only if it is certain to apply.
 * @param samples with their full keys
 */
export function expiryOf(rules: readonly DeleteRule[], samples: readonly SampleObject[], nowMs: number): Expiry {
  const applying = rules.filter((rule) =>
    samples.some((sample) => [...rule].every(([name, values]) => matchesLiveObject(name, values, sample, nowMs))),
  );
  const ages = applying.map((rule) => Number(rule.get('Age')?.[0] ?? 0) * DAY_MS).filter(Number.isFinite);
  return ages.length === 0 ? {} : { afterMs: minimum(ages) };
}

/** Whether a condition will match a new object, once that is old enough. */
function matchesLiveObject(name: string, values: readonly string[], { key, size }: SampleObject, nowMs: number): boolean {
  const [value = ''] = values;
  switch (name) {
    case 'Age':
      return true;
    case 'IsLive':
      return value.toLowerCase() === 'true';
    case 'NumberOfNewerVersions':
      return Number(value) === 0;
    case 'CreatedBefore':
      return Date.parse(value) > nowMs;
    case 'MatchesPrefix':
      return values.some((prefix) => key.startsWith(prefix));
    case 'MatchesSuffix':
      return size !== undefined && values.some((suffix) => key.endsWith(suffix));
    case 'MatchesStorageClass':
      return STORAGE_CLASSES.every((each) => values.includes(each));
    case 'SizeAboveBytes':
      return size !== undefined && size > Number(value);
    case 'SizeBelowBytes':
      return size !== undefined && size < Number(value);
    default:
      return false;
  }
}

/**
 * A deleted backup has no newer version, so a rule that counts versions never removes it.
 * @param prefix `''`, or the store's prefix with a trailing slash
 */
export function removesOldVersions(rule: DeleteRule, prefix: string): boolean {
  return [...rule].every(([name, values]) => {
    if (name === 'IsLive') return values[0]?.toLowerCase() === 'false';
    return name === 'DaysSinceNoncurrentTime' || matchesLiveObject(name, values, { key: prefix }, Infinity);
  });
}

/** Returns one entry for the list `rule` of a lifecycle configuration. */
export function oldVersionsRule(prefix: string): string {
  const condition = { daysSinceNoncurrentTime: 7, ...(prefix === '' ? {} : { matchesPrefix: [prefix] }) };
  return JSON.stringify({ action: { type: 'Delete' }, condition });
}
