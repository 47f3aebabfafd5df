/** Reads the lifecycle rules of a bucket, and finds out when they remove our objects. */
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { GetBucketLifecycleConfigurationCommand, type LifecycleRule } from '@aws-sdk/client-s3';
import { DAY_MS } from '../../util/units.ts';
import { minimum } from '../../util/values.ts';
import type { CallOptions, Expiry, SampleObject } from '../types.ts';
import type { Attempt, Bucket } from './bucket.ts';
import { headObject } from './head.ts';
import { descendantsOf, findElements, parseXml, querySetting, type XmlElement } from './query-setting.ts';

export interface Lifecycle {
  readonly rules: readonly Rule[];
  /** Objects below 128 KB move to other storage classes too. Writing the rules resets this, unless the request says otherwise. */
  readonly movesSmallObjects: boolean;
}

export function openLifecycle(bucket: Bucket): (samples: readonly SampleObject[], options: CallOptions) => Promise<Expiry> {
  let rules: Awaited<ReturnType<typeof fetchRules>> | undefined;
  return async (samples, options) => {
    try {
      rules ??= await fetchRules(bucket, options);
    } catch (error) {
      options.signal.throwIfAborted();
      // The rules are unknown. An announced date still counts, but its absence proves nothing: a proxy may drop the header.
      const announced = await fetchAnnouncedExpiry(bucket, samples, options);
      const hasObjects = samples.some(({ size }) => size !== undefined);
      if (hasObjects && announced.afterMs === undefined) throw error;
      return announced;
    }
    if (rules === 'denied') return fetchAnnouncedExpiry(bucket, samples, options);
    return expiryOf(
      rules,
      samples.map((sample) => ({ ...sample, key: bucket.prefix + sample.key })),
    );
  };
}

export function lifecycleRequest({ Bucket }: Bucket): Attempt<Lifecycle> {
  return async (send) => {
    const command = new GetBucketLifecycleConfigurationCommand({ Bucket });
    const addExtensions = watchExtensions(command);
    const { Rules = [], TransitionDefaultMinimumObjectSize } = await send(command);
    return { rules: await addExtensions(Rules), movesSmallObjects: TransitionDefaultMinimumObjectSize === 'varies_by_storage_class' };
  };
}

export async function fetchRules(bucket: Bucket, { signal }: CallOptions): Promise<readonly Rule[] | 'denied'> {
  const response = await querySetting(bucket, 'lifecycle rules', lifecycleRequest(bucket), signal);
  if (response === 'denied') return response;
  return response === 'absent' ? [] : response.rules;
}

/** Whoever may read an object also gets its expiry date. */
async function fetchAnnouncedExpiry(bucket: Bucket, samples: readonly SampleObject[], options: CallOptions): Promise<Expiry> {
  const object = samples.find(({ size }) => size !== undefined);
  const head = object && (await headObject(bucket, object.key, options));
  if (head?.expiresMs === undefined) return {};
  // S3 rounds the date up to the next midnight UTC, so an object from midnight gains a whole day.
  const days = Math.ceil((head.expiresMs - head.modified.getTime()) / DAY_MS) - 1;
  return { afterMs: Math.max(days, 1) * DAY_MS };
}

/** @param samples with their full keys */
export function expiryOf(rules: readonly Rule[], samples: readonly SampleObject[]): Expiry {
  const actions = rules.filter((rule) => samples.some((sample) => appliesTo(rule, sample))).flatMap((rule) => rule.Expiration ?? []);
  const ages = actions.flatMap(({ Days = 0 }) => (Days > 0 ? Days * DAY_MS : []));
  const dates = actions.flatMap((action) => action.Date?.getTime() ?? []);
  return { ...(ages.length > 0 && { afterMs: minimum(ages) }), ...(dates.length > 0 && { dateMs: minimum(dates) }) };
}

// Evaluates a lifecycle rule in S3's format, and writes the one that removes old versions. Pure.

export type Rule = LifecycleRule & RuleExtensions;

const OLD_VERSIONS_ID = 'etcd-warden-old-versions';

