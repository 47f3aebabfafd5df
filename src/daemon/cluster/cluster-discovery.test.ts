import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { clusterConfig, daemonConfig, fakeContext, NEVER, settle, inventoryResult } from '../../../test/support/daemon-fakes.ts';
import type { ScannedCluster, DiscoveryResult } from '../../backup/inventory/discovery-result.ts';
import type { BackupInventory } from '../../backup/inventory/inventory.ts';
import type { ClusterConfig, Config } from '../../config/types.ts';
import { WardenError } from '../../errors.ts';
import { findingsOf } from '../status/findings.ts';
import type { JobRequest } from '../jobs/registry.ts';
import { ClusterDiscovery } from './cluster-discovery.ts';

const MINUTE = 60_000;
const HOUR = 60 * MINUTE;
const DAY = 24 * HOUR;
const START = Date.parse('2026-11-22T12:00:30Z');
const DAILY = { cron: '0 * * * *', timeZone: 'UTC', jitterMs: 0 };

describe('clusters that are known only from the stores', () => {
  let directory = '';
  beforeEach(() => (directory = mkdtempSync(join(tmpdir(), 'others-'))));
  afterEach(async () => {
    // A write to the state directory may still be pending.
    await settle();
    rmSync(directory, { recursive: true, force: true });
  });

  const found = (name: string, ageMs: number, part: Partial<ScannedCluster> = {}): ScannedCluster => ({
    name,
    mark: String(ageMs),
    inventory: inventoryResult(START - ageMs, {
      maxAgeMs: 2 * HOUR,
      stores: [{ store: 'bucket', newestVerifiedMs: START - ageMs, missing: 0 }],
    }),
    ...part,
  });
  const watching = (part: Partial<ClusterConfig> = {}): Config => ({
    ...daemonConfig(directory, []),
    watch: true,
    watched: { ...clusterConfig(part), endpoints: [] },
  });

  /**
   * @param results the scan results; the last one is repeated
   * @param other the result of all other jobs
   */
  async function watch(
    results: (readonly ScannedCluster[] | Partial<DiscoveryResult> | WardenError)[],
    config = watching(),
    other: unknown = [],
  ) {
    const fake = fakeContext(START, ({ kind }: JobRequest) => {
      if (kind !== 'others') return other;
      const result = results.length > 1 ? results.shift()! : results[0]!;
      if (result instanceof WardenError) throw result;
      return { clusters: [], failed: {}, empty: [], isCut: false, ...('length' in result ? { clusters: result } : result) };
    });
    const others = new ClusterDiscovery(fake.context);
    await others.configure(config);
    const pass = async (ms: number): Promise<void> => {
      await fake.clock.advance(ms);
      others.tick(true);
      await settle();
      others.tick(true);
    };
    await pass(0);
    const problems = () =>
      others.watched().flatMap((status) => findingsOf(status, fake.clock.now()).map(({ code }) => `${status.cluster} ${code}`));
    const scans = () => fake.jobs.started.filter(({ job }) => job.kind === 'others').map(({ job }) => job.request);
    return { ...fake, others, pass, problems, looks: scans };
  }

  test('with `watch`, a cluster without recent backups is a problem, with steps for its owner', async () => {
    const { others, problems, metrics } = await watch([[found('fine', HOUR), found('silent', 30 * DAY)]]);
    expect(problems()).toEqual(['silent too-old']);
    expect(others.findings()).toEqual([]);
    const text = await metrics.text();
    expect(text).toMatch(/etcd_warden_backup_max_age_seconds\{cluster="silent"\} 7200/);
    expect(text).toMatch(/etcd_warden_leader\{cluster="fine"\} 1/);
  });

  test('without `watch`, they have no age limit and no metrics', async () => {
    const { others, metrics } = await watch([[found('silent', 30 * DAY)]], daemonConfig(directory, []));
    expect(others.watched()).toEqual([]);
    expect(findingsOf(others.statuses()[0]!, START)).toEqual([]);
    expect(await metrics.text()).not.toContain('silent');
  });

  test('are scanned every 15 minutes, with a new inventory only after a change', async () => {
    const { pass, looks: scans, problems } = await watch([[found('a', HOUR)], [{ name: 'a', mark: 'x' }]]);
    await pass(10 * MINUTE);
    expect(scans()).toHaveLength(1);
    await pass(6 * MINUTE);
    expect(scans()).toMatchObject([{ known: {} }, { known: { a: String(HOUR) } }]);
    expect(problems()).toEqual([]);
    await pass(2 * HOUR);
    expect(problems()).toEqual(['a too-old']);
  });

  test('an unreadable store is one problem, and makes no additional cluster overdue', async () => {
    const { pass, problems, others, metrics } = await watch([
      [found('a', HOUR), found('b', HOUR), found('silent', 30 * DAY)],
      { failed: { bucket: 'no such host' } },
    ]);
    await pass(16 * MINUTE);
    expect(others.findings()).toEqual([]);
    for (let hour = 0; hour < 10; hour += 1) await pass(HOUR);
    expect(others.findings()).toEqual([{ code: 'watch-incomplete', measured: 'store bucket cannot be listed: no such host' }]);
    expect(problems()).toEqual(['silent too-old']);
    expect((await metrics.text()).match(/^etcd_warden_backup_max_age_seconds/gm)).toHaveLength(1);
  });

  test('a store without any backup is a problem, because its address may be mistyped', async () => {
    const { pass, others } = await watch([{ empty: ['bucket'] }, [found('a', HOUR)]]);
    expect(others.findings()).toEqual([
      { code: 'watch-incomplete', measured: 'store bucket has no backups: perhaps its address is mistyped' },
    ]);
    await pass(2 * MINUTE);
    expect(others.findings()).toEqual([]);
  });

  test('a truncated scan resumes immediately if it made progress, otherwise after a minute', async () => {
    const { pass, looks: scans, others } = await watch([{ clusters: [found('a', HOUR)], isCut: true }, { isCut: true }, []]);
    await pass(1);
    expect(scans()).toHaveLength(2);
    expect(others.findings()[0]).toMatchObject({
      code: 'watch-incomplete',
      measured: expect.stringContaining('could not be listed completely'),
    });
    await pass(1);
    expect(scans()).toHaveLength(2);
    await pass(MINUTE);
    expect(scans()).toHaveLength(3);
  });

  test('a dismissed cluster has neither problems nor metrics until it writes again', async () => {
    const { pass, problems, others, metrics } = await watch([
      [found('silent', 30 * DAY)],
      [found('silent', 30 * DAY, { dismissed: true, mark: 'x' })],
      [found('silent', 0, { mark: 'y' })],
    ]);
    await pass(16 * MINUTE);
    expect([problems(), others.dismissed]).toEqual([[], ['silent']]);
    expect(await metrics.text()).not.toContain('silent');
    await pass(16 * MINUTE);
    expect([others.dismissed, others.watched().map(({ cluster }) => cluster)]).toEqual([[], ['silent']]);
    expect(await metrics.text()).toContain('silent');
  });

  test('a cluster that has lost all its backups is reported, even after a restart', async () => {
    const first = await watch([[found('a', HOUR)]]);
    await first.others.close();
    const { looks: scans, problems } = await watch([
      [{ name: 'a', mark: '', inventory: inventoryResult(undefined, { maxAgeMs: DAY, stores: [] }) }],
    ]);
    expect(scans()).toMatchObject([{ known: { a: '' } }]);
    expect(problems()).toEqual(['a no-backup']);
  });

  test('are verified and drilled on the schedules of `watched`', async () => {
    const due = { verification: { due: [{ id: 'x', store: 'bucket' }], sound: [], lastMs: undefined, failed: [] } };
    const one = found('a', 90 * MINUTE);
    const drills = [{ store: 'bucket', firstMs: START - 90 * MINUTE, last: undefined, sound: undefined, failed: undefined }];
    const config = clusterConfig();
    const { jobs, pass } = await watch(
      [[{ ...one, inventory: { ...one.inventory!, ...due, drills } }]],
      watching({ verify: { ...config.verify, schedule: DAILY }, drill: { ...config.drill, schedule: DAILY } }),
    );
    expect(jobs.started.filter(({ job }) => job.kind === 'verify').map(({ job }) => job.request)).toMatchObject([
      { cluster: 'a', store: 'bucket' },
    ]);
    // The first drill is not due until the next slot.
    expect(jobs.kinds()).not.toContain('drill');
    await pass(61 * MINUTE);
    expect(jobs.started.filter(({ job }) => job.kind === 'drill').map(({ job }) => job.request)).toEqual([
      { cluster: 'a', stores: ['bucket'] },
    ]);
  });

  test('a bug in a task for one cluster stops neither the other clusters nor the scans', async () => {
    const malformed = found('a', HOUR);
    const verification = { ...malformed.inventory!.verification, due: null } as unknown as BackupInventory['verification'];
    const { verify } = clusterConfig();
    const {
      pass,
      logged,
      looks: scans,
      metrics,
    } = await watch(
      [[{ ...malformed, inventory: { ...malformed.inventory!, verification } }, found('b', HOUR)]],
      watching({ verify: { ...verify, schedule: DAILY } }),
    );
    await pass(16 * MINUTE);
    expect(logged('unexpected error in a task for this cluster')).toBe(true);
    expect(scans()).toHaveLength(2);
    expect(await metrics.text()).toMatch(/etcd_warden_backup_max_age_seconds\{cluster="b"\}/);
  });

  test('a cluster that is configured later is no longer watched', async () => {
    const { others } = await watch([[found('prod', HOUR), found('b', HOUR)]]);
    await others.configure({ ...watching(), clusters: { prod: clusterConfig() } });
    expect(others.watched().map(({ cluster }) => cluster)).toEqual(['b']);
  });

  test('a reload does not wait for jobs that are still running for such a cluster', async () => {
    const one = found('prod', HOUR);
    const verification = { due: [{ id: 'x', store: 'bucket' }], sound: [], lastMs: undefined, failed: [] };
    const { verify } = clusterConfig();
    const { others, jobs } = await watch(
      [[{ ...one, inventory: { ...one.inventory!, verification } }]],
      watching({ verify: { ...verify, schedule: DAILY } }),
      NEVER,
    );
    expect(jobs.kinds()).toContain('verify');
    await others.configure({ ...watching(), clusters: { prod: clusterConfig() } });
    expect(others.watched()).toEqual([]);
  });
});
