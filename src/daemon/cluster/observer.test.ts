import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { clusterConfig, fakeContext, maintenanceConfig } from '../../../test/support/daemon-fakes.ts';
import { memberOf, clusterViewOf } from '../../../test/support/etcd/membership.ts';
import { WardenError } from '../../errors.ts';
import type { ClusterView, Member, MemberStatus } from '../../etcd/types.ts';
import { samplesFile } from '../../maintenance/samples.ts';
import { type ClusterSignals, type Observe, Observer, type ReadQuota } from './observer.ts';

const MIB = 1024 ** 2;
const MINUTE = 60_000;
const START = Date.parse('2026-11-22T12:00:00Z');

function member(id: number, part: Partial<MemberStatus> = {}): Member {
  const endpoint = `http://m${id}:2379`;
  const status: MemberStatus = {
    endpoint,
    clusterId: 0xabcn,
    memberId: BigInt(id),
    name: `m${id}`,
    role: id === 1 ? 'leader' : 'follower',
    leader: 1n,
    version: '3.6.16',
    storageVersion: '3.6.0',
    dbSize: 100 * MIB,
    dbSizeInUse: 90 * MIB,
    dbSizeQuota: 1000 * MIB,
    raftIndex: 10n,
    raftAppliedIndex: 10n,
    raftTerm: 2n,
    revision: BigInt(100 + id),
    alarms: [],
    ...part,
  };
  return memberOf(status);
}
const down = memberOf(undefined, { name: 'm3', endpoint: 'http://m3:2379' });
const view = (...members: Member[]): ClusterView =>
  clusterViewOf(members, { clusterId: 0xabcn, quorum: true, alarms: members[0]?.status?.alarms ?? [] });

