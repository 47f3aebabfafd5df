import { describe, expect, test } from 'vitest';
import { clusterConfig, fakeContext, settle, inventoryResult } from '../../../test/support/daemon-fakes.ts';
import { WardenError } from '../../errors.ts';
import type { BackupInventory } from '../../backup/inventory/inventory.ts';
import { VerificationSchedule } from './verification-schedule.ts';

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

function inventory(verification: Partial<BackupInventory['verification']> = {}): BackupInventory {
  return inventoryResult(SLOT, { verification: { due: DUE, sound: [], lastMs: undefined, failed: [], ...verification } });
}

function verification(of = config) {
  const { context, jobs, ...rest } = fakeContext(SLOT);
  let changes = 0;
  const it = new VerificationSchedule(of, context, () => (changes += 1));
  return { it, jobs, ...rest, changes: () => changes, asked: () => jobs.started.map(({ job }) => job.request) };
}

const verifyResult = (id: string, store: string, part: object = {}): object[] => [
  { id, store, level: 'proved', outcome: 'ok', bytes: 1, ...part },
];

describe('verification', () => {
  test('reads one copy at a time, and then takes an inventory of the stores', async () => {
    const { it, jobs, asked: requests, changes, metrics } = verification();
    expect(it.tick(SLOT, inventory())).toBe(SLOT + 24 * HOUR);
    await settle();
    expect(requests()).toEqual([{ cluster: 'prod', which: ['newest'], store: 'local', level: 'proved' }]);
    expect(changes()).toBe(0);
    jobs.started[0]!.resolve(verifyResult('newest', 'local'));
    await settle();
    expect(requests()[1]).toEqual({ cluster: 'prod', which: ['older'], store: 's3', level: 'proved' });
    jobs.started[1]!.resolve(verifyResult('older', 's3', { level: 'stored', reason: 'no identity' }));
    await settle();
    expect(changes()).toBe(1);
    const text = await metrics.text();
    expect(text).toContain('etcd_warden_verifications_total{cluster="prod",store="local",level="proved",outcome="ok"} 1');
    // The metric records the level that was reached, not the configured level.
    expect(text).toContain('etcd_warden_verifications_total{cluster="prod",store="s3",level="stored",outcome="ok"} 1');
    it.tick(SLOT + HOUR, inventory());
    await settle();
    expect(requests()).toHaveLength(2);
  });

  test.each<[string, Parameters<VerificationSchedule['tick']>]>([
    ['before the stores were listed', [SLOT, undefined]],
    ['when all copies have been verified since the slot', [SLOT + HOUR, inventory({ lastMs: SLOT + 1 })]],
    ['when there is nothing to read', [SLOT, inventory({ due: [] })]],
    ['while the clock is not set', [HOUR * 10, inventory()]],
  ])('does not start %s', async (_when, call) => {
    const { it, asked: requests } = verification();
    it.tick(...call);
    await settle();
    expect(requests()).toEqual([]);
  });

  test('does not start while another daemon is active', async () => {
    const { it, asked: requests, lead } = verification();
    lead({ role: 'standby', leader: 'x' });
    it.tick(SLOT, inventory());
    await settle();
    expect(requests()).toEqual([]);
  });

  test('does not start without a schedule', () => {
    const { it } = verification(clusterConfig());
    expect(it.tick(SLOT, inventory())).toBe(Infinity);
    it.configure(config);
    expect(it.tick(SLOT - HOUR, undefined)).toBe(SLOT);
  });

  test('catches up a missed slot once, and ignores verifications dated in the future', async () => {
    const { it, asked: requests } = verification();
    it.tick(SLOT + 10 * HOUR, inventory({ lastMs: SLOT - 20 * HOUR }));
    await settle();
    expect(requests()).toHaveLength(1);
    const other = verification();
    const ahead = inventory({ lastMs: SLOT + 2 * HOUR, due: [DUE[0]!] });
    other.it.tick(SLOT + HOUR, ahead);
    await settle();
    expect(other.asked()).toHaveLength(1);
    other.jobs.started[0]!.resolve(verifyResult('newest', 'local'));
    await settle();
    other.it.tick(SLOT + HOUR + 1, ahead);
    await settle();
    expect(other.asked()).toHaveLength(1);
  });

  test('reports a damaged copy, and continues after a failed job', async () => {
    const { it, jobs, lines, metrics, asked: requests } = verification();
    it.tick(SLOT, inventory());
    await settle();
    jobs.started[0]!.resolve(verifyResult('newest', 'local', { outcome: 'failed', code: 'bolt-damaged', reason: 'page 7' }));
    await settle();
    jobs.started[1]!.reject(new WardenError('job-crashed', 'gone'));
    await settle();
    expect(lines.filter(({ level }) => level === 'error')).toMatchObject([
      { fields: { id: 'newest', code: 'bolt-damaged', reason: 'page 7' } },
    ]);
    const text = await metrics.text();
    expect(text).toContain('{cluster="prod",store="local",level="proved",outcome="failed"} 1');
    expect(text).toContain('{cluster="prod",store="s3",level="proved",outcome="inconclusive"} 1');
    expect(requests()).toHaveLength(2);
  });

  test.each([
    [{ outcome: 'ok' }, 0],
    [{ outcome: 'failed', code: 'changes-damaged' }, 1],
    [{ outcome: 'inconclusive', code: 'not-signed' }, 1],
    [{ outcome: 'ok', code: 'key-missing' }, 1],
  ])('reads the change log after the backups, and exports %o as %i', async (result, failed) => {
    const { it, jobs, metrics } = verification({ ...config, changes: { ...config.changes, keepMs: HOUR } });
    it.tick(SLOT, inventory({ due: [DUE[0]!] }));
    await settle();
    jobs.started[0]!.resolve(verifyResult('newest', 'local'));
    await settle();
    expect(jobs.started[1]!.job).toMatchObject({ kind: 'verify-changes', request: { verified: [{ id: 'newest' }] } });
    jobs.started[1]!.resolve([{ store: 'local', bases: [], ...result }]);
    await settle();
    expect(await metrics.text()).toContain(`etcd_warden_changes_verify_failed{cluster="prod"} ${failed}`);
  });

  test('stops when the daemon stops', async () => {
    const { it, jobs, asked: requests, stop } = verification();
    it.tick(SLOT, inventory());
    await settle();
    stop();
    const closed = it.close();
    jobs.started[0]!.reject(new WardenError('interrupted', 'the daemon stops'));
    await closed;
    expect(requests()).toHaveLength(1);
  });
});
