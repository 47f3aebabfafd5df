// @programs etcd
import { expect, test } from 'vitest';
import { probeEndpoints } from '../../../src/etcd/cluster/address-probes.ts';
import { minorsUnderTest } from '../../../tools/programs.ts';
import { startCluster } from '../../support/etcd/cluster.ts';

const { signal } = new AbortController();

/**
 * The peer ports may require a certificate that this host does not have. Then only the client endpoints can be queried,
 * and they may require authentication.
 */
test.each(minorsUnderTest())(
  'an etcd %s cluster with authentication is detected at its client endpoints with valid credentials',
  async (minor) => {
    await using running = await startCluster({ minor, auth: true });
    const [member] = running.members;
    const { clusterId } = await member!.status();
    const limits = { signal, timeoutMs: 5_000 };
    const [observation, ...others] = await probeEndpoints(running.access(), limits);
    expect(others).toEqual([]);
    expect(observation).toMatchObject({ clusterId, peerUrls: [member!.peer], started: [member!.peer] });
    // etcd 3.4.23 also responds to unauthenticated clients.
    expect(await probeEndpoints(running.access({ user: undefined, password: undefined }), limits)).toHaveLength(minor === '3.4' ? 1 : 0);
    const wrongUser = running.access({ user: 'nobody', password: () => 'wrong' });
    expect(await probeEndpoints(wrongUser, limits)).toHaveLength(minor === '3.4' ? 1 : 0);
  },
);
