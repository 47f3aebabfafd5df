/**
 * Decides which backups each store keeps, and why. Rules select the backups that the policy wants. Guards protect
 * backups regardless of the policy: the last good backup is never removed.
 *
 * Rules count each generation separately. A released generation is counted together with the later ones, so that its
 * backups expire.
 */
import { maximum } from '../util/values.ts';
import { DAY_MS, HOUR_MS } from '../util/units.ts';
import { describePolicy, isEmptyPolicy, isGood, reasonsByRule, reasonsForUncertainTime } from './rules.ts';
import type { ClusterPolicy, RetentionBackup, RetentionGeneration, RetentionInput, RetentionPolicy, RetentionVerdict } from './types.ts';

type GuardInput = Omit<RetentionInput, 'policy'>;

/** The backups of one generation in this store, and how it stands to the later ones. */
interface CountedGeneration {
  readonly isKnown: boolean;
  readonly isCurrent: boolean;
  readonly isReleased: boolean;
  readonly laterAreAccepted: boolean;
  /** Says why new backups do not count against this generation. Undefined if they do. */
  readonly separation: string | undefined;
  /** The backups that count for this generation, newest first. */
  readonly counted: readonly RetentionBackup[];
  /** The verified backups among them. Only these justify removing older backups. */
  readonly good: readonly RetentionBackup[];
  /** Returns the other verified backups of the generation, regardless of their times. */
  readonly others: (backup: RetentionBackup) => readonly RetentionBackup[];
}

/** Returns one verdict for each backup, oldest first. */
export function applyRetention(input: RetentionInput): RetentionVerdict[] {
  const { backups, policy } = input;
  const generations = new Map(
    Array.from(new Set(backups.map(({ generationId }) => generationId)), (generationId) => {
      const generation = countGeneration(generationId, input);
      return [generationId, { generation, wanted: reasonsByRule(generation.counted, policy) }];
    }),
  );
  const empty = isEmptyPolicy(policy) ? ['no rule is set for this command'] : [];
  let removals = 0;
  return newestFirst(backups)
    .reverse()
    .map((backup): RetentionVerdict => {
      const { id } = backup;
      const { generation, wanted } = generations.get(backup.generationId)!;
      const uncertain = backup.doubt === undefined ? [] : reasonsForUncertainTime(backup, generation.counted, policy);
      const undated = backup.undated === true ? ['its time is unknown: only `delete` removes it'] : [];
      const pinned = pinsOf(backup, input);
      const kept = [...guardsOf(backup, generation, input), ...(wanted.get(id) ?? []), ...uncertain, ...undated, ...empty];
      if (pinned.length + kept.length > 0) {
        // `list` shows only the first reason. A pin, such as a hold, says more than the generation does.
        return { id, action: 'keep', reasons: [...pinned, ...separationOf(backup, generation), ...kept] };
      }
      const waits = input.waits?.get(id) ?? [];
      if (waits.length > 0)
        return {
          id,
          action: 'keep',
          reasons: waits.map(({ store, why }) => `waiting for ${store}, ${why}`),
          newer: generation.good[0]!.id,
          waitsFor: [...new Set(waits.map(({ store }) => store))],
        };
      const removalReasons = [
        ...(isGood(backup) ? [] : [backup.suspect ? 'suspect' : 'not verified']),
        `no rule keeps it, and ${generation.good[0]!.id} is newer and verified`,
      ];
      if (removals >= policy.maxRemovals)
        return {
          id,
          action: 'keep',
          reasons: [`a later run will remove it: each run removes at most ${policy.maxRemovals}`, ...removalReasons],
        };
      removals += 1;
      return { id, action: 'remove', reasons: removalReasons, newer: generation.good[0]!.id };
    });
}

/** Returns the reasons why `delete` must not remove this backup. If there are none, `newer` is the backup that justifies the removal. */
export function guardsAgainst(input: GuardInput, id: string): { readonly guards: readonly string[]; readonly newer: string | undefined } {
  const backup = input.backups.find((each) => each.id === id);
  if (backup === undefined) return { guards: [], newer: undefined };
  const generation = countGeneration(backup.generationId, input);
  const newer = backup.undated === true ? generation.others(backup)[0] : generation.good[0];
  return { guards: [...pinsOf(backup, input), ...guardsOf(backup, generation, input)], newer: newer?.id };
}

