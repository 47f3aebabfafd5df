/** Combines the retention options of a cluster with those of its stores. */
import type { CLUSTER_OPTIONS } from '../options/cluster.ts';
import type { STORE_LIFECYCLE_OPTIONS } from '../options/store.ts';
import { RETENTION, STORE_RETENTION_OPTIONS } from '../options/store-retention.ts';
import { WardenError } from '../../errors.ts';
import { fieldOf, type Values } from '../values.ts';
import type { Entry } from './schema.ts';
import type { Section } from './section.ts';

type RetentionPolicy = Values<typeof CLUSTER_OPTIONS>['retention'];

export interface OwnRetention extends Partial<Values<typeof STORE_LIFECYCLE_OPTIONS>> {
  /** Contains only what the file sets, except that one keep rule disables the others. */
  readonly retention?: Partial<RetentionPolicy>;
  /** As in {@link ClusterRetention}. */
  readonly ambiguity?: string;
}

export interface ClusterRetention extends RetentionPolicy {
  /** The policy of every store of the cluster, including stores that `--from` leaves out. Absent if no store has its own. */
  readonly stores?: Readonly<Record<string, RetentionPolicy>>;
  /** Describes a period such as `6m`, in the cluster or in one of its stores. Backups go on, but nothing is removed. */
  readonly ambiguity?: string;
}

const RULES = STORE_RETENTION_OPTIONS.filter(({ path }) => path.startsWith(`${RETENTION}keep`));

export function ambiguityOf({ entries }: Section): Pick<ClusterRetention, 'ambiguity'> {
  const ambiguity = [...entries.values()].find((entry) => entry.ambiguity !== undefined)?.ambiguity;
  return ambiguity === undefined ? {} : { ambiguity };
}

/**
 * For the commands that check or write a configuration. Others accept an ambiguous period, so that backups go on.
 * @throws WardenError `config-invalid`
 */
export function refuseAmbiguousPeriods(entries: readonly Entry[]): void {
  const ambiguities = entries.flatMap(({ ambiguity }) => ambiguity ?? []);
  if (ambiguities.length > 0) throw new WardenError('config-invalid', ambiguities.join('. '));
}

export function buildStoreRetention(section: Section): OwnRetention {
  const given = STORE_RETENTION_OPTIONS.filter(({ path }) => section.get(path) !== undefined);
  if (given.length === 0) return {};
  const options = RULES.some((rule) => given.includes(rule)) ? [...RULES, ...given] : given;
  return {
    retention: Object.fromEntries(options.map((option) => [fieldOf(option).slice(RETENTION.length), section.get(option.path) ?? 0])),
    ...ambiguityOf(section),
  };
}

export function withStoreRetention(
  retention: ClusterRetention,
  names: readonly string[],
  stores: Readonly<Record<string, OwnRetention>>,
): ClusterRetention {
  const { stores: _, ambiguity: ofCluster, ...policy } = retention;
  const ambiguity = ofCluster ?? names.map((name) => stores[name]?.ambiguity).find((each) => each !== undefined);
  const common = ambiguity === undefined ? policy : { ...policy, ambiguity };
  if (names.every((name) => stores[name]?.retention === undefined)) return common;
  return { ...common, stores: Object.fromEntries(names.map((name) => [name, { ...policy, ...stores[name]?.retention }])) };
}

export function hasRule(policy: object): boolean {
  return Object.entries(policy).some(([field, value]) => field.startsWith('keep') && value !== 0);
}

/** Warns about the stores that never lose a backup. */
export function checkRetention(
  { stores, ...policy }: ClusterRetention,
  used: Readonly<Record<string, OwnRetention>>,
  section: Section,
): void {
  const { fileless, warnings } = section.context;
  if (fileless || section.get('backup.schedule') === 'off') return;
  const group = section.entry('retention.keepLast').path.replace(/\.\w+$/, '');
  const isPrunedByOthers = (name: string): boolean => used[name]?.appendOnly === true || used[name]?.expireAfterMs !== undefined;
  const names = Object.keys(used);
  if (names.length > 0 && names.every(isPrunedByOthers)) return;
  if (stores === undefined && !hasRule(policy))
    warnings.push(`${group}: no retention rule is set, so etcd-warden removes no backup and the stores will fill up`);
  for (const [name, own] of Object.entries(stores ?? {}))
    if (!hasRule(own) && !isPrunedByOthers(name))
      warnings.push(`${group}: no retention rule applies to store ${name}, so it keeps every backup and will fill up`);
}
