import { describe, expect, test } from 'vitest';
import { expiriesOf, evaluateCertificates } from './evaluate.ts';
import type { ObservedCertificate } from './chain.ts';

const HOUR = 3_600_000;
const DAY = 24 * HOUR;
const NOW = Date.UTC(2026, 5, 1);

/** Builds a certificate with the lifetime `life`, of which `left` remains. */
function seen(life: number, left: number, part: Partial<ObservedCertificate> = {}): ObservedCertificate {
  const { kind = 'server', member = 'm1' } = part;
  const untilMs = NOW + left;
  return {
    kind,
    member,
    place: 'https://10.0.0.1:2379',
    subject: 'node-1',
    issuer: 'our CA',
    fingerprint: `${kind} ${member} ${untilMs}`,
    fromMs: untilMs - life,
    untilMs,
    ...part,
  };
}

const evaluate = (...certificates: ObservedCertificate[]) => evaluateCertificates(certificates, { nowMs: NOW });
const codes = (...certificates: ObservedCertificate[]) => evaluate(...certificates).map(({ code }) => code.replace('certificate-', ''));

test('a certificate of --auto-tls is renewed by a restart without its files', () => {
  const [finding] = evaluate(seen(365 * DAY, DAY, { subject: 'O=etcd', issuer: 'O=etcd' }));
  expect(finding?.remedy).toMatch(/^Remove fixtures\/client from the data directory of m1, and restart etcd/);
});

describe('expiry warning thresholds', () => {
  test.each([
    ['a year, as from kubeadm', 365 * DAY, 31 * DAY, []],
    ['a year, as from kubeadm', 365 * DAY, 29 * DAY, ['expires-soon']],
    ['a year, as from kubeadm', 365 * DAY, 7 * DAY, ['expires-very-soon']],
    ['a year, as from kubeadm', 365 * DAY, -1, ['expired']],
    ['90 days, renewed when 30 are left', 90 * DAY, 8 * DAY, []],
    ['90 days, renewed when 30 are left', 90 * DAY, 7 * DAY, ['expires-soon']],
    ['a day, renewed when 8 hours are left', DAY, 3 * HOUR, []],
    ['a day, renewed when 8 hours are left', DAY, HOUR, ['expires-soon']],
    ['a day, renewed when 8 hours are left', DAY, HOUR / 4, ['expires-very-soon']],
    ['ten years', 3650 * DAY, 60 * DAY, []],
    ['a year, valid from tomorrow', 365 * DAY, 366 * DAY, ['not-yet-valid']],
  ])('%s', (_, life, left, expected) => expect(codes(seen(life, left))).toEqual(expected));

  test('a ten-year CA is reported half a year ahead, because all members and clients must trust its successor', () => {
    const ca = (left: number) => seen(3650 * DAY, left, { kind: 'ca', member: undefined, subject: 'etcd-ca' });
    expect(codes(ca(181 * DAY))).toEqual([]);
    expect(codes(ca(179 * DAY))).toEqual(['expires-soon']);
    expect(codes(ca(40 * DAY))).toEqual(['expires-very-soon']);
  });
});

test('a certificate that only etcd-warden rejects does not need to be reissued', () => {
  const unfit = 'it was signed by a, which /b.crt does not contain';
  const [ours] = evaluate(seen(365 * DAY, 300 * DAY, { member: undefined, unfit, place: 'https://10.0.0.1:2379' }));
  expect(ours).toMatchObject({
    code: 'certificate-unfit',
    measured: `etcd-warden rejects the certificate of https://10.0.0.1:2379 (client port): ${unfit}`,
    remedy: expect.stringContaining('`tls.caFile` (--cacert)') as string,
  });
  const [theirs] = evaluate(seen(365 * DAY, 300 * DAY, { unfit }));
  expect(theirs).toMatchObject({
    code: 'certificate-unfit',
    measured: expect.stringMatching(/^members or clients reject the certificate of m1/),
  });
  expect(theirs).not.toHaveProperty('remedy');
});

test('certificates with the same problem form one finding, ordered by expiry and listed once each', () => {
  const shared = { fingerprint: 'shared' };
  const findings = evaluate(
    seen(365 * DAY, 20 * DAY, shared),
    seen(365 * DAY, 20 * DAY, { ...shared, kind: 'peer' }),
    seen(365 * DAY, 12 * DAY, { member: 'm2' }),
    seen(365 * DAY, 300 * DAY, { member: 'm3' }),
  );
  expect(findings).toMatchObject([
    {
      code: 'certificate-expires-soon',
      subject: 'm1, m2',
      measured: 'the certificate of m2 (client port) expires on 2026-06-13 00:00 UTC, in 12d',
      evidence: ['the certificate of m1 (client port) and m1 (peer port) expires on 2026-06-21 00:00 UTC, in 20d'],
      remedy:
        'Replace the files of --cert-file and --key-file, and of --peer-cert-file and --peer-key-file on m2, m1 before 2026-06-13. etcd needs no restart, because it reads them for each new connection.',
    },
  ]);
});

