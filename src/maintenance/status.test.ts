import { describe, expect, test } from 'vitest';
import { sampleManifest } from '../../test/support/backups/manifests.ts';
import { NOW_MS, planOf, observationOf } from '../../test/support/maintenance/plans.ts';
import type { Backup } from '../catalog/types.ts';
import type { Samples } from './types.ts';
import { quotaForecastOf, type MaintenanceReport } from './status.ts';

const HOUR = 3_600_000;
const DAY = 24 * HOUR;
const MIB = 1024 * 1024;
const quota = { bytes: 2048 * MIB, source: 'status' as const };

function report(samples: Partial<Samples> = {}): MaintenanceReport {
  return {
    observation: observationOf(['m1', 'm2', 'm3']),
    plan: planOf([]),
    enabled: true,
    samples: { clusterId: 'abcd', marks: [], sizes: [], ...samples },
  };
}

/** Builds ten hours of samples in which the member grows by `perHour` every hour. */
function growing(member: string, from: number, perHour: number): Samples['sizes'] {
  return Array.from({ length: 11 }, (_, index) => ({
    timeMs: NOW_MS - (10 - index) * HOUR,
    member,
    dbSize: from + index * perHour,
    dbSizeInUse: from / 2,
    quota,
  }));
}

function backups(clusterId: string): readonly Backup[] {
  return Array.from({ length: 10 }, (_, day) => {
    const manifest = sampleManifest({ clusterId });
    return {
      timeMs: NOW_MS - (10 - day) * DAY,
      manifest: { ...manifest, plain: { ...manifest.plain, bytes: (100 + day) * MIB } },
    } as Backup;
  });
}

describe('the time at which the quota is reached', () => {
  test('is predicted from the samples, for the member that reaches it first', () => {
    const sizes = [...growing('1a', 100 * MIB, MIB), ...growing('m2', 100 * MIB, 2 * MIB), ...growing('3a', 100 * MIB, 0)];
    expect(quotaForecastOf(report({ sizes }), { backups: backups('abcd') }, NOW_MS)).toEqual({
      member: 'm2',
      bytesPerDay: 48 * MIB,
      reachedMs: NOW_MS + ((2048 - 120) / 2) * HOUR,
      from: 'samples',
    });
  });

  test('is predicted from the backups if the samples belong to a different cluster', () => {
    const forecast = quotaForecastOf(
      report({ clusterId: 'ef', sizes: growing('1a', 100 * MIB, MIB) }),
      { backups: backups('abcd') },
      NOW_MS,
    );
    expect(forecast).toMatchObject({ bytesPerDay: MIB, from: 'backups' });
  });

  test('is unknown without samples and backups of this cluster', () => {
    expect(quotaForecastOf(report(), { backups: backups('ef') }, NOW_MS)).toBeUndefined();
    expect(quotaForecastOf(report(), undefined, NOW_MS)).toBeUndefined();
  });
});
