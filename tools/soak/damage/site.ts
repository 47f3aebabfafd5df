/**
 * The site of the damage soak: an etcd member with TLS and a password, a directory and a bucket, and a daemon that
 * encrypts and signs.
 */
import { generateKeyPairSync } from 'node:crypto';
import { mkdirSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { generateIdentity, identityToRecipient } from 'age-encryption';
import { parsePrivateKey } from '../../../src/config/formats/signing-keys.ts';
import { createSigner } from '../../../src/format/signatures.ts';
import { type Cluster, startCluster } from '../../../test/support/etcd/cluster.ts';
import { writeCertificates } from '../../../test/support/network/certificates.ts';
import { startReceiver } from '../../../test/support/network/receiver.ts';
import { freePorts } from '../../../test/support/processes.ts';
import { type CliResult, runInProcess } from '../../../test/support/run-in-process.ts';
import { type Daemon, startDaemon } from '../../../test/support/run-warden.ts';
import { type Gateway, startGateway } from '../../../test/support/stores/s3-gateway.ts';
import { removeDirectory, temporaryDirectory } from '../../../test/support/watchdog.ts';

export const CLUSTER = 'soak';
export const ETCD_USER = 'warden';
export const STORES = ['disk', 'bucket'] as const;
export type StoreName = (typeof STORES)[number];

export interface SiteOptions {
  /** The intervals of the schedules. Both are divisors of 60. */
  readonly backupSeconds: number;
  readonly verifySeconds: number;
  /** Whether the daemon can decrypt what it stores. */
  readonly hasIdentity: boolean;
  /** The daemon is killed after this time. */
  readonly timeoutMs: number;
}

interface SigningKey {
  readonly privateKey: string;
  readonly publicKey: string;
}

export interface Site extends AsyncDisposable {
  /** Holds the secrets and the certificates. */
  readonly directory: string;
  readonly cluster: Cluster;
  readonly gateway: Gateway;
  readonly heartbeats: Awaited<ReturnType<typeof startReceiver>>;
  readonly daemon: Daemon;
  readonly apiUrl: string;
  /** The directory in which each store keeps its objects. */
  readonly roots: Readonly<Record<StoreName, string>>;
  /** All are trusted. */
  readonly signingKeys: readonly SigningKey[];
  /** Replaces a file in `directory` atomically, and returns its path. */
  writeSecret(name: string, text: string): string;
  /** Reloads the daemon with a new recipient. */
  encryptFor(recipient: string): void;
  /** Runs a command as on another host, which has the identity and none of the daemon's state. */
  runElsewhere(...args: string[]): Promise<CliResult>;
}

export async function createSite(options: SiteOptions): Promise<Site> {
  await using stack = new AsyncDisposableStack();
  const directory = stack.adopt(temporaryDirectory('soak'), removeDirectory);
  const writeSecret = (name: string, text: string): string => replaceFile(join(directory, name), text);

  const { tls } = writeCertificates(directory, { clientCertRequired: true });
  const cluster = stack.use(await startCluster({ minor: '3.6', tls, auth: true, flags: ['--bcrypt-cost=4'] }));
  await cluster.etcdctl(['user', 'add', `${ETCD_USER}:first-password`]);
  await cluster.etcdctl(['user', 'grant-role', ETCD_USER, 'root']);
  const heartbeats = stack.adopt(await startReceiver(), (receiver) => receiver.close());

  const gateway = stack.use(await startGateway());
  await gateway.createBucket('backups');
  const roots = { disk: join(directory, 'disk'), bucket: join(gateway.root, 'backups') };
  mkdirSync(roots.disk, { mode: 0o700 });
  const s3Keys = {
    accessKeyIdFile: writeSecret('s3-id', gateway.accessKey),
    secretAccessKeyFile: writeSecret('s3-key', gateway.secretKey),
  };
  const stores = {
    disk: { type: 'local', path: roots.disk },
    bucket: { type: 's3', bucket: 'backups', endpoint: gateway.endpoint, region: gateway.region, pathStyle: true, ...s3Keys },
  };

  const identity = await generateIdentity();
  const identityFile = writeSecret('identity', identity);
  const signingKeys = [generateSigningKey(), generateSigningKey()] as const;
  const settings = {
    endpoints: cluster.endpoints,
    tls: { caFile: tls.caFile, certFile: tls.certFile, keyFile: tls.keyFile },
    user: ETCD_USER,
    passwordFile: writeSecret('password', 'first-password'),
    backup: {
      schedule: `*/${options.backupSeconds} * * * * *`,
      jitter: '0s',
      retryDelay: '1s',
      files: [tls.caFile],
      heartbeatUrlFile: writeSecret('heartbeat-url', heartbeats.url),
    },
    verify: { schedule: `*/${options.verifySeconds} * * * * *` },
    changes: { keep: '1d', every: '1s' },
    // Only the faults remove backups, so a promise that the soak has read stays valid until the next fault.
    retention: { keepLast: 100_000 },
    maintenance: { enabled: false },
    signing: { keyFile: writeSecret('signing-key', signingKeys[0].privateKey), trusted: signingKeys.map(({ publicKey }) => publicKey) },
  };
  const elsewhere = {
    stateDir: join(directory, 'elsewhere'),
    stores,
    clusters: { [CLUSTER]: { ...settings, encryption: { identityFile }, backup: {} } },
  };
  const elsewhereFile = writeSecret('elsewhere.yaml', JSON.stringify(elsewhere));

  const [apiPort] = await freePorts(1);
  const api = { listen: `127.0.0.1:${apiPort}`, tokenFile: writeSecret('token', 'first-token-first-token') };
  function configFor(recipient: string): Record<string, unknown> {
    const encryption = { recipients: [recipient], ...(options.hasIdentity && { identityFile }) };
    return { api, stores, clusters: { [CLUSTER]: { ...settings, encryption } } };
  }
  const env = { AWS_EC2_METADATA_DISABLED: 'true' };
  const daemon = stack.use(await startDaemon(configFor(await identityToRecipient(identity)), { env, timeoutMs: options.timeoutMs }));

  const all = stack.move();
  return {
    directory,
    cluster,
    gateway,
    heartbeats,
    daemon,
    apiUrl: `http://${api.listen}/api/v1`,
    roots,
    signingKeys,
    writeSecret,
    encryptFor: (recipient) => daemon.reload(configFor(recipient)),
    runElsewhere: (...args) => runInProcess([...args, '--config', elsewhereFile]),
    [Symbol.asyncDispose]: () => all.disposeAsync(),
  };
}

function replaceFile(path: string, text: string): string {
  writeFileSync(`${path}.new`, text, { mode: 0o600 });
  renameSync(`${path}.new`, path);
  return path;
}

function generateSigningKey(): SigningKey {
  const privateKey = generateKeyPairSync('ed25519').privateKey.export({ type: 'pkcs8', format: 'pem' }).toString();
  return { privateKey, publicKey: createSigner(parsePrivateKey(privateKey)).publicKey };
}
