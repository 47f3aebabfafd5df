/** Evaluates lifecycle rules in S3's format, and writes the one that removes old versions. Pure. */
import type { LifecycleRule } from '@aws-sdk/client-s3';
import { DAY_MS } from '../../util/units.ts';
import { minimum } from '../../util/values.ts';
import type { Expiry, SampleObject } from '../types.ts';
import type { RuleExtensions } from './lifecycle-extensions.ts';

export type Rule = LifecycleRule & RuleExtensions;

const OLD_VERSIONS_ID = 'etcd-warden-old-versions';

/** @param samples with their full keys */
export function expiryOf(rules: readonly Rule[], samples: readonly SampleObject[]): Expiry {
  const actions = rules.filter((rule) => samples.some((sample) => appliesTo(rule, sample))).flatMap((rule) => rule.Expiration ?? []);
  const ages = actions.flatMap(({ Days = 0 }) => (Days > 0 ? Days * DAY_MS : []));
  const dates = actions.flatMap((action) => action.Date?.getTime() ?? []);
  return { ...(ages.length > 0 && { afterMs: minimum(ages) }), ...(dates.length > 0 && { dateMs: minimum(dates) }) };
}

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
