/** The etcd releases that an upgrade goes through. All of them have major version 3, so a minor version is a plain number here. */
import { usageError } from '../../errors.ts';
import { statusesOf } from '../../etcd/cluster/cluster-view.ts';
import { ETCD_BUGS } from '../../etcd/known-bugs.ts';
import type { ClusterView } from '../../etcd/types.ts';
import { maximum } from '../../util/values.ts';

export interface Target {
  readonly minor: number;
  /** Undefined means any patch release. */
  readonly patch: number | undefined;
}

/** The newest minor version whose flags etcd-warden knows. */
const NEWEST_MINOR = 8;
const OLDEST_TARGET = 4;

/**
 * The oldest patch release that may be upgraded to the next minor version. 3.5.26 is the first that repairs the stored
 * member list (etcd #20995), and etcd's upgrade guide for 3.7 requires 3.6.11.
 */
const MIN_PATCH_FOR_UPGRADE: Readonly<Record<number, number>> = { 5: 26, 6: 11 };
/**
 * These releases sync the directory after a defragmentation. They include two earlier fixes: since 3.5.32,
 * `etcdutl check v2store` finds all v2 data, and since 3.7.4, etcd skips the v2 entries of 3.5 in its WAL.
 */
const MIN_RECOMMENDED_PATCH: Readonly<Record<number, number>> = { 5: 37, 6: 18, 7: 5 };

/**
 * Accepts `3.6`, `v3.6`, `3.6.x`, `3.6.4` and `3.8.0-rc.1`.
 * @throws WardenError `usage`
 */
export function parseTarget(text: string): Target {
  const [, major, minor, patch] = /^v?(\d{1,3})\.(\d{1,3})(?:\.(\d{1,3}|x)(?:-(?:alpha|beta|rc)\.\d{1,3})?)?$/.exec(text.trim()) ?? [];
  const known = `3.${OLDEST_TARGET} to 3.${NEWEST_MINOR}`;
  if (major === undefined || minor === undefined)
    throw usageError(`--upgrade needs an etcd release such as 3.6, not ${JSON.stringify(text)}`, `the supported releases are ${known}`);
  if (major !== '3' || Number(minor) > NEWEST_MINOR || Number(minor) < OLDEST_TARGET)
    throw usageError(
      `--upgrade ${major}.${minor}: upgrades to this release are not supported`,
      `the supported releases are ${known}; a newer etcd-warden may support more`,
    );
  return { minor: Number(minor), patch: patch === undefined || patch === 'x' ? undefined : Number(patch) };
}

/**
 * @param versions the versions of the members that respond
 * @throws WardenError `usage` for a downgrade
 */
export function requireUpgrade(target: Target, versions: readonly string[]): void {
  const { minor, patch = Infinity } = target;
  const newer = versions.find((version) => {
    const release = releaseOf(version);
    return release !== undefined && (release.minor > minor || (release.minor === minor && release.patch > patch));
  });
  if (newer === undefined) return;
  const wanted = `3.${minor}${target.patch === undefined ? '' : `.${target.patch}`}`;
  throw usageError(
    `--upgrade ${wanted}: a member already runs etcd ${newer}, so this would be a downgrade`,
    'for a downgrade, follow the etcd guide: https://etcd.io/docs/latest/downgrades/',
  );
}

/** Parses the minor and patch numbers of a member's version. Returns undefined if the version is invalid. */
export function releaseOf(version: string): { readonly minor: number; readonly patch: number } | undefined {
  const [, minor, patch] = /^v?3\.(\d+)\.(\d+)/.exec(version) ?? [];
  return minor === undefined ? undefined : { minor: Number(minor), patch: Number(patch) };
}

/** Whether a member on this release needs a patch update before the next minor version. */
export function mustUpdateFirst(version: string): boolean {
  const release = releaseOf(version);
  return release !== undefined && release.patch < (MIN_PATCH_FOR_UPGRADE[release.minor] ?? 0);
}

/** etcd 3.5 logs each start as a v2 entry, which later releases replay until the next raft snapshot. */
export function panicsOnOldWal({ minor, patch }: Target): boolean {
  return minor === 7 && patch !== undefined && patch < 4;
}

/** Returns the first patch release of a minor version that has no known bugs and can be upgraded further. */
export function recommendedRelease(minor: number): string {
  const fixes = ETCD_BUGS.flatMap(({ ranges }) => ranges.map(([, fixed]) => releaseOf(fixed)));
  const patches = fixes.flatMap((fixed) => (fixed?.minor === minor ? [fixed.patch] : []));
  return `3.${minor}.${maximum([0, MIN_PATCH_FOR_UPGRADE[minor] ?? 0, MIN_RECOMMENDED_PATCH[minor] ?? 0, ...patches])}`;
}

const FIRST_MINOR_WITH_DOWNGRADE_STATUS = 6;

export function reportsDowngrade(version: string): boolean {
  return (releaseOf(version)?.minor ?? 0) >= FIRST_MINOR_WITH_DOWNGRADE_STATUS;
}

/** Returns the minor version that `etcdctl downgrade enable` has set, until the downgrade is finished or canceled. */
export function downgradeMinorOf(view: ClusterView): number | undefined {
  // A member that lags may have missed the start or the end of the downgrade.
  const [latest] = statusesOf(view)
    .filter(({ version }) => reportsDowngrade(version))
    .toSorted((a, b) => Number(b.raftAppliedIndex - a.raftAppliedIndex));
  return releaseOf(latest?.downgradeTarget ?? '')?.minor;
}

/** Returns a clause to append to the versions of the members. It is empty without a downgrade. */
export function downgradeSuffix(view: ClusterView): string {
  const minor = downgradeMinorOf(view);
  return minor === undefined ? '' : `; a downgrade to etcd 3.${minor} is in progress`;
}
