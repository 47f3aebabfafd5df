import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { fakeProcess } from '../../../test/support/fake-proc.ts';
import { readCurrentTimings } from '../checks/leadership.ts';
import { DEFAULT_RAFT_TIMINGS, roundsTo, timingsFor } from './timings.ts';

test("the heartbeat interval is about the slowest round trip, and the election timeout ten times that, within etcd's limits", () => {
  expect(timingsFor(0.002)).toEqual({ heartbeatMs: 100, electionMs: 1_000 });
  expect(timingsFor(0.23)).toEqual({ heartbeatMs: 250, electionMs: 2_500 });
  expect(timingsFor(9)).toEqual({ heartbeatMs: 5_000, electionMs: 50_000 });
});

test('the timings change in two rounds, so that no election times out between two heartbeats', () => {
  const far = { heartbeatMs: 250, electionMs: 2_500 };
  const heartbeat = (value: string) => [{ flag: 'heartbeat-interval', value }];
  const election = (value: string) => [{ flag: 'election-timeout', value }];
  expect(roundsTo(far, DEFAULT_RAFT_TIMINGS)).toEqual([election('2500'), heartbeat('250')]);
  expect(roundsTo(DEFAULT_RAFT_TIMINGS, far)).toEqual([heartbeat('100'), election('1000')]);
  expect(roundsTo(far, { heartbeatMs: 250, electionMs: 1_250 })).toEqual([election('2500')]);
  expect(roundsTo(far, far)).toEqual([]);
});

describe('the timings of a member on this host', () => {
  let proc: string;
  beforeEach(() => {
    proc = mkdtempSync(join(tmpdir(), 'etcd-warden-proc-'));
  });
  afterEach(() => rmSync(proc, { recursive: true }));

  function runs(pid: number, args: readonly string[], environment: readonly string[] = [], files = {}): void {
    fakeProcess(proc, pid, { argv: args, environment, files });
  }

  const CLIENT = 'https://10.0.0.1:2379';
  const find = () => {
    const member = { id: 1n, name: 'm1', peerUrls: [], clientUrls: [CLIENT], learner: false };
    const rest = { started: true, reachable: true, status: undefined, endpoint: undefined, askedAt: undefined };
    const unknown = { error: undefined, readMs: undefined, lag: undefined };
    return readCurrentTimings({ clusterId: 1n, members: [{ ...member, ...rest, ...unknown }] }, new AbortController().signal, proc);
  };

  test('come from its flags and environment variables, or are the etcd defaults', async () => {
    expect(await find()).toBeUndefined();
    runs(7, ['/usr/bin/other', `--advertise-client-urls=${CLIENT}`]);
    runs(8, ['/usr/bin/etcd', '--advertise-client-urls=https://10.9.9.9:2379', '--heartbeat-interval=900']);
    expect(await find()).toBeUndefined();
    runs(9, ['/usr/bin/etcd', '--name=m1', '--advertise-client-urls', `http://127.0.0.1:2379,${CLIENT}`]);
    expect(await find()).toEqual(DEFAULT_RAFT_TIMINGS);
    runs(9, ['etcd', '-heartbeat-interval', '200'], ['ETCD_NAME=m1', 'ETCD_ELECTION_TIMEOUT=3000', `ETCD_ADVERTISE_CLIENT_URLS=${CLIENT}`]);
    expect(await find()).toEqual({ heartbeatMs: 200, electionMs: 3_000 });
  });

  test('come from its configuration file alone, if it has one', async () => {
    const file = `name: m1\nadvertise-client-urls: ${CLIENT}\nheartbeat-interval: 500\nelection-timeout: 5000\n`;
    runs(9, ['etcd', '--config-file=/config', '--heartbeat-interval=100'], [], { config: file });
    expect(await find()).toEqual({ heartbeatMs: 500, electionMs: 5_000 });
    runs(9, ['etcd', '--config-file=/config'], [], { config: '- not\n- a table' });
    expect(await find()).toBeUndefined();
  });
});
