import { describe, expect, test } from 'vitest';
import { clusterConfig, fakeContext, settle, surveyResult } from '../../test/support/daemon-fakes.ts';
import { WardenError } from '../errors.ts';
import type { SurveyResult } from '../backup/survey.ts';
import { Verification } from './verification.ts';

const HOUR = 3_600_000;
/** Slots at 03:30. */
const config = clusterConfig({
  verify: { schedule: { cron: '30 3 * * *', timeZone: 'UTC', jitterMs: 0 }, level: 'proved', everyMs: HOUR },
});
const SLOT = Date.parse('2026-11-22T03:30:00.000Z');
const DUE = [
  { id: 'newest', store: 'local' },
  { id: 'older', store: 's3' },
];

function survey(verification: Partial<SurveyResult['verification']> = {}): SurveyResult {
  return surveyResult(SLOT, { verification: { due: DUE, sound: [], lastMs: undefined, failed: [], ...verification } });
}

function verification(of = config) {
  const { context, jobs, ...rest } = fakeContext(SLOT);
  let changes = 0;
  const it = new Verification(of, context, () => (changes += 1));
  return { it, jobs, ...rest, changes: () => changes, asked: () => jobs.started.map(({ job }) => job.request) };
}

const answer = (id: string, store: string, part: object = {}): object[] => [
  { id, store, level: 'proved', outcome: 'ok', bytes: 1, ...part },
];

describe('verification', () => {
  test('reads one copy at a time, and then takes an inventory of the stores', async () => {
    const { it, jobs, asked, changes, metrics } = verification();
    expect(it.tick(SLOT, survey())).toBe(SLOT + 24 * HOUR);
    await settle();
    expect(asked()).toEqual([{ cluster: 'prod', which: ['newest'], store: 'local', level: 'proved' }]);
    expect(changes()).toBe(0);
    jobs.started[0]!.resolve(answer('newest', 'local'));
    await settle();
    expect(asked()[1]).toEqual({ cluster: 'prod', which: ['older'], store: 's3', level: 'proved' });
    jobs.started[1]!.resolve(answer('older', 's3', { level: 'stored', reason: 'no identity' }));
    await settle();
    expect(changes()).toBe(1);
    const text = await metrics.text();
    expect(text).toContain('etcd_warden_verifications_total{cluster="prod",store="local",level="proved",outcome="ok"} 1');
    // The metric records the level that was reached, not the configured level.
    expect(text).toContain('etcd_warden_verifications_total{cluster="prod",store="s3",level="stored",outcome="ok"} 1');
    it.tick(SLOT + HOUR, survey());
    await settle();
    expect(asked()).toHaveLength(2);
  });

  test.each<[string, Parameters<Verification['tick']>]>([
    ['before the stores were listed', [SLOT, undefined]],
    ['when all copies have been verified since the slot', [SLOT + HOUR, survey({ lastMs: SLOT + 1 })]],
    ['when there is nothing to read', [SLOT, survey({ due: [] })]],
    ['while the clock is not set', [HOUR * 10, survey()]],
  ])('does not start %s', async (_when, call) => {
    const { it, asked } = verification();
    it.tick(...call);
    await settle();
    expect(asked()).toEqual([]);
  });

  test('does not start while another daemon is active', async () => {
    const { it, asked, lead } = verification();
    lead({ role: 'standby', leader: 'x' });
    it.tick(SLOT, survey());
    await settle();
    expect(asked()).toEqual([]);
  });

  test('does not start without a schedule', () => {
    const { it } = verification(clusterConfig());
    expect(it.tick(SLOT, survey())).toBe(Infinity);
    it.configure(config);
    expect(it.tick(SLOT - HOUR, undefined)).toBe(SLOT);
  });

  test('catches up a missed slot once, and ignores verifications dated in the future', async () => {
    const { it, asked } = verification();
    it.tick(SLOT + 10 * HOUR, survey({ lastMs: SLOT - 20 * HOUR }));
    await settle();
    expect(asked()).toHaveLength(1);
    const other = verification();
    const ahead = survey({ lastMs: SLOT + 2 * HOUR, due: [DUE[0]!] });
    other.it.tick(SLOT + HOUR, ahead);
    await settle();
    expect(other.asked()).toHaveLength(1);
    other.jobs.started[0]!.resolve(answer('newest', 'local'));
    await settle();
    other.it.tick(SLOT + HOUR + 1, ahead);
    await settle();
    expect(other.asked()).toHaveLength(1);
  });

  test('reports a damaged copy, and continues after a failed job', async () => {
    const { it, jobs, lines, metrics, asked } = verification();
    it.tick(SLOT, survey());
    await settle();
    jobs.started[0]!.resolve(answer('newest', 'local', { outcome: 'failed', code: 'bolt-damaged', reason: 'page 7' }));
    await settle();
    jobs.started[1]!.reject(new WardenError('job-crashed', 'gone'));
    await settle();
    expect(lines.filter(({ level }) => level === 'error')).toMatchObject([
      { fields: { id: 'newest', code: 'bolt-damaged', reason: 'page 7' } },
    ]);
    const text = await metrics.text();
    expect(text).toContain('{cluster="prod",store="local",level="proved",outcome="failed"} 1');
    expect(text).toContain('{cluster="prod",store="s3",level="proved",outcome="inconclusive"} 1');
    expect(asked()).toHaveLength(2);
  });

  test('stops when the daemon stops', async () => {
    const { it, jobs, asked, stop } = verification();
    it.tick(SLOT, survey());
    await settle();
    stop();
    const closed = it.close();
    jobs.started[0]!.reject(new WardenError('interrupted', 'the daemon stops'));
    await closed;
    expect(asked()).toHaveLength(1);
  });
});
