import { describe, expect, test } from 'vitest';
import { clusterConfig, fakeContext, settle, inventoryResult } from '../../../test/support/daemon-fakes.ts';
import { clusterViewOf, memberView } from '../../../test/support/etcd/membership.ts';
import { uncheckedCodesOf } from '../../doctor/assessment/unchecked.ts';
import { WardenError } from '../../errors.ts';
import type { StoredBackups } from './post-backup/stored-backups.ts';
import { DoctorSchedule } from './doctor-schedule.ts';

const MINUTE = 60_000;
const START = Date.parse('2026-11-22T12:07:00.000Z');
const EVERY_QUARTER = { schedule: { cron: '*/15 * * * *', timeZone: 'UTC', jitterMs: 0 } };
const OFF = { schedule: { cron: undefined, timeZone: 'UTC', jitterMs: 0 } };
const EXPIRY = Date.parse('2026-12-01T00:00:00Z');

const listed = { inventory: inventoryResult(START), newest: inventoryResult(START).newest } as StoredBackups;
const unlisted = { inventory: undefined, newest: undefined } as StoredBackups;

function doctorResult(...codes: string[]): object {
  const findings = codes.map((code) => ({ code, subject: 'm1', measured: 'it expired' }));
  const check = { check: 'certificates', verdict: 'bad', measured: 'read 3', findings, gaps: [], expiries: { server: EXPIRY } };
  return { cluster: 'prod', atMs: START, checks: [check], memory: { learned: {}, figures: { a: { atMs: 1 } } } };
}

function doctorSchedule(doctor = EVERY_QUARTER) {
  const { context, jobs, ...rest } = fakeContext(START);
  return { it: new DoctorSchedule(clusterConfig({ doctor }), context), jobs, ...rest };
}

