import { expect, test } from 'vitest';
import { clusterStatus } from '../../../test/support/daemon-fakes.ts';
import type { DoctorRun } from '../../doctor/types.ts';
import type { QuotaWarning } from '../../maintenance/planner/types.ts';
import { silentLogger } from '../../telemetry/logger.ts';
import { findingsOf } from '../status/findings.ts';
import type { ClusterContext } from './context.ts';
import { NoticeLog } from './cut-schedule.ts';

const FLOOD: QuotaWarning = { code: 'live-data-grows', measured: 'm1 is filling up', advice: 'stop the writer' };

function openLog(): { readonly log: NoticeLog; readonly advance: (ms: number) => void } {
  let nowMs = 0;
  const clock = { monotonicMs: () => nowMs } as ClusterContext['clock'];
  return { log: new NoticeLog({ clock, logger: silentLogger }), advance: (ms) => void (nowMs += ms) };
}

test('a quota warning outlasts a cut that does not repeat it, and ends with a full round', () => {
  const { log } = openLog();
  log.report({ quotaWarnings: [FLOOD] });
  log.report({ quotaWarnings: [] });
  expect(log.quotaWarnings).toEqual([FLOOD]);
  log.reportFullRound({ quotaWarnings: [] });
  expect(log.quotaWarnings).toEqual([]);
});

test('recent rounds overrule the last doctor run, which counts again when they stop', () => {
  const { log, advance } = openLog();
  const doctorRun = { checks: [{ findings: [{ code: 'history-cut', measured: 'it was cut' }] }] } as unknown as DoctorRun;
  const codes = (): string[] => {
    const maintenance = { ...clusterStatus(undefined).maintenance, quotaWarnings: log.quotaWarnings };
    return findingsOf(clusterStatus(undefined, { backupsOff: true, maintenance, doctorRun }), 0).map(({ code }) => code);
  };
  log.reportFullRound({ quotaWarnings: [FLOOD] });
  expect(codes()).toEqual(['live-data-grows']);
  advance(21 * 60_000);
  expect(codes()).toEqual(['history-cut']);
});
