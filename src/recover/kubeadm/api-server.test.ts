import { once } from 'node:events';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer as createHttpsServer } from 'node:https';
import { type AddressInfo, connect, createServer, type Server } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import type { Command } from '../../step.ts';
import { createCa } from '../../../test/support/network/certificates.ts';
import { checkEndpoint, waitForApiServer } from './api-server.ts';
import { endpointUrlOf } from './client.ts';
import { newHostCommands } from '../next-steps.ts';

const { signal } = new AbortController();
const ca = createCa();
const issue = (): ReturnType<typeof ca.issue> => ca.issue({ commonName: 'kube-apiserver', names: ['127.0.0.1'] });

async function listen(server: Server): Promise<number> {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  return (server.address() as AddressInfo).port;
}

function startServer(
  address: string,
  { issued = issue(), readyz = (): string => 'ok', endpoint = (): string => '' } = {},
): Promise<number> {
  return listen(
    createHttpsServer({ cert: issued.certificate, key: issued.key }, ({ url }, response) => {
      if (url === '/readyz') {
        const body = readyz();
        response.writeHead(body === 'ok' ? 200 : 500).end(body);
      } else if (url === '/api') response.end(JSON.stringify({ serverAddressByClientCIDRs: [{ serverAddress: `${address}:6443` }] }));
      else response.end(JSON.stringify({ data: { ClusterConfiguration: `controlPlaneEndpoint: "${endpoint()}"` } }));
    }),
  );
}

/** Round robin. A port of 0 stands for a host that is gone. */
function startBalancer(...ports: readonly number[]): Promise<number> {
  let next = 0;
  return listen(
    createServer((client) => {
      const port = ports[next++ % ports.length]!;
      if (port === 0) return void client.destroy();
      const server = connect(port, '127.0.0.1');
      for (const socket of [client, server]) socket.on('error', () => undefined);
      client.pipe(server).pipe(client);
    }),
  );
}

function hostWith(port: number, server: string): string {
  const root = mkdtempSync(join(tmpdir(), 'api-server-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  mkdirSync(join(root, 'etc/kubernetes/manifests'), { recursive: true });
  const command = ['kube-apiserver', '--advertise-address=10.0.0.1', `--secure-port=${port}`];
  writeFileSync(join(root, 'etc/kubernetes/manifests/kube-apiserver.yaml'), JSON.stringify({ spec: { containers: [{ command }] } }));
  const cluster = { server, 'certificate-authority-data': Buffer.from(ca.certificate).toString('base64') };
  writeFileSync(join(root, 'etc/kubernetes/admin.conf'), JSON.stringify({ clusters: [{ name: 'kubernetes', cluster }] }));
  return root;
}

describe('waitForApiServer', () => {
  test("waits for this host's server, although the kubeconfig names a load balancer", async () => {
    const responses = ['[-]etcd failed: reason withheld', 'ok'];
    const root = hostWith(await startServer('10.0.0.1', { readyz: () => responses.shift()! }), 'https://127.0.0.1:1');
    await waitForApiServer({ root, timeoutMs: 10_000, signal });
    expect(responses).toEqual([]);
  });

  test('names the failing checks at the timeout', async () => {
    const readyz = (): string => '[+]ping ok\n[-]etcd failed: reason withheld\n[-]informer-sync failed: reason withheld\n';
    const root = hostWith(await startServer('10.0.0.1', { readyz }), 'https://127.0.0.1:1');
    await expect(waitForApiServer({ root, timeoutMs: 0, signal })).rejects.toThrow('these checks fail: etcd, informer-sync');
  });
});

describe('checkEndpoint', () => {
  test.each([
    { behind: ['own'], outcome: 'reaches', others: [] },
    { behind: ['other'], outcome: 'other', others: ['10.0.0.2:6443'] },
    { behind: ['own', 'other'], outcome: 'sometimes', others: ['10.0.0.2:6443'] },
    { behind: ['own', 'same certificate'], outcome: 'sometimes', others: ['10.0.0.3:6443'] },
    { behind: ['same address'], outcome: 'other', others: ['10.0.0.1:6443'] },
    { behind: ['own', 'gone'], outcome: 'sometimes', others: [] },
    { behind: ['gone'], outcome: 'unreachable', others: [] },
  ])('reports $outcome for a load balancer of $behind', async ({ behind, outcome, others }) => {
    const issued = issue();
    const ports: Record<string, number> = {
      own: await startServer('10.0.0.1', { issued, endpoint: () => `127.0.0.1:${balancer}` }),
      other: await startServer('10.0.0.2'),
      'same certificate': await startServer('10.0.0.3', { issued }),
      'same address': await startServer('10.0.0.1'),
      gone: 0,
    };
    const balancer: number = await startBalancer(...behind.map((name) => ports[name]!));
    const check = await checkEndpoint({ root: hostWith(ports['own']!, 'https://127.0.0.1:1'), signal });
    expect(check).toMatchObject({ outcome, others, endpoint: `https://127.0.0.1:${balancer}`, source: 'controlPlaneEndpoint' });
  });

  test("reports none if clients use this host's own address", async () => {
    const root = hostWith(await startServer('10.0.0.1'), 'https://10.0.0.1:6443');
    expect(await checkEndpoint({ root, signal })).toMatchObject({ outcome: 'none', source: 'kubeconfig' });
  });

  test('an endpoint without a port has that of the API server', () => {
    expect(['lb', 'lb:443', 'fd00::1', '[fd00::1]:443'].map((endpoint) => endpointUrlOf(endpoint, 6443))).toEqual([
      'https://lb:6443',
      'https://lb:443',
      'https://[fd00::1]:6443',
      'https://[fd00::1]:443',
    ]);
  });
});

test('the steps for new hosts quote node names, and have no join without a controlPlaneEndpoint', () => {
  const commandsOf = (hasEndpoint: boolean): Command[] =>
    newHostCommands({ here: 'n1', lost: ['n 2'], hasEndpoint }).flatMap((step) => step.commands);
  expect(commandsOf(false)).toEqual(["kubectl --kubeconfig /etc/kubernetes/admin.conf delete node --ignore-not-found 'n 2'"]);
  expect(commandsOf(true).at(-1)).toContain('kubeadm token create --print-join-command');
});
