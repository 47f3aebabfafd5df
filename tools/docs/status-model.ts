/** The fictional clusters in the picture of the status page. All figures follow from one list of backups, so they agree. */
import type { PageCluster, PageDay, PageModel, PageStore } from '../../src/http/page/model.ts';
import { formatDurationShort } from '../../src/util/units.ts';

const MINUTE = 60_000;
const HOUR = 60 * MINUTE;
const DAY = 24 * HOUR;
const MIB = 2 ** 20;
/** A Tuesday. Drills run on Sundays at 04:00. */
export const NOW = Date.parse('2026-05-19T14:32:08Z');
const TODAY = Math.floor(NOW / DAY) * DAY;
const LAST_SUNDAY = TODAY - 2 * DAY;
const LAST_SLOT = Math.floor(NOW / HOUR) * HOUR;
const MAX_AGE_MS = 2 * HOUR + 15 * MINUTE;

const series = (count: number, lastMs: number, stepMs: number): number[] =>
  Array.from({ length: count }, (_, index) => lastMs - index * stepMs);
/** The times of 24 hourly, 30 daily and 26 weekly backups, newest first. */
const KEPT = [
  ...new Set([...series(24, LAST_SLOT, HOUR), ...series(29, TODAY - HOUR, DAY), ...series(25, LAST_SUNDAY + 23 * HOUR, 7 * DAY)]),
].toSorted((a, b) => b - a);

/** @param missing the number of newest backups that the bucket lacks */
function clusterOf(name: string, dbSize: number, missing: number): PageCluster {
  const complete = KEPT.slice(missing);
  const store = (store: string, times: readonly number[]): PageStore => ({
    name: store,
    backups: times.length,
    bytes: (times.length * dbSize) / 5,
    newestMs: times[0],
    missing: KEPT.length - times.length,
    error: undefined,
  });
  const days = series(90, TODAY, DAY).map((startMs): PageDay => {
    const countOf = (times: readonly number[]): number => times.filter((time) => time >= startMs && time < startMs + DAY).length;
    const isSunday = (LAST_SUNDAY - startMs) % (7 * DAY) === 0;
    const backups = countOf(complete);
    return { startMs, backups, faulty: countOf(KEPT) - backups, proved: backups, drill: isSunday ? 'ok' : undefined };
  });
  const quotaBytes = 2048 * MIB;
  const age = formatDurationShort(NOW - complete[0]!);
  const tooOld = `the newest complete backup is ${age} old, the limit is ${formatDurationShort(MAX_AGE_MS)}`;
  const findings: PageCluster['findings'] = [
    { code: 'too-old', measured: `${tooOld} (newer ones are partial: s3-frankfurt lacks copies)` },
    {
      code: 'copies-missing',
      subject: 's3-frankfurt',
      measured: `store s3-frankfurt lacks ${missing} backups; its newest backup is ${age} old`,
    },
  ];
  return {
    name,
    configured: true,
    verdict: missing === 0 ? 'ok' : 'bad',
    protection: missing === 0 ? 'protected' : 'exposed',
    sinceMs: missing === 0 ? KEPT.at(-1) : complete[0]! + MAX_AGE_MS,
    findings: missing === 0 ? [] : findings,
    doctorRunMs: NOW - 2 * MINUTE,
    backups: {
      newestMs: complete[0],
      maxAgeMs: MAX_AGE_MS,
      oldestMs: KEPT.at(-1),
      provedMs: KEPT[0],
      drilledMs: LAST_SUNDAY + 4 * HOUR,
      nextMs: LAST_SLOT + HOUR,
      complete: complete.length,
      partial: missing,
      damaged: 0,
      days: days.toReversed(),
    },
    stores: [store('nas', KEPT), store('s3-frankfurt', complete)],
    etcd: {
      quorum: true,
      members: ['a', 'b', 'c'].map((letter, index) => ({
        name: `${name}-${letter}`,
        role: index === 1 ? 'leader' : 'follower',
        version: '3.6.16',
        dbSize: dbSize - index * 3 * MIB,
        dbSizeInUse: dbSize * 0.8,
        quotaBytes,
        error: undefined,
      })),
      quota: { usedBytes: dbSize, bytes: quotaBytes, reachedMs: undefined },
      leaderChanges: 0,
    },
    running: [],
    role: 'leader',
  };
}

export function pictureModel(): PageModel {
  const clusters = [clusterOf('payments', 640 * MIB, 5), clusterOf('prod', 410 * MIB, 0), clusterOf('staging', 170 * MIB, 0)];
  return { version: '', nowMs: NOW, findings: [], clusters };
}
