/** The servers and hosts of one installation. Its configuration gets their addresses, paths and credentials, and a webhook. */
import { mkdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { loadConfig } from '../../../src/config/load/load.ts';
import type { Config } from '../../../src/config/types.ts';
import type { JobKind } from '../../../src/daemon/jobs/registry.ts';
import { type Cluster, type ClusterTls, STABLE_LEADER, startCluster } from '../../../test/support/etcd/cluster.ts';
import { type CertificateAuthority, createCa } from '../../../test/support/network/certificates.ts';
import { freePorts } from '../../../test/support/network/ports.ts';
import { type ReceivedRequest, startReceiver } from '../../../test/support/network/receiver.ts';
import type { Gateway } from '../../../test/support/stores/s3-gateway.ts';
import { removeDirectory, temporaryDirectory } from '../../../test/support/watchdog.ts';
import { type EtcdMinor, program } from '../../programs.ts';
import { type Bucket, createBucket } from './bucket.ts';
import { DAY_MS, realNow } from './clock.ts';
import type { Installation } from './installations.ts';

export interface Host {
  readonly name: string;
  readonly configFile: string;
  readonly stateDir: string;
  /** The directory store, if the configuration has one. */
  readonly disk: string;
}

export interface Site extends AsyncDisposable {
  readonly installation: Installation;
  readonly directory: string;
  readonly cluster: Cluster;
  readonly bucket: Bucket;
  readonly hosts: readonly Host[];
  /** The configuration of the first host. */
  readonly config: Config;
  readonly webhookCalls: ReceivedRequest[];
  /** Jobs of these kinds crash. */
  readonly crashingJobs: Set<JobKind>;
  /** Replaces the binary, which takes effect when a member restarts. */
  installEtcd(minor: EtcdMinor): void;
  renewCertificates(): void;
}

export async function createSite(installation: Installation, gateway: Gateway): Promise<Site> {
  await using stack = new AsyncDisposableStack();
  const directory = stack.adopt(temporaryDirectory('year'), removeDirectory);
  const shipped = installation.readConfig();

  const etcd = join(directory, 'etcd');
  const installEtcd = (minor: EtcdMinor): void => {
    rmSync(etcd, { force: true });
    symlinkSync(program('etcd', minor), etcd);
  };
  installEtcd('3.5');
  // Drills look for etcd there.
  process.env['PATH'] = `${directory}:${process.env['PATH']}`;

  const authority = createCa('year', validFor(3000));
  const tls = shipped.clusters.main.tls && issueCertificates(authority, directory);
  const { members } = installation;
  const programs = { etcd, etcdctl: program('etcdctl', '3.5') };
  const flags = members === 1 ? [] : STABLE_LEADER;
  const cluster = stack.use(await startCluster({ minor: '3.5', programs, members, flags, ...(tls && { tls }) }));
  const bucket = stack.use(await createBucket(gateway, installation.name, installation.expiryDays));
  const webhook = stack.adopt(await startReceiver(), (receiver) => receiver.close());
  const [port] = await freePorts(1);

  const bucketAccess = {
    bucket: bucket.name,
    endpoint: bucket.proxy.url,
    region: gateway.region,
    pathStyle: true,
    accessKeyIdFile: writePrivate(directory, 'access-key', gateway.accessKey),
    secretAccessKeyFile: writePrivate(directory, 'secret-key', gateway.secretKey),
  };
  const etcdAccess = { endpoints: cluster.endpoints, tls: tls && { caFile: tls.caFile, certFile: tls.certFile, keyFile: tls.keyFile } };

  function createHost(name: string): Host {
    const stateDir = join(directory, name, 'state');
    const disk = join(directory, name, 'backups');
    mkdirSync(stateDir, { recursive: true, mode: 0o700 });
    const stores = Object.entries(shipped.stores).map(([store, options]): [string, object] => {
      const location = options['type'] === 'local' ? { path: disk } : bucketAccess;
      return [store, { ...options, ...location }];
    });
    const config = {
      ...shipped,
      clusters: { main: { ...shipped.clusters.main, ...etcdAccess } },
      stores: Object.fromEntries(stores),
      stateDir,
      ...(installation.runner === 'daemon' && { http: { ...shipped.http, listen: `127.0.0.1:${port}` } }),
      notify: { webhookUrlFile: writePrivate(directory, 'webhook', webhook.url) },
    };
    return { name, stateDir, disk, configFile: writePrivate(directory, `${name}.yaml`, JSON.stringify(config)) };
  }

  const hosts = Array.from({ length: installation.hosts }, (_, index) => createHost(`host${index + 1}`));
  const { config } = loadConfig({ flags: { config: hosts[0]!.configFile }, env: {}, followsSchedule: installation.runner === 'daemon' });
  const servers = stack.move();
  return {
    installation,
    directory,
    cluster,
    bucket,
    hosts,
    config,
    webhookCalls: webhook.heard,
    crashingJobs: new Set(),
    installEtcd,
    renewCertificates: () => void issueCertificates(authority, directory),
    [Symbol.asyncDispose]: () => servers.disposeAsync(),
  };
}

function writePrivate(directory: string, name: string, text: string): string {
  const path = join(directory, name);
  writeFileSync(path, text, { mode: 0o600 });
  return path;
}

function validFor(days: number): { readonly notBefore: Date; readonly notAfter: Date } {
  return { notBefore: new Date(realNow() - DAY_MS), notAfter: new Date(Date.now() + days * DAY_MS) };
}

function issueCertificates(authority: CertificateAuthority, directory: string): ClusterTls {
  const server = authority.issue({ commonName: 'etcd', names: ['127.0.0.1', 'localhost'], ...validFor(365) });
  const client = authority.issue({ commonName: 'root', ...validFor(365) });
  return {
    caFile: writePrivate(directory, 'ca.crt', authority.certificate),
    serverCertFile: writePrivate(directory, 'server.crt', server.certificate),
    serverKeyFile: writePrivate(directory, 'server.key', server.key),
    certFile: writePrivate(directory, 'client.crt', client.certificate),
    keyFile: writePrivate(directory, 'client.key', client.key),
    clientCertRequired: true,
  };
}
