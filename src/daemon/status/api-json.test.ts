import { describe, expect, test } from 'vitest';
import { clusterStatus } from '../../../test/support/daemon-fakes.ts';
import { memberOf, memberView, clusterViewOf } from '../../../test/support/etcd/membership.ts';
import type { MemberStatus } from '../../etcd/types.ts';
import { memberSection } from '../../http/page/cluster.ts';
import type { ClusterStatus } from '../cluster/controller.ts';
import { pageModel } from './page-model.ts';
import { statusJson } from './api-json.ts';

const NOW = Date.parse('2026-11-22T12:00:00Z');

function clusterJson(status: ClusterStatus): Record<string, unknown> {
  const parts = {
    version: '1',
    configLoadedMs: NOW,
    ready: { ready: true, reasons: [], clusters: {} },
    clusters: [status],
    jobs: [],
    stuck: [],
  };
  return (JSON.parse(JSON.stringify(statusJson(parts))) as { clusters: { prod: Record<string, unknown> } }).clusters.prod;
}

describe('the status of a cluster in the API', () => {
  test('has null for unknown values', () => {
    expect(clusterJson(clusterStatus(undefined))).toMatchObject({
      maintenance: { enabled: true, running: null, next: null, last: null, error: null },
      etcd: null,
    });
  });

  test('has the last, the last successful and the last failed drill of each store', () => {
    const succeeded = {
      atMs: NOW,
      id: 'a',
      outcome: 'ok',
      level: 'started',
      recoveryMs: 1500,
      keyCount: 9,
      sampled: 3,
      etcd: '3.6.16',
      pointInTime: { base: 'a', revision: '7' },
    } as const;
    const failed = { atMs: NOW - 1000, id: 'b', outcome: 'failed', reason: 'page 7' } as const;
    const stores = [{ store: 'local', firstMs: NOW, last: succeeded, sound: succeeded, failed }];
    const drills = { enabled: true, maxAgeMs: 3_600_000, nextMs: NOW, running: 'local', stores };
    const nothing = { level: null, recoveryMs: null, keyCount: null, sampled: null, etcd: null, pointInTime: null };
    const success = { time: '2026-11-22T12:00:00.000Z', id: 'a', outcome: 'ok', reason: null };
    const stats = {
      level: 'started',
      recoveryMs: 1500,
      keyCount: 9,
      sampled: 3,
      etcd: '3.6.16',
      pointInTime: { base: 'a', revision: '7' },
    };
    expect(clusterJson(clusterStatus(undefined, { drills }))['drills']).toEqual({
      enabled: true,
      running: 'local',
      next: '2026-11-22T12:00:00.000Z',
      maxAgeSeconds: 3600,
      stores: [
        {
          store: 'local',
          last: { ...success, ...stats },
          lastSuccess: { ...success, ...stats },
          lastFailure: { time: '2026-11-22T11:59:59.000Z', id: 'b', outcome: 'failed', reason: 'page 7', ...nothing },
        },
      ],
    });
    expect(clusterJson(clusterStatus(undefined))['drills']).toMatchObject({ running: null, next: null });
  });

  test('has the current and the last maintenance round', () => {
    const maintenance: ClusterStatus['maintenance'] = {
      enabled: true,
      signals: undefined,
      running: { sinceMs: NOW, cause: 'no-space', step: 'defrag', subject: 'm2' },
      nextMs: NOW + 60_000,
      last: {
        atMs: NOW,
        cause: 'threshold',
        outcome: 'refused',
        actions: [{ action: 'compact', member: undefined, tookMs: 7, revision: '18446744073709551615', message: 'compacted' }],
        refusals: [{ rule: 'cooldown', member: undefined, message: 'an hour ago' }],
        failure: undefined,
        next: 'defrag',
        noSpace: false,
        againMs: undefined,
        last: {},
      },
      error: { atMs: NOW, code: 'locked', message: 'another process', hint: undefined },
    };
    expect(clusterJson(clusterStatus(undefined, { maintenance }))['maintenance']).toEqual({
      enabled: true,
      running: { cause: 'no-space', since: '2026-11-22T12:00:00.000Z', step: 'defrag', subject: 'm2' },
      next: '2026-11-22T12:01:00.000Z',
      last: {
        time: '2026-11-22T12:00:00.000Z',
        cause: 'threshold',
        outcome: 'refused',
        actions: [{ action: 'compact', tookMs: 7, revision: '18446744073709551615', message: 'compacted' }],
        next: 'defrag',
        refusals: [{ rule: 'cooldown', member: null, message: 'an hour ago', hint: null }],
        failure: null,
      },
      error: { time: '2026-11-22T12:00:00.000Z', code: 'locked', message: 'another process', hint: null },
    });
  });

  test('does not report a lost quorum if only learners respond', () => {
    const learner = memberView(4n, { learner: true });
    const view = clusterViewOf([learner], { quorum: false, listed: undefined });
    const members = [{ status: learner.status!, quota: { bytes: undefined, source: 'default' } as const }];
    const status = clusterStatus(undefined, { observation: { view, members, alarms: [], crossings: [] } });
    expect(clusterJson(status)['etcd']).toMatchObject({ quorum: null });
    const { clusters } = pageModel({ version: '1', nowMs: NOW, findings: [], clusters: [status], jobs: [] });
    expect(memberSection(clusters[0]!.etcd!).markup).not.toContain('quorum');
  });

  test('has members with their quotas, alarms and a forecast', () => {
    const status: MemberStatus = {
      endpoint: 'http://m1:2379',
      clusterId: 0xabcn,
      memberId: 0xf00dn,
      name: 'm1',
      role: 'leader',
      leader: 0xf00dn,
      version: '3.6.16',
      storageVersion: '3.6.0',
      dbSize: 300,
      dbSizeInUse: 200,
      dbSizeQuota: 1000,
      raftIndex: 1n,
      raftAppliedIndex: 1n,
      raftTerm: 1n,
      revision: 2n ** 62n,
      alarms: [],
    };
    const observation: ClusterStatus['observation'] = {
      view: clusterViewOf([memberOf(status), memberOf(undefined, { name: 'm2', endpoint: 'http://m2:2379' })], {
        clusterId: 0xabcn,
        quorum: true,
      }),
      members: [{ status, quota: { bytes: 1000, source: 'status' } }],
      alarms: [
        { type: 'NOSPACE', memberId: 'f00d' },
        { type: 'CORRUPT', memberId: '0' },
      ],
      crossings: [{ what: 'no-space', member: undefined, message: 'the NOSPACE alarm is active' }],
    };
    const forecast = { member: 'f00d', bytesPerDay: 100, reachedMs: NOW + 7 * 86_400_000 };
    expect(clusterJson(clusterStatus(undefined, { observation, forecast }))['etcd']).toEqual({
      clusterId: 'abc',
      quorum: true,
      alarms: [
        { type: 'NOSPACE', id: 'f00d', name: 'm1' },
        { type: 'CORRUPT', id: '0', name: null },
      ],
      crossed: [{ what: 'no-space', member: null, message: 'the NOSPACE alarm is active' }],
      forecast: { id: 'f00d', name: 'm1', bytesPerDay: 100, quotaReached: '2026-11-29T12:00:00.000Z' },
      members: [
        {
          endpoint: 'http://m1:2379',
          name: 'm1',
          id: 'f00d',
          role: 'leader',
          version: '3.6.16',
          dbSize: 300,
          dbSizeInUse: 200,
          quota: 1000,
          quotaSource: 'status',
          revision: '4611686018427387904',
          error: null,
        },
        { endpoint: 'http://m2:2379', name: 'm2', error: 'refused' },
      ],
    });
  });

  test('has the findings of the last doctor run, and the leader changes', () => {
    const findings = [{ code: 'certificate-expired', measured: 'of m1' }] as const;
    const checks = [{ check: 'certificates', verdict: 'bad', measured: 'read 3', findings, gaps: ['m2 is down'] }] as const;
    const doctorRun = { cluster: 'prod', atMs: NOW, checks, memory: { learned: {} } };
    const newest = { atMs: NOW, from: 'm1', to: 'm2', term: '7', planned: false };
    expect(clusterJson(clusterStatus(undefined, { doctorRun, leaderChanges: { hour: 1, day: 2, newest } }))).toMatchObject({
      examination: {
        time: '2026-11-22T12:00:00.000Z',
        verdict: 'bad',
        checks: [{ check: 'certificates', verdict: 'bad', measured: 'read 3', gaps: ['m2 is down'] }],
        findings: [{ code: 'certificate-expired', verdict: 'bad', subject: null, measured: 'of m1', remedy: 'Renew the certificate.' }],
      },
      leaderChanges: { lastHour: 1, lastDay: 2, newest: { time: '2026-11-22T12:00:00.000Z', from: 'm1', to: 'm2', term: '7' } },
    });
    expect(clusterJson(clusterStatus(undefined))).toMatchObject({ examination: null, leaderChanges: { lastDay: 0, newest: null } });
  });
});
