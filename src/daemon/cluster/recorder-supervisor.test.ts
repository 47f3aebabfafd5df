import { describe, expect, test, vi } from 'vitest';
import { clusterConfig, fakeContext, NEVER, settle } from '../../../test/support/daemon-fakes.ts';
import type { RecordingReport } from '../../changes/recorder/recording-report.ts';
import { WardenError } from '../../errors.ts';
import { evaluateGaps, evaluateLag } from '../../doctor/assessment/backups.ts';
import { RecorderSupervisor } from './recorder-supervisor.ts';

const START_MS = Date.UTC(2026, 10, 22);
const MINUTE_MS = 60_000;
const { changes } = clusterConfig();
const config = clusterConfig({ changes: { ...changes, keepMs: 7 * 86_400_000 } });
const report: RecordingReport = {
  revision: '42',
  recordedMs: START_MS,
  storedMs: START_MS,
  waitingBytes: 0,
  need: undefined,
  broken: undefined,
  problem: undefined,
};
const need = { reason: 'compacted', sinceMs: START_MS } as const;

function open(cluster = config) {
  const fakes = fakeContext(START_MS, ({ kind }) => (kind === 'backup' ? {} : NEVER));
  const { queue, clock, jobs } = fakes;
  const changed = vi.fn<() => void>();
  const recording = new RecorderSupervisor(cluster, fakes.context, {
    backupNow: () => ({
      joined: false,
      job: queue.submit({ kind: 'backup', request: { cluster: 'prod', acceptCluster: false, onNewGeneration: 'open' } }),
    }),
    changed,
  });
  const tick = (): number => recording.tick(clock.now());
  const sendReport = (part: Partial<RecordingReport>): void =>
    jobs.started.findLast(({ job }) => job.kind === 'record')!.progress({ step: 'record', changes: { ...report, ...part } });
  return { ...fakes, recording, tick, tell: sendReport, changed };
}

describe('change log recording', () => {
  test('runs only with changes.keep, and only while this daemon is active for the cluster', async () => {
    const off = open(clusterConfig());
    expect([off.tick(), off.jobs.kinds()]).toEqual([Infinity, []]);
    const { tick, jobs, lead } = open();
    tick();
    expect(jobs.kinds()).toEqual(['record']);
    lead({ role: 'standby', leader: 'other' });
    tick();
    expect(jobs.started[0]!.signal.aborted).toBe(true);
    await settle();
    tick();
    expect(jobs.kinds()).toEqual(['record']);
    lead({ role: 'leader' });
    tick();
    expect(jobs.kinds()).toEqual(['record', 'record']);
  });

  test.each<[string, Partial<RecordingReport>]>([
    ['a store has the changes', { storedMs: START_MS + MINUTE_MS }],
    ['the change log needs a backup', { need }],
  ])('goes on after the daemon has yielded, until %s', async (_, end) => {
    const { tick, tell: sendReport, jobs, lead, recording, clock } = open();
    tick();
    sendReport({ problem: 'the bucket is full' });
    await clock.advance(MINUTE_MS);
    recording.onYield();
    lead({ role: 'standby', leader: 'other' });
    tick();
    expect(jobs.started[0]!.signal.aborted).toBe(false);
    expect(recording.status()).toBeUndefined();
    sendReport(end);
    tick();
    expect(jobs.started[0]!.signal.aborted).toBe(true);
    expect(jobs.kinds()).toEqual(['record']);
  });

  test('restarts after a reload that changes its settings, and with a delay after a crash', async () => {
    const { tick, jobs, recording, clock } = open();
    tick();
    recording.configure(config, false);
    await settle();
    tick();
    expect(jobs.kinds()).toHaveLength(1);
    recording.configure(config, true);
    await settle();
    tick();
    expect(jobs.kinds()).toHaveLength(2);
    jobs.started[1]!.reject(new WardenError('job-crashed', 'gone'));
    await settle();
    tick();
    expect(jobs.kinds()).toHaveLength(2);
    await clock.advance(5000);
    tick();
    expect(jobs.kinds()).toHaveLength(3);
  });

  test('restarts when the first backup in an emptied store has started a new history', () => {
    const { tick, jobs, recording } = open();
    tick();
    for (const id of ['first', undefined, 'first']) recording.followGeneration(id);
    expect(jobs.started[0]!.signal.aborted).toBe(false);
    recording.followGeneration('second');
    expect(jobs.started[0]!.signal.aborted).toBe(true);
  });

  test('has the stores listed after the first upload of each history, which opens a recovery window', () => {
    const { tick, tell: sendReport, changed } = open();
    tick();
    sendReport({});
    expect(changed).toHaveBeenCalledTimes(0);
    for (const revision of ['42', '42', '43']) sendReport({ uploaded: { generationId: 'first', revision } });
    expect(changed).toHaveBeenCalledTimes(1);
    sendReport({ uploaded: { generationId: 'second', revision: '43' } });
    expect(changed).toHaveBeenCalledTimes(2);
  });

  test('takes a backup immediately when the change log needs one, and another ten minutes later if that did not help', async () => {
    const { tick, tell: sendReport, jobs, clock, metrics } = open();
    tick();
    sendReport({ need, broken: { reason: 'compacted', count: 1 } });
    tick();
    expect(jobs.backups()).toHaveLength(1);
    await clock.advance(9 * MINUTE_MS);
    tick();
    expect(jobs.backups()).toHaveLength(1);
    await clock.advance(MINUTE_MS);
    tick();
    expect(jobs.backups()).toHaveLength(2);
    sendReport({});
    await clock.advance(20 * MINUTE_MS);
    tick();
    expect(jobs.backups()).toHaveLength(2);
    expect(await metrics.text()).toContain('etcd_warden_changes_breaks_total{cluster="prod",reason="compacted"} 1');
  });

  test('reports changes that do not reach a store, and gaps that are within the retention period', () => {
    const status = { everyMs: 20_000, keepMs: 86_400_000, sinceMs: START_MS - 86_400_000, report };
    expect(evaluateLag(status, START_MS + MINUTE_MS)).toEqual([]);
    expect(evaluateLag({ ...status, report: { ...report, problem: 'no route' } }, START_MS + 10 * MINUTE_MS)).toEqual([
      { code: 'changes-behind', measured: 'changes of the last 10m have not reached any store: no route' },
    ]);
    expect(evaluateLag({ ...status, report: { ...report, refusal: 'a refused link' } }, START_MS)).toEqual([
      { code: 'changes-behind', measured: 'recording has failed: a refused link' },
    ]);
    const at = (timeMs: number) => ({ time: new Date(timeMs).toISOString(), revision: '1', lineage: 'L' });
    const gap = { after: at(START_MS - MINUTE_MS), before: at(START_MS), reason: 'compacted' } as const;
    const window = { first: at(0), last: at(START_MS), gaps: [gap] };
    expect(evaluateGaps(window, status.keepMs, START_MS)).toMatchObject([{ code: 'changes-gap' }]);
    const restored = { ...window, gaps: [{ ...gap, reason: 'other-history' as const }] };
    expect(evaluateGaps(restored, status.keepMs, START_MS)).toEqual([]);
    const later = START_MS + 2 * 86_400_000;
    expect(evaluateGaps(window, status.keepMs, later)).toEqual([]);
  });
});