describe('the remedy fits the platform that the certificates indicate', () => {
  const kubeadm = { issuer: 'etcd-ca', subject: 'cp-1' };
  const RENEW_ALL = ['kubeadm certs renew all', expect.stringContaining('kube-apiserver')];
  const inFile = (path: string, flag: string) => ({ place: path, file: { path, flag, ofApiServer: !flag.includes('etcd') } });
  const apiServer = (path: string, flag: string) => seen(365 * DAY, -DAY, { kind: 'apiserver', member: undefined, ...inFile(path, flag) });

  test("kubeadm's certificates of etcd, of the API server and of etcd-warden are one finding with one step", () => {
    const findings = evaluate(
      seen(365 * DAY, -DAY, { ...kubeadm, file: inFile('/etc/kubernetes/pki/etcd/server.crt', 'cert-file').file }),
      seen(365 * DAY, -DAY, { ...kubeadm, kind: 'client', member: undefined, place: '/etc/kubernetes/pki/etcd/healthcheck-client.crt' }),
      apiServer('/etc/kubernetes/pki/apiserver-etcd-client.crt', 'etcd-certfile'),
    );
    expect(findings).toMatchObject([
      { evidence: { length: 2 }, steps: [{ where: 'm1 (10.0.0.1)', commands: RENEW_ALL, notes: { length: 1 } }] },
    ]);
  });

  test("kubeadm cannot renew the API server's certificate for an external etcd", () => {
    const [finding] = evaluate(apiServer('/etc/kubernetes/pki/apiserver-etcd-client.crt', 'etcd-certfile'));
    expect(finding?.steps?.[0]?.notes).toContainEqual(expect.stringContaining('external etcd'));
  });

  test('files that no platform renews are listed in one remedy, with the restart of the API server', () => {
    const peer = seen(365 * DAY, -DAY, { kind: 'peer', ...inFile('/ssl/peer.pem', 'peer-cert-file') });
    expect(evaluate(peer, apiServer('/ssl/kubernetes.pem', 'etcd-certfile'))).toMatchObject([
      { remedy: expect.stringMatching(/^Replace \/ssl\/peer.pem, \/ssl\/kubernetes.pem and their keys. Then restart the API server/) },
    ]);
  });

  test('kubeadm renews the certificates on each host, without an etcd restart', () => {
    const [finding] = evaluate(
      seen(365 * DAY, -DAY, kubeadm),
      seen(365 * DAY, -DAY, { ...kubeadm, kind: 'peer' }),
      seen(365 * DAY, -DAY, { ...kubeadm, kind: 'peer', member: 'm2', place: 'https://[fd00::2]:2380' }),
    );
    expect(finding?.steps).toEqual([
      expect.objectContaining({ where: 'm1 (10.0.0.1)', commands: RENEW_ALL }),
      expect.objectContaining({ where: 'm2 (fd00::2)', commands: RENEW_ALL }),
    ]);
  });

  test('Kubespray has a CA with the same name, but renews differently', () => {
    expect(evaluate(seen(365 * DAY, -DAY, { issuer: 'etcd-ca', subject: 'etcd-member-node1' }))[0]?.steps).toBeUndefined();
  });

  test('RKE2 and k3s renew on restart', () => {
    const old = seen(365 * DAY, -DAY, { issuer: 'etcd-server-ca@1749726675', subject: 'etcd-server' });
    const commands = (files: string[]) => evaluateCertificates([old], { nowMs: NOW, files })[0]?.steps?.[0]?.commands;
    expect(commands(['/var/lib/rancher/k3s/server/tls/etcd/client.crt'])).toEqual(['systemctl restart k3s']);
    expect(commands(['/var/lib/rancher/rke2/server/tls/etcd/client.crt'])).toEqual(['systemctl restart rke2-server']);
    expect(commands(['/etc/etcd-warden/client.crt'])?.[0]).toMatch('systemctl restart rke2-server');
  });

  test('the etcd-warden client certificate can be renewed with kubeadm too', () => {
    const own = { ...kubeadm, kind: 'client', member: undefined } as const;
    const [finding] = evaluate(seen(365 * DAY, DAY, { ...own, place: '/etc/kubernetes/pki/etcd/healthcheck-client.crt' }));
    expect(finding).toMatchObject({
      subject: '/etc/kubernetes/pki/etcd/healthcheck-client.crt',
      steps: [{ commands: RENEW_ALL }],
    });
    expect(evaluate(seen(365 * DAY, DAY, { ...own, place: '/etc/warden.crt' }))[0]?.remedy).toMatch(
      /^Replace \/etc\/warden\.crt and its key/,
    );
  });
});

test('metrics report the earliest expiry of each kind', () => {
  const all = [seen(DAY, 3 * HOUR), seen(DAY, HOUR, { member: 'm2' }), seen(DAY, 2 * HOUR, { kind: 'peer' })];
  expect(expiriesOf(all)).toEqual({ server: NOW + HOUR, peer: NOW + 2 * HOUR });
});