/** Whether a copy of `candidate` on this store would survive the next run. */
export function wouldKeep(input: RetentionInput, candidate: RetentionBackup): boolean {
  const backups = [...input.backups.filter(({ id }) => id !== candidate.id), candidate];
  const policy = { ...input.policy, maxRemovals: Number.MAX_SAFE_INTEGER };
  return applyRetention({ ...input, backups, policy }).some(({ id, action }) => id === candidate.id && action === 'keep');
}

function pinsOf(backup: RetentionBackup, { pins }: GuardInput): string[] {
  return pins.filter(({ id }) => id === backup.id).map(({ reason }) => reason);
}

/** An undated backup, and one that waits for an acceptance, have reasons of their own that name the next step. */
function separationOf({ undated }: RetentionBackup, { separation, laterAreAccepted }: CountedGeneration): string[] {
  return separation === undefined || undated === true || !laterAreAccepted ? [] : [separation];
}

/** Returns the reasons, other than pins, why a backup must be kept regardless of the rules. */
function guardsOf(backup: RetentionBackup, generation: CountedGeneration, { nowMs, discontinuities = [] }: GuardInput): string[] {
  const { isKnown, isCurrent, isReleased, laterAreAccepted, good } = generation;
  // No backup is known to be newer than an undated backup, so any other verified backup has to suffice.
  if (backup.undated === true)
    return generation.others(backup).length === 0 ? [`the last verified backup${isCurrent ? '' : ' of an earlier generation'}`] : [];
  const reasons: string[] = [];
  if (backup.timeMs > nowMs) reasons.push('dated in the future');
  if (!isKnown) reasons.push('its generation is unknown');
  if (!laterAreAccepted) reasons.push('a later generation is not accepted yet');
  if (good[0]?.id === backup.id) {
    if (!isCurrent && !isReleased) reasons.push('the newest verified backup of an earlier generation');
    else reasons.push(good.length === 1 ? 'the last verified backup' : 'the newest verified backup');
  }
  for (const discontinuity of discontinuities) {
    const before = good.find((each) => each.generationId === discontinuity.generationId && isOlder(each, discontinuity));
    if (before?.id === backup.id)
      reasons.push(
        `the newest verified backup before ${discontinuity.id}, which may come from a different etcd cluster (see accept-cluster)`,
      );
    // Without this backup, nothing would show that the earlier backups may have a different history.
    if (discontinuity.id === backup.id)
      reasons.push('it may come from a different etcd cluster than the backups before it (see accept-cluster)');
  }
  if (good[0] === undefined || isOlder(good[0], backup)) reasons.push('no newer verified backup exists');
  return reasons;
}

function countGeneration(generationId: string, { backups, generations, nowMs }: GuardInput): CountedGeneration {
  const index = generations.findIndex(({ id }) => id === generationId);
  const own = generations[index];
  // A clone replaces no other generation.
  const later = generations.slice(index + 1).filter(({ state }) => state !== 'clone');
  // Backups from a different history justify a removal only if they are definitely newer.
  const isReleased = own !== undefined && own.isReleased && own.isOrderKnown;
  const generationIds = new Set([own, ...(isReleased ? later : [])].map((each) => each?.id));
  const members = newestFirst(backups.filter((backup) => generationIds.has(backup.generationId)));
  // A future-dated backup does not count: the clock was wrong when it was taken, or is wrong now.
  const counted = members.filter(({ timeMs, doubt, undated }) => timeMs <= nowMs && doubt === undefined && undated !== true);
  return {
    isKnown: own !== undefined,
    isCurrent: later.length === 0,
    isReleased,
    laterAreAccepted: later.every(({ state }) => state !== 'unaccepted'),
    separation: own === undefined || isReleased ? undefined : describeSeparation(own, later.length > 0),
    counted,
    good: counted.filter(isGood),
    others: ({ id }) => members.filter((backup) => isGood(backup) && backup.id !== id),
  };
}

