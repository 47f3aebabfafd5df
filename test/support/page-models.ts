/** Status page models of fictional clusters in typical states. */
import type { PageCluster, PageDay, PageModel } from '../../src/http/page/model.ts';

const MINUTE = 60_000;
const HOUR = 60 * MINUTE;
export const DAY = 24 * HOUR;
export const NOW = Date.parse('2026-05-19T14:32:08Z');
const GIB = 2 ** 30;

/** The days that retention keeps: every day of the last month, then one per week. */
export function daysOf(part: (age: number) => Partial<PageDay> = () => ({})): PageDay[] {
  const today = Math.floor(NOW / DAY) * DAY;
  return Array.from({ length: 90 }, (_, index) => {
    const age = 89 - index;
    const kept = age < 35 || age % 7 === 1;
    return {
      startMs: today - age * DAY,
      backups: kept ? (age < 3 ? 4 : 1) : 0,
      faulty: 0,
      proved: kept && age % 9 !== 4 ? 1 : 0,
      drill: age % 7 === 1 && age < 60 ? 'ok' : undefined,
      ...part(age),
    };
  });
}

export function clusterOf(name: string, part: Partial<PageCluster> = {}, ageMs = 2 * HOUR + 12 * MINUTE): PageCluster {
  return {
    name,
    configured: true,
    verdict: 'ok',
    protection: 'protected',
    sinceMs: NOW - 63 * DAY,
    findings: [],
    doctorRunMs: NOW - 4 * MINUTE,
    backups: {
      newestMs: NOW - ageMs,
      maxAgeMs: 8 * HOUR,
      oldestMs: NOW - 183 * DAY,
      provedMs: NOW - ageMs,
      drilledMs: NOW - DAY - 9 * HOUR,
      nextMs: NOW + 3 * HOUR + 28 * MINUTE,
      complete: 61,
      partial: 0,
      damaged: 0,
      days: daysOf(),
    },
    stores: [
      { name: 'nas', backups: 61, bytes: 21.4 * GIB, newestMs: NOW - ageMs, missing: 0, error: undefined },
      { name: 's3-frankfurt', backups: 61, bytes: 21.4 * GIB, newestMs: NOW - ageMs, missing: 0, error: undefined },
    ],
    etcd: {
      quorum: true,
      members: ['a', 'b', 'c'].map((letter, index) => ({
        name: `${name}-${letter}`,
        role: index === 1 ? 'leader' : 'follower',
        version: '3.6.4',
        dbSize: (1.31 + index / 50) * GIB,
        dbSizeInUse: 0.94 * GIB,
        quotaBytes: 4 * GIB,
        error: undefined,
      })),
      quota: { usedBytes: 1.35 * GIB, bytes: 4 * GIB, reachedMs: NOW + 212 * DAY },
      leaderChanges: 0,
    },
    running: [],
    role: 'leader',
    ...part,
  };
}

export function modelOf(clusters: readonly PageCluster[], part: Partial<PageModel> = {}): PageModel {
  return { version: '0.1.0', nowMs: NOW, findings: [], clusters, ...part };
}

/** One cluster is at risk, one has a warning, and one is known only from the stores. */
export function troubled(): PageModel {
  const prod = clusterOf('prod', {
    running: [{ title: 'backup', sinceMs: NOW - 41_000, message: 'reading the snapshot of prod-a', progress: 0.62 }],
  });
  const payments = clusterOf('payments', {}, 19 * HOUR);
  const staging = clusterOf('staging', {}, 40 * MINUTE);
  const legacy = clusterOf('legacy-2024', {}, 210 * DAY);
  return modelOf([
    prod,
    staging,
    {
      ...payments,
      verdict: 'bad',
      protection: 'exposed',
      sinceMs: NOW - 11 * HOUR,
      findings: [
        {
          code: 'too-old',
          measured: 'the newest complete backup is 19h old, but at most 8h is allowed',
          evidence: ['the last 3 attempts failed: no member sent a snapshot within 10m'],
          steps: [{ title: 'take a backup', commands: ['etcd-warden backup --cluster payments'] }],
        },
      ],
      backups: {
        ...payments.backups,
        partial: 1,
        days: daysOf((age) => (age === 0 ? { backups: 0, proved: 0 } : age === 12 ? { faulty: 1 } : age === 22 ? { drill: 'failed' } : {})),
      },
      stores: payments.stores.map((store, index) => (index === 0 ? { ...store, missing: 2 } : store)),
      etcd: {
        ...payments.etcd!,
        leaderChanges: 7,
        members: payments.etcd!.members.map((member, index) =>
          index === 2
            ? { ...member, role: 'unreachable', version: undefined, dbSize: undefined, dbSizeInUse: undefined, error: 'connection refused' }
            : { ...member, dbSize: (3.38 + index / 50) * GIB, dbSizeInUse: 3.2 * GIB },
        ),
        quota: { usedBytes: 3.4 * GIB, bytes: 4 * GIB, reachedMs: NOW + 9 * DAY },
      },
    },
    {
      ...legacy,
      backups: {
        ...legacy.backups,
        maxAgeMs: undefined,
        nextMs: undefined,
        oldestMs: NOW - 410 * DAY,
        days: daysOf(() => ({ backups: 0, proved: 0, drill: undefined })),
      },
      configured: false,
      etcd: undefined,
      doctorRunMs: undefined,
      role: undefined,
      sinceMs: undefined,
    },
  ]);
}

export function calm(): PageModel {
  return modelOf([
    clusterOf('prod', {
      running: [{ title: 'backup', sinceMs: NOW - 41_000, message: 'reading the snapshot of prod-a', progress: 0.62 }],
    }),
    clusterOf('staging', {}, 40 * MINUTE),
  ]);
}

/** As many clusters as one daemon should serve. */
export function large(): PageModel {
  return modelOf(
    Array.from({ length: 20 }, (_, index) => {
      const name = `region-${index}-${['prod', 'staging', 'edge'][index % 3]}`;
      return clusterOf(
        name,
        index === 7 ? { verdict: 'bad', findings: [{ code: 'no-quorum', measured: 'only 1 of 3 members responds' }] } : {},
        (index + 1) * 13 * MINUTE,
      );
    }),
  );
}
