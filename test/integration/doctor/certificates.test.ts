// @programs etcd-3.6
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { checkConfiguredCertificates } from '../../../src/doctor/checks/certificates.ts';
import { runDoctor } from '../../../src/doctor/run-checks.ts';
import type { CheckReport, DoctorState } from '../../../src/doctor/types.ts';
import { program } from '../../../tools/programs.ts';
import { writeCertificates, type TestCertificates } from '../../support/network/certificates.ts';
import { startCluster, type Cluster } from '../../support/etcd/cluster.ts';
import type { Member } from '../../support/etcd/member.ts';
import { freePorts, startProcess, until, type Running } from '../../support/processes.ts';
import { product, type Product } from '../../support/product.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const HOUR_MS = 3_600_000;

let directory: string;
let certificates: TestCertificates;

beforeAll(() => {
  directory = temporaryDirectory('doctor-certificates');
  certificates = writeCertificates(directory, { clientCertRequired: true });
});

afterAll(() => removeDirectory(directory));

function configured(endpoints: readonly string[], tls: Readonly<Record<string, unknown>> = {}): Product {
  const { caFile, certFile, keyFile } = certificates.tls;
  return product({ directory, cluster: { endpoints }, clusterOptions: { tls: { caFile, certFile, keyFile, ...tls } } });
}

async function runCheck({ config, context }: Product, by: 'operator' | 'schedule' = 'operator', learned: DoctorState['learned'] = {}) {
  // With a metrics sample in the state, the doctor does not wait for a second sample.
  const { checks, memory } = await runDoctor(
    config.clusters['main']!,
    { by, checks: ['certificates'], memory: { figures: {}, learned } },
    context(),
  );
  return { report: checks[0]!, memory };
}

function writeExpired(name: string): { certFile: string; keyFile: string } {
  const [notBefore, notAfter] = [new Date(Date.now() - 300 * HOUR_MS), new Date(Date.now() - HOUR_MS)];
  return certificates.write(name, certificates.authority.issue({ commonName: name, names: ['127.0.0.1'], notBefore, notAfter }));
}

function untilServing(etcd: Pick<Running, 'output'>): Promise<void> {
  return until(
    () => etcd.output().includes('serving client traffic'),
    () => etcd.output(),
  );
}

describe('three members with TLS', () => {
  let cluster: Cluster;

  beforeAll(async () => {
    cluster = await startCluster({ minor: '3.6', members: 3, tls: certificates.tls });
  });

  afterAll(() => cluster.stop());

  test('have no findings, and the daemon does not probe their ports again for some hours', async () => {
    const { report, memory } = await runCheck(configured(cluster.endpoints), 'schedule');
    expect(report).toMatchObject({ verdict: 'ok', findings: [], gaps: [] });
    expect(report.measured).toMatch(/^3 certificates, the first expires on \d{4}-\d\d-\d\d \d\d:\d\d UTC, in 36[45]d/);
    expect(Object.keys(report.expiries ?? {}).toSorted()).toEqual(['ca', 'client', 'server']);

    const again = await runCheck(configured(cluster.endpoints), 'schedule', memory.learned);
    expect(again.report).toEqual(report);
    // A second probe of the ports would have changed the timestamp.
    expect(again.memory.learned).toEqual(memory.learned);
  });

  test('an expired certificate and one with a wrong name are reported, with steps to replace them', async () => {
    const [, second, third] = cluster.members;
    const { caFile } = certificates.tls;
    const restart = async (member: Member, { certFile, keyFile }: { certFile: string; keyFile: string }) => {
      const flags = [`--cert-file=${certFile}`, `--key-file=${keyFile}`, `--trusted-ca-file=${caFile}`, '--client-cert-auth'];
      await member.restart({ flags: [...flags, '--unsafe-no-fsync'], wait: false });
      await untilServing(member);
    };
    await restart(second!, writeExpired('expired'));
    await restart(
      third!,
      certificates.write('other', certificates.authority.issue({ commonName: 'other', names: ['m9.example', '10.0.0.9'] })),
    );
    const { report } = await runCheck(configured(cluster.endpoints));
    expect(report).toMatchObject({
      verdict: 'bad',
      findings: [
        {
          code: 'certificate-expired',
          subject: 'm2',
          measured: expect.stringMatching(/^the certificate of m2 \(client port\) expired on .* UTC, 1h ago$/),
          remedy: expect.stringContaining('expired.crt and its key. etcd needs no restart'),
        },
        {
          code: 'certificate-unfit',
          subject: 'm3',
          measured:
            'members or clients reject the certificate of m3 (client port): it is not valid for 127.0.0.1, only for m9.example, 10.0.0.9',
        },
      ],
    });
  });
});