function describeSeparation({ state, isOrderKnown }: RetentionGeneration, hasLater: boolean): string | undefined {
  // A release has no effect while the order of the generations is unknown.
  const consequence = `so new backups never displace it (see ${isOrderKnown ? 'release' : 'delete'})`;
  if (state === 'imported') return `imported, ${consequence}`;
  // A clone may still take backups, which displace its older ones.
  const isPast = hasLater && state !== 'clone';
  return isPast ? `from an earlier generation, ${consequence}` : undefined;
}

function newestFirst(backups: readonly RetentionBackup[]): RetentionBackup[] {
  return [...backups].sort((a, b) => (isOlder(a, b) ? 1 : -1));
}

/** Compares times, and IDs within the same millisecond. Revisions are ignored, because they can decrease. */
function isOlder(a: Pick<RetentionBackup, 'timeMs' | 'id'>, b: Pick<RetentionBackup, 'timeMs' | 'id'>): boolean {
  return a.timeMs === b.timeMs ? a.id < b.id : a.timeMs < b.timeMs;
}

// Retention across the stores of a cluster: which backups a store should have, and which it gives up when it is short of space.

export function policyOn(policy: ClusterPolicy, store: string): RetentionPolicy {
  return policy.stores !== undefined && Object.hasOwn(policy.stores, store) ? policy.stores[store]! : policy;
}

/** Returns the rules of each store in words, or nothing if all stores follow the cluster. */
export function rulesByStore({ stores = {} }: ClusterPolicy): { readonly store: string; readonly rules: string }[] {
  return Object.entries(stores).map(([store, policy]) => ({ store, rules: describePolicy(policy) }));
}

/**
 * Returns the backups that a store would keep if it had all of them. A backup that the rules removed is never among
 * them, so nothing needs to record the removal. Guards that only postpone removals, such as an unaccepted generation or
 * a clock that was set back, do not apply: they would bring back everything.
 */
export function wantedBackups(input: Omit<RetentionInput, 'nowMs' | 'waits'>): ReadonlySet<string> {
  const verdicts = applyRetention({
    ...input,
    policy: { ...input.policy, maxRemovals: Infinity },
    nowMs: Infinity,
    generations: input.generations.map(asIfAccepted),
  });
  return new Set(verdicts.flatMap(({ id, action }) => (action === 'keep' ? id : [])));
}

function asIfAccepted(generation: RetentionGeneration): RetentionGeneration {
  return generation.state === 'unaccepted' ? { ...generation, state: 'active' } : generation;
}

/**
 * Returns what a store may remove when it is short of space, in order: the backups that no store needs, then those
 * that wait for another store. Each group starts with the oldest. The caller applies `maxRemovals`.
 */
export function expendableBackups(input: RetentionInput): RetentionVerdict[] {
  const verdicts = applyRetention({ ...input, policy: { ...input.policy, maxRemovals: Infinity } });
  const waiting = verdicts.filter(({ waitsFor }) => waitsFor !== undefined);
  return [...verdicts.filter(({ action }) => action === 'remove'), ...waiting];
}

/** An upper bound while backups continue. A rule counts only periods that have a backup. */
export function longestKeptMs(policy: RetentionPolicy, intervalMs = HOUR_MS): number {
  if (isEmptyPolicy(policy)) return Infinity;
  return maximum([policy.keepWithinMs, ...periodsOf(policy).map(([count, periodMs]) => count * Math.max(periodMs, intervalMs))]);
}

/** How far back the rules reach. The current period counts as the first. */
export function promisedAgeMs(policy: RetentionPolicy, intervalMs: number): number {
  return maximum([policy.keepWithinMs, ...periodsOf(policy).map(([count, periodMs]) => (count - 1) * Math.max(periodMs, intervalMs))]);
}

function periodsOf(policy: RetentionPolicy): readonly (readonly [count: number, periodMs: number])[] {
  return [
    [policy.keepLast, 0],
    [policy.keepHourly, HOUR_MS],
    [policy.keepDaily, DAY_MS],
    [policy.keepWeekly, 7 * DAY_MS],
    [policy.keepMonthly, 31 * DAY_MS],
    [policy.keepYearly, 366 * DAY_MS],
  ];
}
