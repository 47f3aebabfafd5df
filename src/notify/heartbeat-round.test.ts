import { expect, onTestFinished, test } from 'vitest';
import { clusterConfig } from '../../test/support/daemon-fakes.ts';
import { startReceiver } from '../../test/support/network/receiver.ts';
import { findSharedHeartbeatWarnings } from '../config/heartbeats.ts';
import { HeartbeatRound } from './heartbeat-round.ts';

const { signal } = new AbortController();

const pinging = (name: string, url: string, enabled = true) =>
  clusterConfig({ name, backup: { enabled, heartbeatUrl: { origin: `file /${name}`, read: () => url } } });

test('a URL gets one ping when all its clusters have succeeded, and waits for no other cluster', async () => {
  const receiver = await startReceiver();
  onTestFinished(() => receiver.close());
  const [a, b, own] = [pinging('a', `${receiver.url}/ab`), pinging('b', `${receiver.url}/ab`), pinging('own', `${receiver.url}/own`)];
  const round = new HeartbeatRound([a, b, own, pinging('off', `${receiver.url}/own`, false)]);
  const pathsAfter = async (cluster: typeof a): Promise<unknown[]> => {
    await round.reportSuccess(cluster, signal);
    return receiver.heard.map(({ path }) => path);
  };
  expect(await pathsAfter(a)).toEqual([]);
  expect(await pathsAfter(own)).toEqual(['/own']);
  expect(await pathsAfter(b)).toEqual(['/own', '/ab']);
});

test('the warning about a shared URL names its clusters, but not the URL', () => {
  const url = 'http://127.0.0.1:1/s3cr3t';
  const others = [pinging('own', `${url}2`), pinging('off', url, false), clusterConfig({ name: 'c' }), clusterConfig({ name: 'd' })];
  expect(findSharedHeartbeatWarnings([pinging('a', url), ...others])).toEqual([]);
  const warnings = findSharedHeartbeatWarnings([pinging('a', url), pinging('b', url), ...others]);
  expect(warnings).toEqual([expect.stringContaining('clusters a and b have the same URL')]);
  expect(warnings[0]).not.toContain('s3cr3t');
});
