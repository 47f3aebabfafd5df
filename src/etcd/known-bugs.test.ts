import { describe, expect, test } from 'vitest';
import { bugAffecting, bugsOf, bugText, ETCD_BUGS, type Affected } from './known-bugs.ts';

/** Returns the previous release, such as `3.5.22` for `3.5.23`. For a `.0` it is the last release of the previous minor version. */
function previousRelease(version: string): string {
  const [major, minor, patch] = version.split('.').map(Number) as [number, number, number];
  return patch > 0 ? `${major}.${minor}.${patch - 1}` : `${major}.${minor - 1}.99`;
}

function issuesOf(version: string, affected: keyof Affected, verdict?: string): string[] {
  return bugsOf(version).flatMap(({ affects, issue }) =>
    affects[affected] !== undefined && (verdict === undefined || affects[affected] === verdict) ? [issue] : [],
  );
}

describe('etcd bugs', () => {
  const rows = ETCD_BUGS.flatMap((bug) => bug.ranges.map(([from, fixed]) => ({ bug, from, fixed, issue: bug.issue })));

  test.each(rows)('etcd $issue is in all releases from $from, and not in $fixed', ({ bug, from, fixed, issue }) => {
    expect(bugsOf(from)).toContain(bug);
    expect(bugsOf(previousRelease(fixed))).toContain(bug);
    expect(bugsOf(fixed)).not.toContain(bug);
    expect(bugText(bug, previousRelease(fixed))).toContain(`(etcd ${issue}, fixed in ${fixed})`);
    if (from !== '0.0.0') expect(bugsOf(previousRelease(from))).not.toContain(bug);
  });

  test('no issue has two rows', () => {
    expect(new Set(ETCD_BUGS.map(({ issue }) => issue)).size).toBe(ETCD_BUGS.length);
  });

  test('defragmentation is forbidden below 3.4.4 and from 3.5.0 to 3.5.5, and nowhere else', () => {
    expect(issuesOf('3.4.3', 'defragmentation', 'forbid')).toEqual(['#11613']);
    expect(issuesOf('3.5.0', 'defragmentation', 'forbid')).toEqual(['#13766', '#14685']);
    expect(issuesOf('3.5.5', 'defragmentation', 'forbid')).toEqual(['#14685']);
    for (const version of ['3.4.4', '3.4.45', '3.5.6', '3.5.35', '3.6.0', '3.6.16', '3.7.0', '3.8.1'])
      expect(issuesOf(version, 'defragmentation', 'forbid')).toEqual([]);
  });

  test('a member must not receive a snapshot during a defragmentation up to 3.4.37, 3.5.22 and 3.6.4', () => {
    for (const version of ['3.4.37', '3.5.22', '3.6.4', '3.6.0-rc.1'])
      expect(issuesOf(version, 'defragmentation', 'quiet')).toEqual(['#20271']);
    for (const version of ['3.4.38', '3.5.23', '3.6.5', '3.7.0']) expect(issuesOf(version, 'defragmentation', 'quiet')).toEqual([]);
  });

  test('fully patched releases still have one bug that only 3.7 fixes, and 3.4 has another', () => {
    const issuesIn = (version: string): string[] => bugsOf(version).map(({ issue }) => issue);
    for (const version of ['3.5.35', '3.6.16']) expect(issuesIn(version)).toEqual(['#18667']);
    expect(issuesIn('3.4.45')).toEqual(['#18667', '#21694']);
    expect(bugsOf('3.7.3')).toEqual([]);
  });

  test('the data of 3.5.0 to 3.5.5 may be inconsistent', () => {
    const versions = ['3.4.30', '3.5.0', '3.5.2', '3.5.3', '3.5.5', '3.5.6', '3.6.0'];
    expect(versions.filter((version) => bugAffecting('data', version) !== undefined)).toEqual(['3.5.0', '3.5.2', '3.5.3', '3.5.5']);
  });

  test('a hash mismatch proves nothing in releases with a hashing bug', () => {
    const versions = ['3.4.23', '3.4.33', '3.4.34', '3.5.4', '3.5.9', '3.5.15', '3.5.16', '3.6.0', '3.7.1'];
    expect(versions.filter((version) => bugAffecting('hash', version) !== undefined)).toEqual([
      '3.4.23',
      '3.4.33',
      '3.5.4',
      '3.5.9',
      '3.5.15',
    ]);
  });

  test('an unparsable version counts as the oldest', () => {
    expect(issuesOf('', 'defragmentation', 'forbid')).toEqual(['#11613']);
    expect(bugText(bugsOf('')[0]!, '')).toContain('of unknown version');
  });

  test('the text names the release, the issue and the fix', () => {
    expect(bugAffecting('data', '3.5.4')).toMatch(/^etcd 3\.5\.4 .*#14685, fixed in 3\.5\.6/);
    expect(bugText(ETCD_BUGS[0]!, '3.8.0')).toMatch(/\(etcd #11613\)$/);
  });
});
