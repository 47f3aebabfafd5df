import { once } from 'node:events';
import { createServer as createHttp } from 'node:http';
import { createServer as createHttps } from 'node:https';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createServer as createTcp, type AddressInfo, type Server } from 'node:net';
import { afterAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { createCa } from '../../test/support/network/certificates.ts';
import { newCluster, parseInitialCluster } from './build/identity.ts';
import { probePeers, resolvesToThisHost, type EndpointObservation, type PeerObservation } from '../etcd/cluster/address-probes.ts';
import { checkRunningMembers, findRunningMembers, evaluateRunningMembers } from './running-members.ts';

const { signal } = new AbortController();
const limits = { signal, timeoutMs: 100 };
const THREE = newCluster(parseInitialCluster('m1=http://10.0.0.1:2380,m2=http://10.0.0.2:2380,m3=http://10.0.0.3:2380'), 'restore-1');
const OTHER = 0xabcn;

const peer = (index: number, clusterId?: bigint): PeerObservation => ({
  member: `m${index}`,
  url: `http://10.0.0.${index}:2380`,
  clusterId,
  started: [],
  ...(clusterId === undefined ? { why: 'connection closed' } : {}),
});
const endpoint = (index: number, clusterId: bigint): EndpointObservation => ({
  endpoint: `http://10.0.0.${index}:2379`,
  clusterId,
  peerUrls: [`http://10.0.0.${index}:2380`],
  started: [],
});

describe('evaluating what runs at the addresses of the new cluster', () => {
  const evaluate = (
    peers: readonly PeerObservation[],
    endpoints: readonly EndpointObservation[] = [],
    ownUrls: readonly string[] = [],
  ): ReturnType<typeof evaluateRunningMembers> => evaluateRunningMembers(THREE, ['m3'], { peers, endpoints, ownUrls });

  test('there is no note if nothing responds, as after a disaster', () => {
    expect(evaluate([])).toEqual({ foreign: [], notes: [] });
  });

  test('a quorum of a different cluster causes a refusal that suggests `member replace`', () => {
    const { refusal } = evaluate([peer(1, OTHER), peer(2, OTHER)]);
    expect(refusal).toMatchObject({
      code: 'refused',
      message: `2 of 3 members are already running: m1 at http://10.0.0.1:2380 in cluster abc, m2 at http://10.0.0.2:2380 in cluster abc; this restore would create cluster ${THREE.clusterId.toString(16)}`,
      hint: expect.stringContaining('`etcd-warden member replace m3`'),
    });
  });

  test('a quorum is detected through the client endpoints when the peers require a certificate', () => {
    expect(evaluate([peer(1), peer(2)], [endpoint(1, OTHER), endpoint(2, OTHER)]).refusal?.code).toBe('refused');
    // A member that responds at both its peer URL and its client endpoint counts once.
    expect(evaluate([peer(1, OTHER)], [endpoint(1, OTHER)]).refusal).toBeUndefined();
  });

  test('less than a quorum gets a note', () => {
    expect(evaluate([peer(1, OTHER)])).toEqual({
      foreign: [],
      notes: ['m1 at http://10.0.0.1:2380 in cluster abc is still running: stop it before you start a member of the new cluster'],
    });
  });

  test('members of the same restore that already run on other hosts get no note', () => {
    expect(evaluate([peer(1, THREE.clusterId), peer(2, THREE.clusterId)], [endpoint(1, THREE.clusterId)])).toEqual({
      foreign: [],
      notes: [],
    });
  });

  test('a member that already ran in the new cluster is refused, because it would lose acknowledged writes', () => {
    const started = ['http://10.0.0.1:2380', 'http://10.0.0.3:2380'];
    for (const { refusal } of [
      evaluate([{ ...peer(1, THREE.clusterId), started }]),
      evaluate([], [{ ...endpoint(1, THREE.clusterId), started }]),
    ])
      expect(refusal).toMatchObject({
        code: 'refused',
        message: expect.stringContaining('m3 was already started in cluster'),
        hint: expect.stringContaining('`etcd-warden member replace m3`'),
      });
    // Having run in a different cluster does not matter, and in the new cluster m3 has not been started yet.
    expect(evaluate([{ ...peer(1, OTHER), started }]).refusal).toBeUndefined();
    expect(evaluate([{ ...peer(1, THREE.clusterId), started: started.slice(0, 1) }]).refusal).toBeUndefined();
  });

  test('a cluster that the store has accepted is not called the source of the data', () => {
    const { notes } = evaluateRunningMembers(THREE, ['m3'], { peers: [], endpoints: [endpoint(9, OTHER)], ownUrls: [] }, ['def', 'abc']);
    expect(notes).toEqual([expect.stringContaining('cluster abc, which this data or a backup in its store comes from')]);
  });

  test('an unknown process and a different cluster get notes', () => {
    expect(evaluate([peer(2)], [endpoint(9, OTHER)])).toEqual({
      foreign: ['http://10.0.0.9:2379'],
      notes: [
        'a process is listening at http://10.0.0.2:2380, the peer URL of m2, but does not report a cluster ID: connection closed',
        'cluster abc responds at http://10.0.0.9:2379, but uses none of these peer URLs: the restore does not stop or change it',
      ],
    });
  });

  test.each([
    [undefined, 'a process is listening on this host at http://10.0.0.3:2380, the peer URL of m3'],
    [OTHER, 'a member of cluster abc is listening on this host'],
    [THREE.clusterId, 'the same restore was already run and the member was started'],
  ])("the restore is refused if a process listens at the target's peer URL on this host (%#)", (clusterId, message) => {
    expect(evaluate([peer(3, clusterId)], [], ['http://10.0.0.3:2380']).refusal).toMatchObject({
      code: 'refused',
      message: expect.stringContaining(message),
    });
  });

  test('the member of a single-member cluster cannot be replaced, only stopped', () => {
    const one = newCluster(parseInitialCluster('m1=http://10.0.0.1:2380'), 'restore-1');
    expect(evaluateRunningMembers(one, ['m1'], { peers: [peer(1, OTHER)], endpoints: [], ownUrls: [] }).refusal).toMatchObject({
      code: 'refused',
      message: expect.stringMatching(/^the member is already running: m1/),
      hint: expect.stringContaining('stop that etcd first'),
    });
  });
});

describe('probing', () => {
  const servers: Server[] = [];
  afterAll(() => servers.forEach((server) => server.close()));

  async function listen(server: Server): Promise<string> {
    servers.push(server);
    await once(server.listen(0, '127.0.0.1'), 'listening');
    return `127.0.0.1:${(server.address() as AddressInfo).port}`;
  }

  function fakePeer(clusterId: string, list: unknown = []): Server {
    return createHttp((request, response) => {
      if (request.url === '/members') response.setHeader('X-Etcd-Cluster-ID', clusterId);
      response.end(typeof list === 'string' ? list : JSON.stringify(list));
    });
  }

  async function probe(url: string, timeoutMs = 10_000): Promise<PeerObservation | undefined> {
    const [observation] = await probePeers([{ name: 'm1', peerUrls: [url] }], undefined, { signal, timeoutMs });
    return observation;
  }

  test('a member reports its cluster ID', async () => {
    const url = `http://${await listen(fakePeer('cdf818194e3a8c32'))}`;
    expect(await probe(url)).toEqual({ member: 'm1', url, clusterId: 0xcdf818194e3a8c32n, members: [], started: [] });
  });

  test('a process counts as listening even if it is not etcd, closes the connection, never responds or does not speak TLS', async () => {
    const notEtcd = await listen(createHttp((_, response) => response.writeHead(418).end()));
    expect(await probe(`http://${notEtcd}`)).toMatchObject({
      clusterId: undefined,
      why: 'HTTP status 418, not a response from an etcd member',
    });
    expect(await probe(`https://${notEtcd}`)).toMatchObject({ clusterId: undefined });
    const hanging = await listen(createTcp((socket) => socket.destroy()));
    expect(await probe(`http://${hanging}`)).toMatchObject({ clusterId: undefined });
    // The time runs out once the request has arrived, however long connecting takes.
    const deadline = new AbortController();
    const timeout = vi.spyOn(AbortSignal, 'timeout').mockReturnValue(deadline.signal);
    onTestFinished(() => timeout.mockRestore());
    const expire = () => deadline.abort(new DOMException('timed out', 'TimeoutError'));
    const unresponsive = await listen(createTcp((socket) => socket.on('error', () => undefined).on('data', expire)));
    expect(await probe(`http://${unresponsive}`, 100)).toMatchObject({ why: 'no response within 100 ms' });
    expect(timeout).toHaveBeenCalledExactlyOnceWith(100);
  });

  test('members that have published their client URLs count as started', async () => {
    const list = [
      { peerURLs: ['http://a:1', 'http://b:1'], clientURLs: ['http://a:2'] },
      { peerURLs: ['http://c:1'], clientURLs: [] },
      { peerURLs: ['http://d:1'] },
      { clientURLs: ['http://e:2'] },
      null,
    ];
    expect((await probe(`http://${await listen(fakePeer('abc', list))}`))?.started).toEqual(['http://a:1', 'http://b:1']);
    for (const malformed of ['{"no":"list"}', 'no JSON', 'x'.repeat(200_000)])
      expect(await probe(`http://${await listen(fakePeer('abc', malformed))}`)).toMatchObject({ clusterId: 0xabcn, started: [] });
  });

  test('a peer port that requires a certificate gets our certificate if the files exist, and the server certificate is not verified', async () => {
    const directory = mkdtempSync(join(tmpdir(), 'live-'));
    try {
      const ca = createCa();
      const { certificate: cert, key } = ca.issue({ commonName: 'm1', names: ['elsewhere.example'] });
      const server = createHttps({ cert, key, ca: ca.certificate, requestCert: true, rejectUnauthorized: true }, (_, response) => {
        response.setHeader('X-Etcd-Cluster-ID', 'abc').end('[]');
      });
      const url = `https://${await listen(server)}`;
      const [certFile, keyFile] = [join(directory, 'cert.pem'), join(directory, 'key.pem')];
      const members = [{ name: 'm1', peerUrls: [url], id: 1n }];
      // The files were lost with the cluster, or do not exist yet.
      for (const tls of [undefined, { certFile, keyFile }]) {
        const [observation] = await probePeers(members, tls, { signal, timeoutMs: 10_000 });
        expect(observation).toMatchObject({ url, clusterId: undefined, why: expect.stringMatching(/./) });
      }
      writeFileSync(certFile, cert);
      writeFileSync(keyFile, key);
      expect(await probePeers(members, { certFile, keyFile }, { signal, timeoutMs: 10_000 })).toMatchObject([{ clusterId: 0xabcn }]);
    } finally {
      rmSync(directory, { recursive: true });
    }
  });

  test('a closed port yields no result, without waiting', async () => {
    const server = fakePeer('1');
    const address = await listen(server);
    await new Promise((resolve) => server.close(resolve));
    expect(await probe(`http://${address}`)).toBeUndefined();
  });

  test('a running single-member cluster on this host blocks the restore, and an aborted caller does not wait', async () => {
    const address = await listen(fakePeer('abc'));
    const cluster = newCluster(parseInitialCluster(`m1=http://${address}`), 'restore-1');
    const access = {
      name: 'x',
      endpoints: [`http://${address}`],
      requestTimeoutMs: 50,
      dialTimeoutMs: 50,
      streamIdleTimeoutMs: 50,
      discover: false,
    };
    const options = { cluster, targets: ['m1'], access: undefined, signal };
    expect(await checkRunningMembers(options)).toMatchObject({
      refusal: { code: 'refused' },
      ifStopped: expect.stringMatching(/^the plan stops/),
    });
    expect(await checkRunningMembers({ ...options, cluster: { ...cluster, clusterId: 0xabcn }, targets: [] })).toEqual({
      foreign: [],
      notes: [],
      running: true,
      found: expect.objectContaining({ listening: false }),
    });
    // The server is not etcd, so it does not respond to Status.
    expect(await findRunningMembers({ ...options, access })).toMatchObject({ endpoints: [], ownUrls: [`http://${address}`] });
    await expect(checkRunningMembers({ ...options, signal: AbortSignal.abort(new Error('enough')) })).rejects.toThrow('enough');
  });

  test('URLs of this host are recognized', async () => {
    expect(await resolvesToThisHost('http://localhost:2380', limits)).toBe(true);
    expect(await resolvesToThisHost('http://[::1]:2380', limits)).toBe(true);
    expect(await resolvesToThisHost('http://192.0.2.77:2380', limits)).toBe(false);
    expect(await resolvesToThisHost('http://no-such-host.invalid:2380', limits)).toBe(false);
  });
});
