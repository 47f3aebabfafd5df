import { describe, expect, test } from 'vitest';
import { fakeClock, recordingLogger, settle } from '../../../test/support/daemon-fakes.ts';
import type { StoreConfig } from '../../config/types.ts';
import { createMetrics } from '../../telemetry/metrics.ts';
import { DiskMonitor } from './hung-disks.ts';

const MINUTE = 60_000;
const local = (name: string): StoreConfig => ({ type: 'local', name, path: `/mnt/${name}` });

/** Disks respond immediately, unless a test makes them hang. */
function monitor(...names: string[]) {
  const clock = fakeClock(Date.parse('2026-11-22T12:00:00Z'));
  const { logger, logged } = recordingLogger();
  const hungDisks = new Map<string, PromiseWithResolvers<void>>();
  const probed: string[] = [];
  const events: string[] = [];
  const metrics = createMetrics();
  const disks = new DiskMonitor({
    clock,
    logger,
    metrics,
    onHung: ({ store, pid }) => events.push(`${store} hangs (${pid})`),
    onRecovered: ({ store }) => events.push(`${store} responds`),
    probe: async ({ name }, onStarted) => {
      probed.push(name);
      onStarted(7);
      await hungDisks.get(name)?.promise;
    },
  });
  disks.subscribe((directory) => events.push(`notify ${directory}`));
  disks.configure(Object.fromEntries(names.map((name) => [name, local(name)])));
  return {
    disks,
    clock,
    logged,
    events,
    asked: () => probed.splice(0),
    freeze: (name: string) => void hungDisks.set(name, Promise.withResolvers()),
    resume: async (name: string) => {
      hungDisks.get(name)?.resolve();
      hungDisks.delete(name);
      await settle();
    },
    metric: async (name: string) =>
      (await metrics.text()).match(new RegExp(`^etcd_warden_store_hangs\\{store="${name}"\\} (\\d)$`, 'm'))?.[1],
  };
}

describe('the disks of local stores', () => {
  test('are probed every five minutes, and sooner when a job that uses them reports no progress', async () => {
    const { disks, clock, asked: probed } = monitor('a', 'b');
    disks.tick();
    expect(probed()).toEqual(['a', 'b']);
    await clock.advance(MINUTE);
    disks.tick();
    expect(probed()).toEqual([]);
    disks.probeNow(['b', 'bucket']);
    disks.probeNow(['b']);
    expect(probed()).toEqual(['b']);
    await clock.advance(4 * MINUTE);
    disks.tick();
    expect(probed()).toEqual(['a']);
  });

  test('are probed at once when a process is stuck on one of them, even if they have just responded', async () => {
    const { disks, clock, asked: probed, freeze } = monitor('a', 'b', 'c');
    disks.tick();
    await clock.advance(1_000);
    probed();
    freeze('a');
    disks.probeSuspects(['/mnt/a', '/mnt/b']);
    expect(probed()).toEqual(['a', 'b']);
    await clock.advance(20_000);
    expect(disks.hung.map(({ store }) => store)).toEqual(['a']);
  });

  test('a hung disk is reported, jobs are notified, and one process waits until it responds', async () => {
    const { disks, clock, asked: probed, events, freeze, resume, metric, logged } = monitor('a', 'b');
    freeze('a');
    disks.tick();
    await clock.advance(19_000);
    expect(disks.hung).toEqual([]);
    await clock.advance(1_000);
    expect(disks.hung).toEqual([{ store: 'a', path: '/mnt/a', pid: 7, sinceMs: Date.parse('2026-11-22T12:00:00Z') }]);
    expect(events.splice(0)).toEqual(['a hangs (7)']);
    await clock.advance(100_000);
    expect(events.splice(0)).toEqual(['notify /mnt/a']);
    expect([await metric('a'), await metric('b')]).toEqual(['1', '0']);
    probed();
    await clock.advance(60 * MINUTE);
    disks.tick();
    disks.probeNow(['a']);
    expect(probed()).toEqual(['b']);
    await resume('a');
    expect([disks.hung, events]).toEqual([[], ['a responds']]);
    expect(await metric('a')).toBe('0');
    expect(logged('responding again')).toBe(true);
  });

  test('are unchecked after a start, until each has responded or is found hung', async () => {
    const { disks, clock, freeze } = monitor('a', 'b');
    freeze('b');
    disks.tick();
    await clock.advance(10_000);
    expect(disks.isFirstProbePending).toBe(true);
    await clock.advance(MINUTE);
    expect(disks.isFirstProbePending).toBe(false);
  });

  test('a slow disk does not count as hung', async () => {
    const { disks, clock, events, freeze, resume } = monitor('a');
    freeze('a');
    disks.tick();
    await clock.advance(15_000);
    await resume('a');
    await clock.advance(MINUTE);
    expect([disks.hung, events]).toEqual([[], []]);
  });

  test('a store that was removed from the configuration no longer counts as hung', async () => {
    const { disks, clock, freeze, metric } = monitor('a');
    freeze('a');
    disks.tick();
    await clock.advance(MINUTE);
    disks.configure({ b: local('b') });
    expect([disks.hung, await metric('a'), await metric('b')]).toEqual([[], undefined, '0']);
  });
});