describe('the cluster observer', () => {
  let directory = '';
  beforeEach(() => (directory = mkdtempSync(join(tmpdir(), 'watch-'))));
  afterEach(() => rmSync(directory, { recursive: true, force: true }));

  function createObserver(observe: Observe, options: { readQuota?: ReadQuota; quota?: number; stateDir?: string } = {}) {
    const { context, clock, metrics, lines } = fakeContext(START);
    const signals: ClusterSignals[] = [];
    const config = clusterConfig({ maintenance: maintenanceConfig({ enabled: true, quota: options.quota }) });
    const samples = samplesFile(options.stateDir ?? directory, 'prod');
    const it = new Observer(config, {
      ...context,
      observe,
      readQuota: options.readQuota ?? (() => Promise.reject(new Error('closed'))),
      samples,
      onSignals: (found) => signals.push(found),
      onView: () => undefined,
    });
    const metric = async (name: string): Promise<string[]> =>
      (await metrics.text()).split('\n').filter((line) => line.startsWith(`${name}{`));
    return { it, clock, lines, signals, samples, metric, look: (sample?: boolean) => it.probe(sample) };
  }

  test.each([
    ['are down', new WardenError('no-quorum', 'no leader'), { unreachable: 3, unknown: 0 }],
    ['reject this host', new WardenError('login-failed', 'wrong password'), { unreachable: 0, unknown: 3 }],
  ])('still counts the members when all %s', async (_, error, { unreachable, unknown }) => {
    const views = [view(member(1), member(2), member(3))];
    const { look: probe, metric } = createObserver(() => (views.length > 0 ? Promise.resolve(views.pop()!) : Promise.reject(error)));
    await probe();
    await probe();
    expect(await metric('etcd_warden_etcd_members')).toEqual([
      'etcd_warden_etcd_members{cluster="prod",state="reachable"} 0',
      `etcd_warden_etcd_members{cluster="prod",state="unreachable"} ${unreachable}`,
      `etcd_warden_etcd_members{cluster="prod",state="unknown"} ${unknown}`,
    ]);
  });

  test('exports the IDs of the current members, and keeps them while a probe fails', async () => {
    const views = [view(member(1), member(2)), view(member(1), member(3))];
    const next = () => (views.length > 0 ? Promise.resolve(views.shift()!) : Promise.reject(new WardenError('no-quorum', 'no leader')));
    const { look: probe, metric } = createObserver(next);
    await probe();
    await probe();
    await probe();
    expect(await metric('etcd_warden_etcd_member_info')).toEqual([
      'etcd_warden_etcd_member_info{cluster="prod",server_id="1"} 1',
      'etcd_warden_etcd_member_info{cluster="prod",server_id="3"} 1',
    ]);
  });

  test('reports the member that is nearest to its quota', async () => {
    const {
      look: probe,
      metric,
      it,
      signals,
    } = createObserver(async () =>
      Promise.resolve(view(member(1), member(2, { dbSize: 300 * MIB, dbSizeQuota: 400 * MIB }), member(3, { dbSizeQuota: -1 }))),
    );
    await probe();
    expect(await metric('etcd_warden_etcd_db_size_bytes')).toEqual([`etcd_warden_etcd_db_size_bytes{cluster="prod"} ${300 * MIB}`]);
    expect(await metric('etcd_warden_etcd_quota_bytes')).toEqual([
      `etcd_warden_etcd_quota_bytes{cluster="prod",source="status"} ${400 * MIB}`,
    ]);
    expect(await metric('etcd_warden_etcd_quota_share')).toEqual(['etcd_warden_etcd_quota_share{cluster="prod"} 0.75']);
    expect(it.observation?.members.map(({ quota }) => quota.bytes)).toEqual([1000 * MIB, 400 * MIB, undefined]);
    expect(signals).toEqual([{ noSpace: false, corrupt: false, crossed: ['too-free m2'], reachable: ['1', '2', '3'], noQuorum: false }]);
  });

  test('has no metric for the quota if there is none', async () => {
    let quota = 1000;
    const { look: probe, metric } = createObserver(async () => Promise.resolve(view(member(1, { dbSizeQuota: quota }))));
    await probe();
    expect(await metric('etcd_warden_etcd_quota_share')).toHaveLength(1);
    quota = -1;
    await probe();
    expect([await metric('etcd_warden_etcd_quota_share'), await metric('etcd_warden_etcd_quota_bytes')]).toEqual([[], []]);
  });

  test('reports crossed thresholds, and each alarm once', async () => {
    const alarms = [
      { type: 'NOSPACE', memberId: 2n },
      { type: 'CORRUPT', memberId: 0n },
    ] as const;
    const {
      look: probe,
      it,
      signals,
    } = createObserver(async () =>
      Promise.resolve(view(member(1, { alarms }), member(2, { alarms, dbSize: 990 * MIB, dbSizeInUse: 200 * MIB }), down)),
    );
    await probe();
    expect(signals).toEqual([{ noSpace: true, corrupt: true, crossed: ['near-quota m2'], reachable: ['1', '2'], noQuorum: false }]);
    expect(it.observation?.alarms).toEqual([
      { type: 'NOSPACE', memberId: '2' },
      { type: 'CORRUPT', memberId: '0' },
    ]);
  });

  test('reports a single member whose file is about to reach the quota although it has free pages', async () => {
    let grown = 0;
    const sizes = () => ({ dbSize: 900 * MIB + grown, dbSizeInUse: 600 * MIB + grown });
    const { look: probe, signals, clock } = createObserver(async () => Promise.resolve(view(member(1, sizes()))));
    for (grown of [0, 5 * MIB, 25 * MIB]) {
      await probe();
      await clock.advance(10_000);
    }
    expect(signals.map(({ outOfRoom }) => outOfRoom)).toEqual([undefined, undefined, { fileBytesPerSecond: 2 * MIB }]);
  });

  test('reports a lost quorum once an election would have finished', async () => {
    let quorum = true;
    const { look: probe, signals, clock } = createObserver(async () => Promise.resolve({ ...view(member(1)), quorum }));
    const reportsNoQuorum = async (ms: number): Promise<boolean> => {
      await clock.advance(ms);
      await probe();
      return signals.at(-1)!.noQuorum;
    };
    expect(await reportsNoQuorum(0)).toBe(false);
    quorum = false;
    expect(await reportsNoQuorum(60_000)).toBe(false);
    expect(await reportsNoQuorum(60_000)).toBe(true);
    quorum = true;
    expect(await reportsNoQuorum(60_000)).toBe(false);
  });

  test('reports a rejection at once, and a stopped etcd once a restart would have finished, even if it has never responded', async () => {
    let error = new WardenError('login-failed', 'etcd rejects the password');
    const { look: probe, it, clock } = createObserver(() => Promise.reject(error));
    await probe();
    expect(it.failedProbe?.error).toBe(error);

    error = new WardenError('unreachable', 'connect ECONNREFUSED');
    await probe();
    expect(it.failedProbe).toBeUndefined();
    await clock.advance(60_000);
    await probe();
    expect(it.failedProbe?.error).toBe(error);
  });

  test('keeps the alarms while no member responds', async () => {
    let responds = true;
    const {
      look: probe,
      it,
      signals,
    } = createObserver(async () => {
      if (!responds) throw new Error('no response');
      return Promise.resolve(view(member(1, { alarms: [{ type: 'NOSPACE', memberId: 1n }] })));
    });
    await probe();
    responds = false;
    await probe();
    expect(signals.at(-1)).toMatchObject({ noSpace: true, reachable: [] });
    expect(it.observation).toBeUndefined();
  });

  test('probes once more if that was requested during a probe', async () => {
    const gates: (() => void)[] = [];
    const { look: probe } = createObserver(async () => {
      await new Promise<void>((resolve) => gates.push(resolve));
      return view(member(1));
    });
    const done = Promise.all([probe(), probe(), probe()]);
    gates[0]!();
    await expect.poll(() => gates.length).toBe(2);
    gates[1]!();
    await done;
    expect(gates).toHaveLength(2);
  });

  describe('samples', () => {
    test('are taken every ten minutes, and when maintenance has finished', async () => {
      const { look: probe, clock, samples } = createObserver(async () => Promise.resolve(view(member(1), member(2))));
      for (let minute = 0; minute < 25; minute += 1) {
        await probe();
        await clock.advance(MINUTE);
      }
      const times = async (): Promise<number[]> => (await samples.read()).marks.map(({ timeMs }) => (timeMs - START) / MINUTE);
      expect(await times()).toEqual([0, 10, 20]);
      await probe(true);
      expect(await times()).toEqual([0, 10, 20, 25]);
      expect(await samples.read()).toMatchObject({ clusterId: 'abc', marks: [{ revision: 102n }, {}, {}, {}] });
      expect((await samples.read()).sizes).toHaveLength(8);
    });

    test('give a forecast after some hours', async () => {
      let dbSize = 100 * MIB;
      const {
        look: probe,
        clock,
        it,
        metric,
      } = createObserver(async () => Promise.resolve(view(member(1, { dbSize, dbSizeInUse: dbSize }), member(2))));
      for (let at = 0; at < 12; at += 1) {
        await probe();
        dbSize += 10 * MIB;
        await clock.advance(10 * MINUTE);
      }
      await probe();
      // 220 of 1000 MiB are used, growing by 10 MiB every ten minutes: 13 hours remain.
      expect(it.forecast).toMatchObject({ member: '1' });
      expect(((it.forecast?.reachedMs ?? 0) - clock.now()) / 3_600_000).toBeCloseTo(13, 1);
      expect(await metric('etcd_warden_etcd_quota_reached_timestamp_seconds')).toHaveLength(1);
    });

    test('that cannot be written are logged once', async () => {
      writeFileSync(join(directory, 'no-folder'), '');
      const {
        look: probe,
        clock,
        lines,
        signals,
      } = createObserver(async () => Promise.resolve(view(member(1))), { stateDir: join(directory, 'no-folder') });
      await probe();
      await clock.advance(20 * MINUTE);
      await probe();
      expect(lines.filter(({ level }) => level === 'warn')).toHaveLength(1);
      expect(signals).toHaveLength(2);
      expect(readdirSync(directory)).toEqual(['no-folder']);
    });
  });

  describe('the quota of older members', () => {
    const older = async (): Promise<ClusterView> => Promise.resolve(view(member(1, { dbSizeQuota: undefined }), member(2)));

    test('is read from their metrics every ten minutes', async () => {
      const requests: string[] = [];
      const readQuota: ReadQuota = async (_, endpoint) => {
        requests.push(endpoint);
        return Promise.resolve({ memberId: '1', quotaBytes: 500 * MIB });
      };
      const { look: probe, clock, it } = createObserver(older, { readQuota, quota: 7 });
      for (let minute = 0; minute < 20; minute += 1) {
        await probe();
        await clock.advance(MINUTE);
      }
      expect(it.observation?.members[0]?.quota).toEqual({ bytes: 500 * MIB, source: 'metrics' });
      expect(requests).toEqual(['http://m1:2379', 'http://m1:2379']);
    });

    test('comes from the configuration if their metrics are unavailable', async () => {
      let requests = 0;
      const readQuota: ReadQuota = async () => {
        requests += 1;
        return Promise.reject(new Error('connection refused'));
      };
      const { look: probe, it } = createObserver(older, { readQuota, quota: 700 * MIB });
      await probe();
      await probe();
      expect([requests, it.observation?.members[0]?.quota]).toEqual([1, { bytes: 700 * MIB, source: 'configured' }]);
    });

    test('stays the same if their metrics fail once', async () => {
      let open = true;
      const readQuota: ReadQuota = async () =>
        open ? Promise.resolve({ memberId: '1', quotaBytes: 500 * MIB }) : Promise.reject(new Error('connection refused'));
      const { look: probe, clock, it } = createObserver(older, { readQuota });
      await probe();
      open = false;
      await clock.advance(10 * MINUTE);
      await probe();
      expect(it.observation?.members[0]?.quota).toEqual({ bytes: 500 * MIB, source: 'metrics' });
    });

    test('is not taken from another member behind the same address', async () => {
      const readQuota: ReadQuota = async () => Promise.resolve({ memberId: '2', quotaBytes: 500 * MIB });
      const { look: probe, it } = createObserver(older, { readQuota });
      await probe();
      expect(it.observation?.members[0]?.quota).toEqual({ bytes: 2048 * MIB, source: 'default' });
    });
  });
});
