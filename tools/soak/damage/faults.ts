/** The faults of the damage soak. Nothing tells the daemon about them. */
import { existsSync, globSync, readFileSync, renameSync, rmSync, statSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { generateIdentity, identityToRecipient } from 'age-encryption';
import { listSegments, parseSegmentKey } from '../../../src/changes/segments/segments.ts';
import { readSignedDigest } from '../../../src/changes/segments/signature.ts';
import { openStore } from '../../../src/store/stores.ts';
import { silentLogger } from '../../../src/telemetry/logger.ts';
import { writeCertificates } from '../../../test/support/network/certificates.ts';
import type { Random } from '../../../test/support/random.ts';
import { readSecret, requestStatus, waitUntil } from './observe.ts';
import { CLUSTER, ETCD_USER, type Site, type StoreName, STORES } from './site.ts';

export interface Injected {
  readonly detail: string;
  /** A listing does not show this fault. */
  readonly needsVerification?: boolean;
  /** The revisions that the damaged object held. */
  readonly revisions?: readonly bigint[];
  /** Checks what only this fault requires, after the cluster is protected again. */
  readonly confirm?: () => Promise<void>;
}

export type Fault = (site: Site, random: Random) => Injected | Promise<Injected>;

const OBJECTS = {
  segment: 'changes/*/*.age',
  data: '*.db.zst.age',
  manifest: '*.json',
  index: '*.index.zst.age',
  files: '*.files.tar.zst.age',
  check: 'checks/*/*.json',
} as const;

const HARMS = {
  delete: (path: string) => rmSync(path),
  cut: (path: string, share: number) => truncateSync(path, Math.floor(statSync(path).size * share)),
  /** Changes one of the last bytes, and keeps the size. */
  corrupt(path: string, share: number) {
    const bytes = readFileSync(path);
    const at = bytes.length - 1 - Math.floor(100 * share);
    writeFileSync(path, bytes.with(at, bytes.readUInt8(at) ^ 1));
  },
} as const;

interface Damage {
  readonly harm: keyof typeof HARMS;
  readonly object: keyof typeof OBJECTS;
  readonly age: 'oldest' | 'newest' | 'any';
  readonly stores: readonly StoreName[];
}

/** Damages the same object in each of the stores. */
export function damageObject({ harm, object, age, stores }: Damage): Fault {
  return ({ roots }, random) => {
    const [position, share] = [random.below(1000) / 1000, random.below(1000) / 1000];
    const listed = stores.flatMap((store) => globSync(`${CLUSTER}/${OBJECTS[object]}`, { cwd: roots[store] }));
    const keys = listed.filter((each) => stores.every((store) => !existsSync(join(roots[store], `${each}.damaged`)))).toSorted();
    const key = keys.at({ oldest: 0, newest: -1, any: Math.floor(position * keys.length) }[age]);
    if (key === undefined) return { detail: `no ${object} object exists yet` };
    const paths = stores.map((store) => join(roots[store], key)).filter((path) => existsSync(path));
    for (const path of paths) HARMS[harm](path, share);
    const segment = parseSegmentKey(key);
    return {
      detail: `${harm} ${key} in ${stores.join(' and ')}`,
      needsVerification: object === 'segment' && harm !== 'delete',
      revisions: segment === undefined ? [] : [segment.first, segment.last],
    };
  };
}

export function emptyStores(stores: readonly StoreName[]): Fault {
  return ({ roots, directory }) => {
    for (const store of stores) {
      // A recursive removal would race with the daemon's writes.
      const removed = join(directory, 'removed');
      renameSync(join(roots[store], CLUSTER), removed);
      rmSync(removed, { recursive: true, maxRetries: 5 });
    }
    return { detail: `empty ${stores.join(' and ')}` };
  };
}

/** Where a server checks the secret, the old one stops working at once. */
export const ROTATIONS = {
  async s3Key(site, random) {
    const key = randomText(random);
    site.writeSecret('s3-key', key);
    await site.gateway.rotateSecretKey(key);
    return { detail: 'rotate the S3 key' };
  },

  async password(site, random) {
    const password = randomText(random);
    await site.cluster.etcdctl(['user', 'passwd', ETCD_USER, '--interactive=false'], { input: `${password}\n` });
    site.writeSecret('password', password);
    await restartEtcd(site);
    return { detail: 'rotate the etcd password' };
  },

  async certificates(site) {
    writeCertificates(site.directory, { clientCertRequired: true });
    await restartEtcd(site);
    return { detail: "rotate etcd's CA and all certificates" };
  },

  signingKey(site) {
    const next = site.signingKeys.find(({ privateKey }) => privateKey !== readSecret(site, 'signing-key'));
    if (next === undefined) throw new Error('the site has only one signing key');
    site.writeSecret('signing-key', next.privateKey);
    return { detail: 'rotate the signing key', confirm: () => requireNewestSegmentSignedBy(next.publicKey, site) };
  },

  async identity(site) {
    const identity = await generateIdentity();
    site.writeSecret('identity', `${identity}\n${readSecret(site, 'identity')}`);
    // Recipients are part of the configuration, so this rotation needs a reload.
    site.encryptFor(await identityToRecipient(identity));
    return { detail: 'rotate the age identity' };
  },

  async token(site, random) {
    const old = readSecret(site, 'token');
    site.writeSecret('token', randomText(random));
    await waitUntil(async () => (await requestStatus(site, old)).status === 401, 'the API still accepts the old token');
    return { detail: 'rotate the API token' };
  },

  heartbeatUrl(site, random) {
    const path = `/${randomText(random)}`;
    site.writeSecret('heartbeat-url', `${site.heartbeats.url}${path}`);
    const isUsed = (): boolean => site.heartbeats.heard.some((request) => request.path.startsWith(path));
    return { detail: 'rotate the heartbeat URL', confirm: () => waitUntil(isUsed, 'heartbeats still go to the old URL') };
  },
} satisfies Readonly<Record<string, Fault>>;

/** Of ten faults, three hit a segment, three another object, three a secret, and one a whole store. */
export function chooseFault(random: Random): Fault {
  const pick = <const T>(items: readonly T[]): T => items[random.below(items.length)]!;
  const stores = pick([['disk'], ['bucket'], STORES, STORES]);
  const age = pick(['oldest', 'newest', 'any']);
  const kind = random.below(10);
  if (kind < 3) return damageObject({ harm: pick(['delete', 'cut', 'corrupt']), object: 'segment', age, stores });
  if (kind < 6)
    return damageObject({ harm: pick(['delete', 'cut']), object: pick(['data', 'manifest', 'index', 'files', 'check']), age, stores });
  if (kind < 9) return pick(Object.values(ROTATIONS));
  return emptyStores(stores);
}

function randomText(random: Random): string {
  return random.fill(Buffer.alloc(16)).toString('hex');
}

/** Open connections and tokens would hide a stale secret. */
async function restartEtcd({ cluster }: Site): Promise<void> {
  for (const member of cluster.members) {
    await member.kill('SIGKILL');
    await member.restart();
  }
}

async function requireNewestSegmentSignedBy(publicKey: string, site: Site): Promise<void> {
  const store = await openStore({ type: 'local', name: 'disk', path: site.roots.disk }, { logger: silentLogger, stateDir: site.directory });
  const options = { identities: readSecret(site, 'identity').split('\n'), signal: new AbortController().signal };
  try {
    const segments = await listSegments(store, CLUSTER, options);
    const newest = segments.reduce((a, b) => (b.last > a.last ? b : a));
    const digest = await readSignedDigest(store, newest, new Set([publicKey]), options);
    if (digest === undefined) throw new Error(`${newest.key} is not signed with the new key`);
  } finally {
    await store.close();
  }
}
