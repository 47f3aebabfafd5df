/**
 * Finds the base backups that point-in-time recovery needs. Each point in the recovery window is rebuilt from an
 * earlier backup and the change log after that backup.
 */

export interface BaseBackup {
  readonly id: string;
  readonly revision: bigint;
  /** The first revision in the backup's own history. */
  readonly first: bigint;
  /** The backup is verified and not suspect. */
  readonly good: boolean;
  /** The time of the backup's data, in epoch ms. */
  readonly timeMs: number;
}

/** A contiguous range of recorded revisions, inclusive at both ends. */
export interface RevisionRange {
  readonly first: bigint;
  readonly last: bigint;
}

/**
 * If several backups qualify, the newest is chosen, because it needs the fewest changes. An unverified backup is chosen
 * only where no verified backup qualifies.
 * @param bases must belong to the same history as `ranges`
 * @param since the revision at the start of the recovery window; earlier points in time need no base
 * @param stepMs also keeps one backup per such interval, to serve as the base after the window has moved. By default,
 *   none is kept.
 */
export function neededBases(
  bases: readonly BaseBackup[],
  ranges: readonly RevisionRange[],
  since: bigint,
  stepMs = Infinity,
): ReadonlySet<string> {
  const needed = new Set<string>();
  const newestFirst = bases.toSorted((a, b) => (a.revision > b.revision ? -1 : a.revision < b.revision ? 1 : a.id > b.id ? -1 : 1));
  for (const range of ranges) {
    const inRange = newestFirst.filter(({ revision }) => revision >= range.first - 1n && revision <= range.last);
    for (let at = range.first > since ? range.first : since; at <= range.last;) {
      const base = inRange.find(({ revision, good }) => good && revision <= at);
      if (base !== undefined) {
        for (const { id } of stepsFrom(base, inRange, stepMs)) needed.add(id);
        break;
      }
      const other =
        newestFirst.find(({ first, revision, good }) => good && first <= at && at <= revision) ??
        inRange.find(({ revision }) => revision <= at) ??
        newestFirst.find(({ first, revision }) => first <= at && at <= revision);
      if (other !== undefined) needed.add(other.id);
      // This backup may no longer be needed from the next verified backup onward.
      const next = nextStart(newestFirst, inRange, at);
      if (next === undefined) break;
      at = next;
    }
  }
  return needed;
}

/**
 * Returns what a store with `held` must add from `others` to restore every recorded revision from `from` on that any of
 * them can restore. A backup that only shortens the replay is not added.
 */
export function basesToAdd<B extends BaseBackup>(
  held: readonly B[],
  others: readonly B[],
  ranges: readonly RevisionRange[],
  from: bigint,
): B[] {
  const added: B[] = [];
  for (const range of ranges) {
    const reach = ({ revision }: B): bigint => (revision >= range.first - 1n && revision <= range.last ? range.last : revision);
    const best = (bases: readonly B[], at: bigint): B | undefined => {
      const usable = bases.filter((base) => base.first <= at && at <= reach(base));
      // Like `neededBases`, prefer the newest backup before the revision, so that retention keeps what was added.
      return usable.findLast(({ revision }) => revision <= at) ?? usable.at(-1);
    };
    for (let at: bigint | undefined = range.first > from ? range.first : from; at !== undefined && at <= range.last;) {
      const own: B | undefined = best([...held, ...added], at);
      const base: B | undefined = own ?? best(others, at);
      if (base !== undefined && own === undefined) added.push(base);
      at = base === undefined ? nextStart([...held, ...others], [], at) : reach(base) + 1n;
    }
  }
  return added;
}

/**
 * Returns the base and later backups that are at most `stepMs` apart, where such backups exist. Otherwise the rules
 * could keep removing all backups between the base and the newest backups. The base, and with it the entire change log,
 * would then be kept forever.
 */
function stepsFrom(base: BaseBackup, newestFirst: readonly BaseBackup[], stepMs: number): BaseBackup[] {
  const steps = [base];
  for (let last = base; ;) {
    const { revision, timeMs } = last;
    const later = newestFirst.filter((each) => each.good && each.revision > revision);
    const next = later.find((each) => each.timeMs <= timeMs + stepMs) ?? later.at(-1);
    // The newest backup is kept anyway, until a later backup takes its place here.
    if (next === undefined || next === later[0]) return steps;
    steps.push((last = next));
  }
}

/** Returns the next revision at which a different backup can be chosen. */
function nextStart(all: readonly BaseBackup[], inRange: readonly BaseBackup[], at: bigint): bigint | undefined {
  let next: bigint | undefined;
  const starts = [...inRange.map(({ revision }) => revision), ...all.flatMap(({ first, revision }) => [first, revision + 1n])];
  for (const start of starts) if (start > at && (next === undefined || start < next)) next = start;
  return next;
}

/**
 * Returns the start of a period that ends now. A gap without backups or changes counts as at most half of the period.
 * Otherwise a clock that is weeks ahead would make everything expire at once.
 * @param times the times of backups and changes, in epoch ms
 */
export function periodStart(nowMs: number, periodMs: number, times: readonly number[]): number {
  let [atMs, ageMs] = [nowMs, 0];
  for (const timeMs of times.filter((time) => time <= nowMs).toSorted((a, b) => b - a)) {
    const countedMs = Math.min(atMs - timeMs, periodMs / 2);
    if (ageMs + countedMs >= periodMs) break;
    [atMs, ageMs] = [timeMs, ageMs + countedMs];
  }
  return atMs - (periodMs - ageMs);
}
