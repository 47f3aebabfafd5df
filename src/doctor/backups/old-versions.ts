/** Evaluates what a versioned bucket does with deleted backups. */
import type { LifecycleRule } from '@aws-sdk/client-s3';
import type { BucketConfig, S3StoreConfig } from '../../config/types.ts';
import { oldVersionsRule } from '../../store/s3/google/lifecycle.ts';
import { optionalFlag, quote } from '../../util/quote.ts';
import type { Step } from '../../step.ts';
import type { Finding } from '../types.ts';
import { withQueryPlaceholders } from '../../util/net/mask-query.ts';

export interface BucketFacts {
  /** What happens to a deleted backup. With `kept`, it remains as a noncurrent version. */
  readonly versions: 'not-kept' | 'removed' | 'kept' | 'unknown';
  /** With Object Lock, a test object could remain for years. */
  readonly lock: 'on' | 'off' | 'unknown';
  /** The existing lifecycle rules, if `versions` is `kept`. Undefined if the server does not support lifecycle rules. */
  readonly rules?: readonly LifecycleRule[] | undefined;
  /** Set for an S3 store at Google. */
  readonly hasGoogleRules?: true;
  readonly gaps: readonly string[];
}

const RULE_ID = 'etcd-warden-old-versions';
/** A command with more rules is too long to read. */
const MAX_RULES = 10;

/** @param prefix `''`, or the store's prefix with a trailing slash */
export function removesOldVersions({ Status, NoncurrentVersionExpiration, Filter, Prefix }: LifecycleRule, prefix: string): boolean {
  // Backups have no tags. Otherwise only a rule with a size filter could miss them, and such rules are rare.
  const tagged = Filter?.Tag !== undefined || (Filter?.And?.Tags?.length ?? 0) > 0;
  const covered = Filter?.Prefix ?? Filter?.And?.Prefix ?? Prefix ?? '';
  return Status === 'Enabled' && NoncurrentVersionExpiration !== undefined && !tagged && prefix.startsWith(covered);
}

export function evaluateVersioning(store: BucketConfig, { versions, rules, lock, hasGoogleRules }: BucketFacts): Finding[] {
  if (versions !== 'kept') return [];
  const { name, bucket } = store;
  const found = { code: 'old-versions-stay', subject: name } as const;
  const lacksRule = { ...found, measured: `bucket ${bucket} has versioning, and no lifecycle rule that removes old versions` };
  if (store.type === 'gs' || hasGoogleRules === true) return [{ ...lacksRule, steps: [addGoogleRule(store)] }];
  if (rules !== undefined) return [{ ...lacksRule, steps: [addRule(store, rules)] }];
  const measured = `bucket ${bucket} has versioning, and its server does not support lifecycle rules`;
  if (lock !== 'off')
    return [
      {
        ...found,
        measured,
        remedy: 'Remove the old versions of pruned backups manually, once `etcd-warden list` shows every backup that you need.',
      },
    ];
  const suspend = {
    title: 'suspend versioning',
    commands: [aws(store, 'put-bucket-versioning', '--versioning-configuration Status=Suspended')],
  };
  return [{ ...found, measured, remedy: 'Suspend versioning of this bucket, and delete its old versions.', steps: [suspend] }];
}

/** The API call replaces all rules, so the command includes the existing ones. */
function addRule(store: S3StoreConfig, rules: readonly LifecycleRule[]): Step {
  const rule: LifecycleRule = {
    ID: RULE_ID,
    Status: 'Enabled',
    Filter: { Prefix: store.prefix === '' ? '' : `${store.prefix}/` },
    NoncurrentVersionExpiration: { NoncurrentDays: 7 },
    Expiration: { ExpiredObjectDeleteMarker: true },
    AbortIncompleteMultipartUpload: { DaysAfterInitiation: 7 },
  };
  const others = rules.filter((each) => each.ID !== RULE_ID).map(withFilter);
  if (others.length > MAX_RULES)
    return { title: `add this rule to the ${others.length} existing rules of the bucket`, commands: [JSON.stringify(rule)] };
  const title = others.length === 0 ? 'add a lifecycle rule' : 'add a lifecycle rule; the command keeps the existing rules';
  const document = quote(JSON.stringify({ Rules: [...others, rule] }));
  return { title, commands: [aws(store, 'put-bucket-lifecycle-configuration', `--lifecycle-configuration ${document}`)] };
}

/** An update replaces all rules, so there is no single command that is safe. */
function addGoogleRule({ bucket, prefix }: BucketConfig): Step {
  const rule = oldVersionsRule(prefix === '' ? '' : `${prefix}/`);
  return {
    title: `add ${rule} to the list \`rule\` in a file with the existing rules, and apply that file`,
    commands: [
      `gcloud storage buckets describe gs://${bucket} --format='json(lifecycle_config)'`,
      `gcloud storage buckets update gs://${bucket} --lifecycle-file=FILE`,
    ],
    decision: true,
  };
}

/** S3 rejects legacy rules, which have a prefix but no filter, when they are mixed with new ones. */
function withFilter({ Prefix, ...rule }: LifecycleRule): LifecycleRule {
  return { ...rule, Filter: rule.Filter ?? { Prefix: Prefix ?? '' } };
}

function aws({ bucket, endpoint }: S3StoreConfig, command: string, options: string): string {
  const server = withQueryPlaceholders(optionalFlag('--endpoint-url', endpoint)).map((arg) => quote(arg));
  return ['aws s3api', command, '--bucket', quote(bucket), ...server, options].join(' ');
}
