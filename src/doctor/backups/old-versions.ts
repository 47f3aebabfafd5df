/** Evaluates whether a bucket frees the space of pruned backups. */
import type { LifecycleRule } from '@aws-sdk/client-s3';
import type { BucketConfig, S3StoreConfig } from '../../config/types.ts';
import { oldVersionsRule as googleRule } from '../../store/s3/google/settings.ts';
import { oldVersionsRule, type Rule } from '../../store/s3/lifecycle-rules.ts';
import { optionalFlag, quote } from '../../util/quote.ts';
import type { Step } from '../../step.ts';
import type { Finding } from '../types.ts';
import { withQueryPlaceholders } from '../../util/net/mask-query.ts';

export interface BucketFacts {
  /** What happens to a deleted backup. With `kept`, it remains as a noncurrent version. */
  readonly versions: 'not-kept' | 'removed' | 'kept' | 'unknown';
  /** With Object Lock, a test object could remain for years. */
  readonly lock: 'on' | 'off' | 'unknown';
  /** Every new object gets an event hold, which lasts until it is released. */
  readonly hasDefaultHold?: boolean;
  /** The existing lifecycle rules, if `versions` is `kept`. Undefined if the server does not support lifecycle rules. */
  readonly rules?: readonly Rule[] | undefined;
  /** See `Lifecycle`. */
  readonly movesSmallObjects?: boolean;
  /** Set for an S3 store at Google. */
  readonly hasGoogleRules?: true;
  readonly gaps: readonly string[];
}

/** A command with more rules is too long to read. */
const MAX_RULES = 10;

export function evaluateDefaultHold({ name, bucket }: BucketConfig, { hasDefaultHold }: BucketFacts): Finding[] {
  if (hasDefaultHold !== true) return [];
  return [{ code: 'default-event-hold', subject: name, measured: `bucket ${bucket} puts an event hold on every new object` }];
}

export function evaluateVersioning(store: BucketConfig, facts: BucketFacts): Finding[] {
  const { versions, rules, lock, hasGoogleRules } = facts;
  if (versions !== 'kept') return [];
  const { name, bucket } = store;
  const found = { code: 'old-versions-stay', subject: name } as const;
  const lacksRule = { ...found, measured: `bucket ${bucket} has versioning, and no lifecycle rule that removes old versions` };
  if (store.type === 'gs' || hasGoogleRules === true) return [{ ...lacksRule, steps: [addManually(googleRule(keyPrefixOf(store)))] }];
  if (rules !== undefined) return [{ ...lacksRule, steps: [addRule(store, rules, facts)] }];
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

/** The API call replaces all rules, so there is a command only if it can repeat each existing rule unchanged. */
function addRule(store: S3StoreConfig, rules: readonly Rule[], { movesSmallObjects }: BucketFacts): Step {
  const rule = oldVersionsRule(keyPrefixOf(store), rules);
  if (rules.length > MAX_RULES || !rules.every(survivesRewrite)) return addManually(JSON.stringify(rule));
  const title = rules.length === 0 ? 'add a lifecycle rule' : 'add a lifecycle rule; the command keeps the existing rules';
  const options = [`--lifecycle-configuration ${quote(JSON.stringify({ Rules: [...rules.map(inCurrentFormat), rule] }))}`];
  if (movesSmallObjects === true) options.push('--transition-default-minimum-object-size varies_by_storage_class');
  return { title, commands: [aws(store, 'put-bucket-lifecycle-configuration', options.join(' '))] };
}

function addManually(rule: string): Step {
  return {
    title: "add this rule to the existing lifecycle rules, in the console of the bucket's service",
    commands: [rule],
    decision: true,
  };
}

function survivesRewrite({ isIncomplete, Prefix = '', Filter }: Rule): boolean {
  // MinIO returns both. S3's format has no place for a legacy prefix beside a filter.
  const hasPrefixAndFilter = Prefix !== '' && Filter !== undefined;
  return isIncomplete !== true && !hasPrefixAndFilter;
}

/** S3 rejects legacy rules, which have a prefix but no filter, when they are mixed with new ones. */
function inCurrentFormat({ Prefix, excludedPrefixes: _excluded, needsTag: _tag, isIncomplete: _incomplete, ...rule }: Rule): LifecycleRule {
  return { ...rule, Filter: rule.Filter ?? { Prefix: Prefix ?? '' } };
}

function keyPrefixOf({ prefix }: BucketConfig): string {
  return prefix === '' ? '' : `${prefix}/`;
}

function aws({ bucket, endpoint }: S3StoreConfig, command: string, options: string): string {
  const server = withQueryPlaceholders(optionalFlag('--endpoint-url', endpoint)).map((arg) => quote(arg));
  return ['aws s3api', command, '--bucket', quote(bucket), ...server, options].join(' ');
}
