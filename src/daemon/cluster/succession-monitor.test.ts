import { expect, test } from 'vitest';
import { sampleSuccession } from '../../../test/support/backups/successions.ts';
import { clusterConfig, fakeContext, inventoryResult, settle } from '../../../test/support/daemon-fakes.ts';
import { memberView, viewOfStatuses } from '../../../test/support/etcd/membership.ts';
import { WardenError } from '../../errors.ts';
import type { MemberStatus } from '../../etcd/types.ts';
import type { Succession } from '../../format/succession.ts';
import type { ScheduleStatus } from './backup-schedule.ts';
import { SuccessionMonitor } from './succession-monitor.ts';

const NOW_MS = Date.parse('2026-11-22T12:00:00.000Z');
const HEAD = { id: '20261122T110000000Z-aaaaaa', time: '2026-11-22T11:00:00.000Z', clusterId: 'a', revision: '100', raftTerm: '5' };

function monitorOf(inEtcd: readonly Succession[] = []) {
  const failed = [{ store: 'local', reason: 'down' }];
  const fake = fakeContext(NOW_MS, ({ kind }) => (kind === 'succession' ? { records: [], failed: [...failed] } : undefined));
  const outcomes: WardenError[] = [];
  let backups = 0;
  const inventory = { ...inventoryResult(NOW_MS), head: HEAD };
  const postBackupTasks = {
    stored: { inventory, newest: inventory.newest, newestComplete: undefined, unaccepted: undefined, disagreement: undefined },
    inventoryDue: false,
    requireInventory: () => {},
  };
  const status: ScheduleStatus = { maxAgeMs: 0, nextSlotMs: undefined, running: undefined, consecutiveFailures: 0, lastError: undefined };
  const schedule = { status };
  const monitor = new SuccessionMonitor(clusterConfig(), {
    ...fake.context,
    assess: (_cluster, { clusterId }) =>
      Promise.resolve({ clusterId: clusterId.toString(16), records: inEtcd, uncertain: [], sides: [], uninformed: [], unrelated: [] }),
    postBackupTasks,
    schedule: {
      status: () => schedule.status,
      backupNow: () => {
        backups += 1;
        return { joined: false, job: { id: '', done: Promise.resolve(outcomes.shift() ?? ({} as never)) } };
      },
    },
  });
  /** Probes once a minute. */
  async function probe(part: Partial<MemberStatus>, times = 1): Promise<void> {
    for (let count = 0; count < times; count += 1) {
      monitor.onView(viewOfStatuses([{ ...memberView(1n).status!, clusterId: 0xan, revision: 100n, raftTerm: 5n, ...part }]));
      await settle();
      monitor.tick();
      await fake.clock.advance(60_000);
    }
  }
  return { ...fake, probe, failed, outcomes, postBackupTasks, schedule, backups: () => backups };
}

test('a cluster that continues its backups causes no job', async () => {
  const { probe, backups, jobs } = monitorOf();
  await probe({}, 3);
  expect([backups(), jobs.kinds()]).toEqual([0, []]);
});

test.each([
  ['a new cluster ID', { clusterId: 0xbn }],
  ['a lower revision', { revision: 90n }],
  ['a bumped revision and a lower raft term', { revision: 10n ** 9n, raftTerm: 2n }],
])('a restore with %s is backed up at once, and only once', async (_, part) => {
  const { probe, backups } = monitorOf();
  await probe(part);
  expect(backups()).toBe(1);
  await probe(part, 10);
  expect(backups()).toBe(1);
});

test('a scheduled backup of the restored cluster is enough, also before an inventory has listed it', async () => {
  const { probe, backups, postBackupTasks: tasks, schedule } = monitorOf();
  schedule.status = { ...schedule.status, running: { slotMs: NOW_MS, attempt: 1, sinceMs: NOW_MS } };
  await probe({ clusterId: 0xbn });
  schedule.status = { ...schedule.status, running: undefined };
  tasks.stored.newest = { ...tasks.stored.newest!, id: 'scheduled' };
  tasks.requireInventory = () => void (tasks.inventoryDue = true);
  await probe({ clusterId: 0xbn });
  expect([backups(), tasks.inventoryDue]).toEqual([0, true]);
  tasks.stored.inventory.head = { ...HEAD, id: 'scheduled', clusterId: 'b' };
  tasks.inventoryDue = false;
  await probe({ clusterId: 0xbn });
  expect(backups()).toBe(0);
});

test('a failed backup after a restore is retried', async () => {
  const { probe, backups, outcomes } = monitorOf();
  outcomes.push(new WardenError('store-unavailable', 'down'));
  await probe({ clusterId: 0xbn }, 10);
  expect(backups()).toBe(2);
});

test('a record that is only in etcd is offered to the stores until all of them have it', async () => {
  const { probe, jobs, failed } = monitorOf([sampleSuccession()]);
  await probe({ clusterId: 0xbn }, 2);
  failed.pop();
  await probe({ clusterId: 0xbn }, 5);
  const job = { kind: 'succession', request: { cluster: 'prod', records: [sampleSuccession()] } };
  expect(jobs.started.map((each) => each.job)).toEqual([job, job, job]);
});
