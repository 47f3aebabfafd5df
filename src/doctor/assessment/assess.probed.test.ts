import { expect, test } from 'vitest';
import { maintenanceConfig } from '../../../test/support/daemon-fakes.ts';
import { clusterOf, MIB } from '../../../test/support/maintenance/planner.ts';
import type { MaintenanceReport } from '../../maintenance/status.ts';
import { quotaFacts } from '../quota/facts.ts';
import { assessCluster } from './assess.ts';

test('reports a member that is close to its quota, as doctor does', () => {
  const found = (dbSize: number): string[] => {
    const state = clusterOf(3, { each: () => ({ dbSize: dbSize * MIB, dbSizeInUse: dbSize * MIB }) });
    const report = { observation: { state }, plan: { refusals: [], complete: true }, samples: { sizes: [] } };
    const quota = quotaFacts(report as unknown as MaintenanceReport, maintenanceConfig(), { by: 'operator', forecast: undefined });
    return assessCluster({ quota }, state.nowMs).findings.map(({ code }) => code);
  };
  expect(found(2040)).toEqual(['quota-near']);
  expect(found(100)).toEqual([]);
});