function appliesTo(rule: Rule, { key, size }: SampleObject): boolean {
  const filter = { ...rule.Filter, ...rule.Filter?.And };
  // Our objects have no tags.
  const needsTag = rule.needsTag === true || filter.Tag !== undefined || (filter.Tags ?? []).length > 0;
  if (rule.Status !== 'Enabled' || needsTag) return false;
  // MinIO obeys the legacy prefix of a rule that also has an empty filter.
  const hasPrefixes = [filter.Prefix, rule.Prefix].every((prefix = '') => key.startsWith(prefix));
  if (!hasPrefixes) return false;
  if (rule.excludedPrefixes?.some((prefix) => key.startsWith(prefix)) === true) return false;
  return size === undefined || (size > (filter.ObjectSizeGreaterThan ?? 0) && size < (filter.ObjectSizeLessThan ?? Infinity));
}

/** @param prefix `''`, or the store's prefix with a trailing slash */
export function removesOldVersions(rule: Rule, prefix: string): boolean {
  const sparesPartOfStore = rule.excludedPrefixes?.some((excluded) => excluded.startsWith(prefix)) === true;
  return rule.NoncurrentVersionExpiration !== undefined && appliesTo(rule, { key: prefix }) && !sparesPartOfStore;
}

/** Its ID is not among the existing ones, because another store in the bucket may have such a rule already. */
export function oldVersionsRule(prefix: string, existing: readonly LifecycleRule[]): LifecycleRule {
  const takenIds = new Set(existing.map(({ ID }) => ID));
  let id = OLD_VERSIONS_ID;
  for (let serial = 2; takenIds.has(id); serial++) id = `${OLD_VERSIONS_ID}-${serial}`;
  return {
    ID: id,
    Status: 'Enabled',
    Filter: { Prefix: prefix },
    NoncurrentVersionExpiration: { NoncurrentDays: 7 },
    Expiration: { ExpiredObjectDeleteMarker: true },
    AbortIncompleteMultipartUpload: { DaysAfterInitiation: 7 },
  };
}

// Reads the conditions of lifecycle rules that S3 does not have, and that the SDK therefore drops.

interface RuleExtensions {
  /** The rule leaves objects without tags alone if their keys start with one of these. */
  readonly excludedPrefixes?: readonly string[];
  /** Alibaba OSS puts the tags of a rule outside its filter. */
  readonly needsTag?: boolean;
  /** The SDK has dropped an element of the rule, so writing it back would change it. */
  readonly isIncomplete?: boolean;
}

/** @returns a function that adds the extensions to the rules of the response, once the command has run */
function watchExtensions(
  command: GetBucketLifecycleConfigurationCommand,
): (rules: readonly LifecycleRule[]) => Promise<(LifecycleRule & RuleExtensions)[]> {
  let xml = '';
  command.middlewareStack.add(
    (next) => async (args) => {
      const result = await next(args);
      const response = result.response as { body: Readable };
      const body = await buffer(response.body);
      xml = body.toString();
      response.body = Readable.from([body], { objectMode: false });
      return result;
    },
    { step: 'deserialize', priority: 'low', name: 'watchExtensions' },
  );
  return async (rules) => {
    const sources = findElements(await parseXml(xml), 'Rule');
    return rules.map((rule, index) => ({ ...rule, ...extensionsOf(sources[index], rule) }));
  };
}

/** Alibaba OSS excludes objects with `Not`, and Tencent COS with `PrefixNotEquals`. */
function extensionsOf(source: XmlElement | undefined, parsed: LifecycleRule): RuleExtensions {
  if (source === undefined) return { isIncomplete: true };
  // An exclusion with a tag spares only objects that have both the prefix and the tag.
  const exclusions = findElements(source, 'Not').filter((exclusion) => !needsTag(exclusion));
  const prefixes = [...exclusions.flatMap((exclusion) => findElements(exclusion, 'Prefix')), ...findElements(source, 'PrefixNotEquals')];
  return {
    excludedPrefixes: prefixes.map(({ text }) => text).filter((prefix) => prefix !== ''),
    needsTag: needsTag(source),
    isIncomplete: countElements(parsed) !== descendantsOf(source).length,
  };
}

/** Counts the XML elements inside a parsed value. In a rule, a list has no element of its own. */
function countElements(value: unknown): number {
  if (typeof value !== 'object' || value === null) return 0;
  const children = Object.values(value).flat();
  return children.reduce<number>((count, child) => count + 1 + countElements(child), 0);
}

/** The tags of the exclusions inside the element do not count. */
function needsTag(element: XmlElement): boolean {
  if (element.name === 'Tag') return findElements(element, 'Key').some(({ text }) => text !== '');
  return element.children.filter(({ name }) => name !== 'Not').some(needsTag);
}