describe.each(['TLS1.2', 'TLS1.3'])('a member whose certificates have all expired, with %s', (version) => {
  let endpoint: string;
  let peer: string;
  let etcd: Running;

  beforeAll(async () => {
    const [clientPort, peerPort] = await freePorts(2);
    endpoint = `https://127.0.0.1:${clientPort}`;
    peer = `https://127.0.0.1:${peerPort}`;
    const { certFile, keyFile } = writeExpired(`all-expired-${version}`);
    const { caFile } = certificates.tls;
    etcd = startProcess(program('etcd', '3.6'), [
      '--name=m1',
      `--data-dir=${join(directory, version)}`,
      `--listen-client-urls=${endpoint}`,
      `--advertise-client-urls=${endpoint}`,
      `--listen-peer-urls=${peer}`,
      `--initial-advertise-peer-urls=${peer}`,
      `--initial-cluster=m1=${peer}`,
      ...['', 'peer-'].flatMap((port) => [
        `--${port}cert-file=${certFile}`,
        `--${port}key-file=${keyFile}`,
        `--${port}trusted-ca-file=${caFile}`,
        `--${port}client-cert-auth`,
      ]),
      `--tls-max-version=${version}`,
    ]);
    await untilServing(etcd);
  });

  afterAll(() => etcd.stop());

  test('is reported for both ports, although both require a client certificate', async () => {
    const { report } = await runCheck(configured([endpoint], { insecureSkipVerify: true }));
    expect(report.findings).toMatchObject([
      {
        code: 'certificate-expired',
        measured: expect.stringMatching(/^the certificate of m1 \(client port\) and m1 \(peer port\) expired on/),
      },
    ]);
  });

  test('is reported even when no client can reach it', async () => {
    const { config, context } = configured([endpoint]);
    const report: CheckReport = await checkConfiguredCertificates(config.clusters['main']!, context());
    expect(report).toMatchObject({ verdict: 'bad', findings: [{ code: 'certificate-expired', subject: 'm1' }] });
  });
});

test('without TLS there is nothing to check', async () => {
  await using cluster = await startCluster({ minor: '3.6' });
  const { config, context } = product({ directory, cluster });
  const { checks } = await runDoctor(
    config.clusters['main']!,
    { by: 'operator', checks: ['certificates'], memory: { figures: {}, learned: {} } },
    context(),
  );
  expect(checks).toMatchObject([{ verdict: 'ok', measured: 'the cluster does not use TLS', gaps: [] }]);
});

test.each([
  ['https', 'http', 'client ports use TLS with self-signed certificates (--auto-tls)'],
  ['http', 'https', 'peer ports use TLS with self-signed certificates (--peer-auto-tls)'],
])('etcd with its own certificates, %s for clients and %s for peers, is said to use TLS', async (clientScheme, peerScheme, text) => {
  const [clientPort, peerPort] = await freePorts(2);
  const [endpoint, peer] = [`${clientScheme}://127.0.0.1:${clientPort}`, `${peerScheme}://127.0.0.1:${peerPort}`];
  const etcd = startProcess(program('etcd', '3.6'), [
    '--name=m1',
    `--data-dir=${join(directory, `auto-${clientScheme}`)}`,
    `--listen-client-urls=${endpoint}`,
    `--advertise-client-urls=${endpoint}`,
    `--listen-peer-urls=${peer}`,
    `--initial-advertise-peer-urls=${peer}`,
    `--initial-cluster=m1=${peer}`,
    '--auto-tls',
    '--peer-auto-tls',
  ]);
  try {
    await untilServing(etcd);
    const clusterOptions = clientScheme === 'https' ? { tls: { insecureSkipVerify: true } } : {};
    const warden = product({ directory, cluster: { endpoints: [endpoint] }, clusterOptions });
    const first = await runCheck(warden, 'schedule');
    const cached = await runCheck(warden, 'schedule', first.memory.learned);
    for (const { report } of [first, cached])
      expect(report).toMatchObject({ verdict: 'ok', measured: `${text}, which were not checked`, findings: [], gaps: [] });
  } finally {
    await etcd.stop();
  }
});

test('without a member and without settings, nothing is known about TLS', async () => {
  const [port] = await freePorts(1);
  const { report } = await runCheck(product({ directory, cluster: { endpoints: [`http://127.0.0.1:${port}`] } }));
  expect(report).toMatchObject({ verdict: 'unknown', measured: 'no certificate was found' });
});