describe('scheduled doctor runs', () => {
  test('start once the stores are listed, and follow the schedule', async () => {
    const { it, jobs } = doctorSchedule();
    expect(it.tick(START, unlisted)).toBe(START + 8 * MINUTE);
    expect(jobs.started).toHaveLength(0);
    it.tick(START, listed);
    await settle();
    expect(jobs.started[0]!.job).toEqual({ kind: 'doctor', request: { cluster: 'prod', newestBackup: 'x', memory: undefined } });
    jobs.started[0]!.resolve(doctorResult());
    await settle();
    it.tick(START + 7 * MINUTE, listed);
    expect(jobs.started).toHaveLength(1);
    it.tick(START + 8 * MINUTE, listed);
    expect(jobs.started[1]!.job.request).toMatchObject({ memory: { figures: { a: { atMs: 1 } } } });
  });

  test('start once the cluster has been accepted', async () => {
    const { it, jobs } = doctorSchedule();
    it.tick(START, { ...listed, unaccepted: { lineage: 'l2', clusterId: 'b2' } });
    await settle();
    jobs.started[0]!.resolve(doctorResult('writes-left-behind'));
    await settle();
    it.tick(START + 1000, listed);
    await settle();
    expect(jobs.started).toHaveLength(2);
  });

  test('start soon after an alarm is raised, because they determine how to clear it', async () => {
    const { it, jobs } = doctorSchedule();
    it.tick(START, listed);
    await settle();
    jobs.started[0]!.resolve(doctorResult());
    await settle();
    it.onSignals({ noSpace: true, corrupt: false, noQuorum: false });
    it.tick(START + 1000, listed);
    await settle();
    jobs.started[1]!.resolve(doctorResult());
    await settle();
    it.onSignals({ noSpace: true, corrupt: false, noQuorum: false });
    it.tick(START + 2000, listed);
    expect(jobs.started).toHaveLength(2);
  });

  test('start when quorum is lost, and repeat every minute while this host has a cause', async () => {
    const { it, jobs } = doctorSchedule();
    it.tick(START, listed);
    await settle();
    jobs.started[0]!.resolve(doctorResult());
    await settle();
    it.onSignals({ noSpace: false, corrupt: false, noQuorum: true });
    it.tick(START + 1000, listed);
    await settle();
    const findings = [{ code: 'recovery-unfinished', measured: 'it was interrupted', role: 'cause' }];
    jobs.started[1]!.resolve({ ...doctorResult(), checks: [{ check: 'host', verdict: 'bad', measured: '', findings, gaps: [] }] });
    await settle();
    expect(it.tick(START + 2000, listed)).toBe(START + 1000 + MINUTE);
    it.tick(START + 1000 + MINUTE, listed);
    expect(jobs.started).toHaveLength(3);
  });

  test.each([
    ['are repeated once etcd has returned', 1, 2],
    ['are repeated only a few times if they keep missing a cluster that responds', Infinity, 4],
    ['are not repeated if they had a result', 0, 1],
  ])('%s', async (_, runsWithoutEtcd, expectedRuns) => {
    const { it, jobs } = doctorSchedule();
    for (let probes = 0; probes < 7; probes += 1) {
      it.tick(START + probes * MINUTE, listed);
      await settle();
      const unprobed = jobs.started.length <= runsWithoutEtcd ? uncheckedCodesOf(undefined) : [];
      jobs.started.at(-1)!.resolve({ ...doctorResult(), unprobed });
      await settle();
      it.onView(clusterViewOf([memberView(1n)]));
    }
    expect(jobs.started).toHaveLength(expectedRuns);
  });

  test('do not wait for a store that hangs', async () => {
    const { it, jobs, clock } = doctorSchedule();
    await clock.advance(MINUTE);
    it.tick(clock.now(), unlisted);
    expect(jobs.started).toHaveLength(1);
  });

  test('are less frequent on a standby', async () => {
    const { it, jobs, lead } = doctorSchedule();
    lead({ role: 'standby', leader: 'other' });
    it.tick(START, listed);
    jobs.started[0]!.resolve(doctorResult());
    await settle();
    it.tick(START + 40 * MINUTE, listed);
    expect(jobs.started).toHaveLength(1);
    it.tick(START + 60 * MINUTE, listed);
    expect(jobs.started).toHaveLength(2);
  });

  test('log each problem once, and log when it is resolved', async () => {
    const { it, jobs, lines, metrics } = doctorSchedule();
    const results = [doctorResult('certificate-expired'), doctorResult('certificate-expired'), doctorResult()];
    for (const [index, result] of results.entries()) {
      it.tick(START + index * 15 * MINUTE, listed);
      jobs.started[index]!.resolve(result);
      await settle();
    }
    expect(lines.map(({ level, message }) => [level, message])).toEqual([
      ['error', 'doctor: a certificate has expired'],
      ['info', 'doctor: resolved: a certificate has expired'],
    ]);
    expect(await metrics.text()).toContain(
      `etcd_warden_certificate_expires_timestamp_seconds{cluster="prod",certificate="server"} ${EXPIRY / 1000}`,
    );
  });

  test('leave no old findings after a failure, which is logged once', async () => {
    const { it, jobs, lines, metrics } = doctorSchedule();
    it.tick(START, listed);
    jobs.started[0]!.resolve(doctorResult('certificate-expired'));
    await settle();
    expect(it.last?.checks[0]?.findings).toHaveLength(1);
    for (const index of [1, 2]) {
      it.tick(START + index * 15 * MINUTE, listed);
      jobs.started[index]!.reject(new WardenError('unreachable', 'no member responds'));
      await settle();
    }
    expect(it.last).toBeUndefined();
    expect(lines.filter(({ level }) => level === 'warn')).toHaveLength(1);
    // The certificate expires anyway.
    expect(await metrics.text()).toContain('etcd_warden_certificate_expires_timestamp_seconds{');
  });

  test('can be disabled, and leave no expiry time that a renewal would not update', async () => {
    const { it, jobs, metrics } = doctorSchedule();
    it.tick(START, listed);
    jobs.started[0]!.resolve(doctorResult('certificate-expired'));
    await settle();
    it.configure(clusterConfig({ doctor: OFF }));
    expect(await metrics.text()).not.toContain('etcd_warden_certificate_expires_timestamp_seconds{');
    expect(it.tick(START + 60 * MINUTE, listed)).toBe(Infinity);
    expect(it.last).toBeUndefined();
    expect(jobs.started).toHaveLength(1);
  });

  test('of a previously configured cluster do not count', async () => {
    const { it, jobs } = doctorSchedule();
    it.tick(START, listed);
    it.reset();
    jobs.started[0]!.resolve(doctorResult('certificate-expired'));
    await settle();
    expect(it.last).toBeUndefined();
    it.tick(START + 1000, listed);
    expect(jobs.started).toHaveLength(2);
  });
});
