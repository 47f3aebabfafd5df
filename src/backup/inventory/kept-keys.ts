/** Finds the API server encryption keys that the kept backups need, and those that the API server has lost since. */
import { backupsFor } from '../../catalog/choice.ts';
import { maxAgeFor } from '../../catalog/backup-interval.ts';
import type { Backup } from '../../catalog/types.ts';
import type { ClusterConfig, RetentionConfig } from '../../config/types.ts';
import type { NeededKey } from '../../format/types.ts';
import { nameOf } from '../../kubernetes/encryption/needed-keys.ts';
import { longestKeptMs, policyOn } from '../../retention/apply.ts';
import { maximum } from '../../util/values.ts';
import { plural } from '../../util/words.ts';
import type { BackupLimit } from './limits.ts';
import { runAdvisory } from '../advisory.ts';

export interface KeptKeys {
  /** One entry for each key that is gone. */
  readonly limits: readonly BackupLimit[];
  /** Until when the other old keys are needed. */
  readonly notes: readonly string[];
}

interface Need {
  readonly backup: Backup;
  readonly key: NeededKey;
}

/** A backup that stores its encryption configuration does not depend on the API server's. */
export async function reviewKeptKeys(all: readonly Backup[], cluster: ClusterConfig, signal: AbortSignal): Promise<KeptKeys> {
  const backups = backupsFor('intact', all);
  const needs = backups.flatMap((backup): Need[] => {
    const { configuration, keys = [] } = backup.manifest.kubernetes ?? {};
    const usable = keys.filter(({ key, fault }) => key !== undefined && fault === undefined);
    return configuration?.stored === 'yes' ? [] : usable.map((key) => ({ backup, key }));
  });
  if (needs.length === 0 || !cluster.kubernetes.checkKeys) return { limits: [], notes: [] };
  const newest = backups.findLast(({ manifest }) => manifest.kubernetes !== undefined)!;
  const lacking = await findLackingKeys(
    needs.map(({ key }) => key),
    newest,
    cluster,
    signal,
  );
  const intervalMs = maxAgeFor(cluster.backup, all);
  const describe = (group: readonly Need[]): string =>
    describeNeed([...new Set(group.map(({ backup }) => backup))], cluster.retention, intervalMs);
  const byName = (isLacking: boolean): [string, Need[]][] => [
    ...Map.groupBy(
      needs.filter(({ key }) => lacking.keys.has(key) === isLacking),
      ({ key }) => plainNameOf(key),
    ),
  ];
  const current = new Set(newest.manifest.kubernetes?.keys?.filter(({ old }) => old !== true).map(plainNameOf));
  return {
    limits: byName(true).map(([name, group]) => ({
      code: group.some(({ backup }) => backup === newest) ? 'encryption-key-missing' : 'encryption-key-removed',
      subject: name,
      message: `${lacking.source} no longer has ${name}, which ${describe(group)}`,
    })),
    notes: byName(false)
      .filter(([name]) => !current.has(name))
      .map(([name, group]) => `do not remove ${name}, which ${describe(group)}`),
  };
}

/** Warns before a restore about each key that the backup needs and the API server lacks. */
export async function describeLackingKeys(
  backup: Backup | undefined,
  cluster: ClusterConfig | undefined,
  signal: AbortSignal,
): Promise<string[]> {
  const { keys = [], configuration } = backup?.manifest.kubernetes ?? {};
  if (backup === undefined || cluster?.kubernetes.checkKeys !== true || keys.length === 0) return [];
  const usable = keys.filter(({ fault }) => fault === undefined);
  const advice = await runAdvisory('kept-keys', { signal }, (limited) => findLackingKeys(usable, backup, cluster, limited));
  if (advice.kind === 'failed') return [advice.warning.message];
  const lacking = advice.answer;
  const from = configuration?.stored === 'yes' ? 'from the files that are stored with this backup ' : '';
  return [...new Set([...lacking.keys].map(plainNameOf))].map(
    (name) =>
      `${lacking.source} no longer has ${name}, which this backup needs: add it back ${from}before you start the API server, or the objects cannot be read`,
  );
}

/** @param tested the backup that names the file, if nothing else does */
async function findLackingKeys(
  keys: readonly NeededKey[],
  tested: Backup,
  cluster: ClusterConfig,
  signal: AbortSignal,
): Promise<{ readonly source: string; readonly keys: ReadonlySet<NeededKey> }> {
  // These modules load the YAML parser, which most clusters do not need.
  const { readPresentKeys } = await import('../../platform/encryption-config.ts');
  const { isLacking } = await import('../../kubernetes/encryption/configuration.ts');
  const present = await readPresentKeys(cluster, tested.manifest.kubernetes?.configuration, signal);
  return { source: present?.source ?? '', keys: new Set(present && keys.filter((key) => isLacking(key, present.configuration))) };
}

/** The positions among keys with the same name refer to an earlier file. */
function plainNameOf({ places: _places, ...key }: NeededKey): string {
  return nameOf(key);
}

/** @param backups oldest first */
function describeNeed(backups: readonly Backup[], policy: RetentionConfig, intervalMs: number): string {
  const last = backups.at(-1)!;
  const subject = plural(backups.length, `backup ${last.id} needs`, `${backups.length} backups up to ${last.id} need`);
  const held = backups.find((backup) => backup.held !== undefined);
  if (held !== undefined) return `${subject} as long as ${held.id} is held`;
  const policies = backups.flatMap(({ copies }) => copies.map(({ store }) => policyOn(policy, store)));
  const end = new Date(last.timeMs + maximum([...new Set(policies)].map((each) => longestKeptMs(each, intervalMs))));
  if (Number.isNaN(end.getTime())) return `${subject} as long as ${plural(backups.length, 'it is', 'they are')} kept`;
  return `${subject} until retention removes ${plural(backups.length, 'it', 'them')}, by about ${end.toISOString().split('T')[0]}`;
}
