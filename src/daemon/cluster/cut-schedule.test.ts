import { expect, test } from 'vitest';
import { clusterConfig, fakeContext, maintenanceConfig, settle } from '../../../test/support/daemon-fakes.ts';
import { NOW_MS, roundOf } from '../../../test/support/maintenance/plans.ts';
import { WardenError } from '../../errors.ts';
import type { MemberStatus } from '../../etcd/types.ts';
import type { Observation } from './observer.ts';
import { CutSchedule, NoticeLog } from './cut-schedule.ts';

function scheduling(percent: number, { enabled = true, disagree = false } = {}) {
  const fake = fakeContext(NOW_MS);
  const status = { clusterId: 1n, leader: 1n, alarms: [] as unknown[], dbSize: percent, dbSizeInUse: percent, revision: 1n };
  const calls = { size: 0, cluster: 0 };
  const observe = () => {
    const members = [{ status: { ...status }, quota: { bytes: 100, source: 'status' } }];
    schedule.onObservation({ view: { clusterId: 1n }, members, alarms: status.alarms } as unknown as Observation);
  };
  const readSize = async () => {
    calls.size += 1;
    return { ...status } as unknown as MemberStatus;
  };
  const schedule: CutSchedule = new CutSchedule(clusterConfig({ maintenance: maintenanceConfig({ enabled }) }), {
    ...fake.context,
    probe: async () => {
      calls.cluster += 1;
      observe();
    },
    openStatusClient: async () => ({ status: readSize, close: () => {} }),
    membersDisagree: () => disagree,
    notices: new NoticeLog(fake.context),
  });
  observe();
  /** Returns the time until the next tick. */
  const tick = async () => {
    await settle();
    const nextMs = schedule.tick(fake.clock.now());
    await settle();
    return nextMs - fake.clock.now();
  };
  const pass = async (seconds: number) => {
    for (let second = 0; second < seconds; second++) {
      await tick();
      await fake.clock.advance(1_000);
    }
    await tick();
  };
  return { ...fake, status, calls, tick, pass };
}

test.each([
  [0, 2],
  [40, 6],
  [75, 20],
])('at %i % of the quota, the size is read %i times in 40 s, without probing the cluster', async (percent, size) => {
  const { pass, calls } = scheduling(percent);
  await pass(40);
  expect(calls).toEqual({ size, cluster: 0 });
});

test('an alarm in the status leads to one probe of the cluster', async () => {
  const { pass, calls, status } = scheduling(75);
  status.alarms = [{ type: 'NOSPACE' }];
  await pass(10);
  expect(calls).toEqual({ size: 1, cluster: 1 });
});

test('a file that grows near its quota leads to a probe of the cluster, even if little is in use', async () => {
  const { pass, calls, status } = scheduling(60);
  status.dbSize = 70;
  await pass(10);
  expect(calls.cluster).toBe(0);
  status.dbSize = 85;
  await pass(10);
  expect(calls.cluster).toBe(1);
});

test('a failed cut is retried within seconds, and one that could free nothing is not repeated', async () => {
  const { tick, pass, jobs } = scheduling(90);
  await tick();
  jobs.started[0]!.reject(new WardenError('timeout', 'no response'));
  expect(await tick()).toBe(1_000);
  await pass(1);
  jobs.started[1]!.resolve(roundOf('nothing'));
  await pass(10);
  expect(jobs.started).toHaveLength(2);
});

test('further growth ends the backoff after failed cuts', async () => {
  const { tick, pass, jobs, status } = scheduling(85);
  for (const [index, seconds] of [1, 2, 4, 8, 0].entries()) {
    await tick();
    jobs.started[index]!.reject(new WardenError('timeout', 'no response'));
    await pass(seconds);
  }
  expect(await tick()).toBe(16_000);
  Object.assign(status, { dbSize: 88, dbSizeInUse: 88, revision: 9n });
  await pass(2);
  expect(jobs.started).toHaveLength(6);
});

test('nothing is cut by a standby, without maintenance, or while members disagree', async () => {
  const standby = scheduling(90);
  standby.lead({ role: 'standby', leader: 'another' });
  for (const { tick, jobs } of [standby, scheduling(90, { enabled: false }), scheduling(90, { disagree: true })]) {
    await tick();
    expect(jobs.started).toEqual([]);
  }
});

/** Each probe has the bytes in use of the members, or undefined for one that does not respond. */
test.each([
  {
    story: 'a member that holds its pages misses a probe',
    probes: [
      [69, 84],
      [69, undefined],
      [69, 84],
    ],
    bytesPerSecond: 0,
  },
  {
    story: 'it returns while the other misses one',
    probes: [
      [69, undefined],
      [undefined, 84],
    ],
    bytesPerSecond: 0,
  },
  {
    story: 'one member overtakes another during a burst',
    probes: [
      [64, 63],
      [84, 85],
    ],
    bytesPerSecond: 2,
  },
])('only writes count as growth if $story', async ({ probes, bytesPerSecond }) => {
  const { context, clock, jobs } = fakeContext(NOW_MS);
  const schedule = new CutSchedule(clusterConfig({ maintenance: maintenanceConfig({ enabled: true }) }), {
    ...context,
    probe: async () => {},
    membersDisagree: () => false,
    notices: new NoticeLog(context),
  });
  for (const [probe, sizes] of probes.entries()) {
    const members = sizes.flatMap((dbSizeInUse, index) => {
      const status = { memberId: BigInt(index), endpoint: `m${index}`, dbSize: 86 + index, dbSizeInUse, revision: BigInt(probe) };
      return dbSizeInUse === undefined ? [] : [{ status, quota: { bytes: 100, source: 'status' } }];
    });
    await clock.advance(10_000);
    schedule.onObservation({ view: { clusterId: 1n }, members, alarms: [] } as unknown as Observation);
  }
  schedule.tick(clock.now());
  await settle();
  expect(jobs.started[0]?.job).toMatchObject({ request: { growth: { bytesPerSecond, unusableBytes: 0 } } });
});
