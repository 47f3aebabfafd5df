import { expect, test } from 'vitest';
import { clusterConfig, fakeContext, maintenanceConfig, settle } from '../../../../test/support/daemon-fakes.ts';
import { NOW_MS, roundOf } from '../../../../test/support/maintenance/plans.ts';
import { WardenError } from '../../../errors.ts';
import type { Observation } from '../observer.ts';
import { QuotaGuard } from './guard.ts';
import { NoticeLog } from './notice-log.ts';

function guarding(percent: number, { enabled = true, disagree = false } = {}) {
  const fake = fakeContext(NOW_MS);
  const member = { status: { dbSize: percent, dbSizeInUse: percent, revision: 1n }, quota: { bytes: 100, source: 'status' } };
  const observation = { view: { clusterId: 1n }, members: [member], alarms: [] } as unknown as Observation;
  const guard: QuotaGuard = new QuotaGuard(clusterConfig({ maintenance: maintenanceConfig({ enabled }) }), {
    ...fake.context,
    probe: async () => guard.onObservation(observation),
    membersDisagree: () => disagree,
    notices: new NoticeLog(fake.context),
  });
  guard.onObservation(observation);
  /** Returns the time until the next tick. */
  const tick = async () => {
    await settle();
    const nextMs = guard.tick(fake.clock.now());
    await settle();
    return nextMs - fake.clock.now();
  };
  return { ...fake, tick };
}

test('a small database causes no extra probe, and a fuller one is probed sooner', async () => {
  expect(await guarding(5).tick()).toBeGreaterThan(90_000);
  expect(await guarding(75).tick()).toBeCloseTo(12_000);
});

test('a failed trim is retried within seconds, and one that could free nothing is not repeated', async () => {
  const { tick, jobs, clock } = guarding(90);
  await tick();
  jobs.started[0]!.reject(new WardenError('timeout', 'no response'));
  expect(await tick()).toBe(1_000);
  await clock.advance(1_000);
  await tick();
  jobs.started[1]!.resolve(roundOf('nothing'));
  expect(await tick()).toBe(5_000);
  expect(jobs.started).toHaveLength(2);
});

test('nothing is trimmed by a standby, without maintenance, or while members disagree', async () => {
  const standby = guarding(90);
  standby.lead({ role: 'standby', leader: 'another' });
  for (const { tick, jobs } of [standby, guarding(90, { enabled: false }), guarding(90, { disagree: true })]) {
    await tick();
    expect(jobs.started).toEqual([]);
  }
});
