import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { fakeClock, recordingLogger, settle } from '../../../test/support/daemon-fakes.ts';
import { createMetrics } from '../../telemetry/metrics.ts';
import { AbandonedJobs } from './hung-disks.ts';

const START = Date.parse('2026-11-22T12:00:00Z');

describe('abandoned jobs', () => {
  let directory = '';
  let other: ChildProcess;
  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), 'given-up-'));
    other = spawn('sleep', ['60']);
  });
  afterEach(() => {
    other.kill('SIGKILL');
    rmSync(directory, { recursive: true });
  });

  function daemon(stateDir = directory) {
    const { logger, logged } = recordingLogger();
    const metrics = createMetrics();
    const clock = fakeClock(START);
    const jobs = new AbandonedJobs({ clock, logger, metrics, stateDir });
    const metric = async (name: string) => (await metrics.text()).match(new RegExp(`^${name}(?:\\{verb="prune"\\})? (\\d+)$`, 'm'))?.[1];
    return { jobs, logged, metric, clock };
  }
  const prune = (): Parameters<AbandonedJobs['add']>[0] => ({
    pid: other.pid!,
    verb: 'prune',
    cluster: 'prod',
    stores: ['/mnt/a'],
    sinceMs: START,
  });

  test('are logged, counted, and known to the next daemon until their process exits', async () => {
    const { jobs, logged, metric } = daemon();
    jobs.add(prune());
    expect(logged('cannot be killed')).toBe(true);
    expect([await metric('etcd_warden_jobs_given_up_total'), await metric('etcd_warden_jobs_stuck')]).toEqual(['1', '1']);
    await jobs.tick();
    const next = daemon();
    await next.jobs.tick();
    expect(next.jobs.known).toEqual([prune()]);

    other.kill('SIGKILL');
    await once(other, 'exit');
    await Promise.all([jobs.tick(), next.jobs.tick()]);
    expect([jobs.known, next.jobs.known]).toEqual([[], []]);
    expect(logged('the process of an abandoned job has exited')).toBe(true);
    expect(await metric('etcd_warden_jobs_stuck')).toBe('0');
  });

  test('are known to this daemon even if the state directory cannot be written', async () => {
    writeFileSync(join(directory, 'file'), '');
    const { jobs, logged } = daemon(join(directory, 'file'));
    jobs.add(prune());
    await jobs.tick();
    expect(jobs.known).toEqual([prune()]);
    expect(logged('the state directory cannot be written')).toBe(true);
  });

  test("a disk is not probed again while an earlier daemon's process is still blocked on it", async () => {
    const before = daemon();
    before.jobs.note({ ...prune(), verb: 'probe' });
    await before.jobs.tick();
    const { jobs, clock } = daemon();
    await jobs.tick();
    const events: string[] = [];
    const probe = jobs.probeWith(async ({ name }) => Promise.resolve(void events.push(`probes ${name}`)));
    const { signal } = new AbortController();
    const probing = probe({ type: 'local', name: 'a', path: '/mnt/a/' }, (pid) => events.push(String(pid === other.pid)), signal);
    void probing.then(() => events.push('responds'));
    await probe({ type: 'local', name: 'b', path: '/mnt/b' }, () => {}, signal);
    await clock.advance(60_000);
    expect(events.splice(0)).toEqual(['true', 'probes b']);
    other.kill('SIGKILL');
    await once(other, 'exit');
    await jobs.tick();
    await clock.advance(10_000);
    await settle();
    expect(events).toEqual(['responds']);
  });
});
