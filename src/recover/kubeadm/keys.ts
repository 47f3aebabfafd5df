/** Reads what the data to recover says about its control plane, and chooses the encryption configuration, keys and CAs that fit it. */
import { createPublicKey, X509Certificate } from 'node:crypto';
import { ControlPlaneFiles } from '../../backup/kubernetes/control-plane.ts';
import type { Bolt } from '../../boltdb/bolt.ts';
import { asError, refused } from '../../errors.ts';
import type { NeededKey } from '../../format/types.ts';
import { sharesCa } from '../../kubernetes/control-plane-files.ts';
import { decodeStored } from '../../kubernetes/decode.ts';
import { type EncryptionConfiguration, parseConfiguration } from '../../kubernetes/encryption/configuration.ts';
import { decryptValue } from '../../kubernetes/encryption/decrypt.ts';
import { KeyTrial } from '../../kubernetes/encryption/key-trial.ts';
import { describeFaults, describeNeeds } from '../../kubernetes/encryption/needed-keys.ts';
import { textOf } from '../../kubernetes/json.ts';
import type { ConfigMap } from '../../kubernetes/objects.ts';
import { readHead } from '../../mvcc/head.ts';
import { keyOf, valueOf } from '../../mvcc/key-value.ts';
import { openRecords } from '../../mvcc/records.ts';
import type { Scratch } from '../../mvcc/scratch.ts';
import { liveRecords } from '../../mvcc/state.ts';
import { plural } from '../../util/words.ts';
import { KUBERNETES_DIRECTORY } from './client.ts';
import { type FileContent, type FileSet, type LazyFileSet, textIn } from './file-sets.ts';

export interface EncryptionFile {
  readonly path: string;
  readonly text: string;
  /** The name of its file set. */
  readonly from: string;
}

/** The keys that kubeadm cannot derive, by their name in its certificates directory. */
const KEYS = {
  ca: { title: 'the cluster CA', cost: 'every other node must be reset and joined again, and every kubeconfig replaced' },
  sa: { title: 'the service account key', cost: 'every service account token becomes invalid, so every pod must restart' },
  'front-proxy-ca': { title: 'the front proxy CA', cost: 'aggregated API servers, such as metrics-server, must restart' },
  'etcd/ca': { title: 'the etcd CA', cost: 'every other etcd member and client needs a new certificate' },
} as const;
export type KeyName = keyof typeof KEYS;
const KEY_NAMES = Object.keys(KEYS) as KeyName[];

export interface ChosenKeys {
  /** By path within the certificates directory. */
  readonly files: ReadonlyMap<string, FileContent>;
  readonly missing: readonly KeyName[];
  readonly from: readonly string[];
}

/**
 * Uses the first configuration that decrypts the data. An API server does not become ready without one.
 * @returns no file if the data is not encrypted
 */
export async function chooseEncryption(
  sets: readonly LazyFileSet[],
  read: DataReader,
): Promise<{ readonly data: ClusterData; readonly file: EncryptionFile | undefined }> {
  const plain = await read(undefined);
  if (plain.neededKeys.length === 0) return { data: plain, file: undefined };
  const tried = new Map<string, string>();
  for (const load of sets) {
    const set = await load();
    for (const file of encryptionFilesIn(set).filter(({ text }) => !tried.has(text))) {
      const { data, fault } = await tryEncryption(file, read);
      if (data !== undefined) return { data, file };
      tried.set(file.text, `${fault} (${set.name})`);
    }
  }
  const [fault = `${describeNeeds({ keys: plain.neededKeys })[0]}; ${await describeSearch(sets)}`] = tried.values();
  throw refused(
    `the data is encrypted at rest, and no encryption configuration can read it: ${fault}`,
    `copy the API server's EncryptionConfiguration into ${KUBERNETES_DIRECTORY}, and run the same command. --new-ca cannot replace it`,
  );
}

export async function tryEncryption({ path, text }: EncryptionFile, read: DataReader): Promise<{ data?: ClusterData; fault?: string }> {
  let configuration;
  try {
    configuration = parseConfiguration(text);
  } catch (error) {
    return { fault: `${path} is invalid: ${asError(error).message}` };
  }
  const data = await read(configuration);
  const [fault] = describeFaults({ keys: data.neededKeys, configuration: { path, host: '', stored: 'yes' } });
  return fault === undefined ? { data } : { fault };
}

/** The file that the API server used comes first. An older copy beside it may fit older data. */
function encryptionFilesIn({ name, files }: FileSet): EncryptionFile[] {
  const sorter = new ControlPlaneFiles();
  for (const [path, { content }] of files) sorter.add(path, content);
  return sorter.candidates().map((file) => ({ ...file, from: name }));
}

/** Whether a set has the CA of another cluster, so that none of its files can be trusted to fit. */
export function isForeign(set: FileSet, directory: string, { texts }: ClusterData): boolean {
  return sharesCa(textIn(set, `${directory}/ca.crt`) ?? '', texts.rootCa ?? '') === false;
}

/** @throws WardenError `refused` if a key is missing and `newCa` is false */
export async function chooseKeys(sets: readonly LazyFileSet[], directory: string, data: ClusterData, newCa: boolean): Promise<ChosenKeys> {
  const files = new Map<string, FileContent>();
  const from = new Set<string>();
  const findMissing = (): KeyName[] => KEY_NAMES.filter((name) => !files.has(`${name}.key`));
  const foreign: string[] = [];
  for (const load of sets) {
    if (findMissing().length === 0) break;
    const set = await load();
    if (isForeign(set, directory, data)) foreign.push(set.name);
    else
      for (const [path, file] of findMissing().flatMap((name) => pairIn(set, directory, name))) {
        files.set(path, file);
        from.add(set.name);
      }
  }
  const missing = findMissing();
  if (missing.length === 0 || newCa) return { files, missing, from: [...from] };
  const ignored = foreign.length === 0 ? '' : `; the CA of ${foreign[0]} is not the one in the data`;
  throw refused(
    `the control plane cannot be rebuilt without ${missing.map((name) => `${KEYS[name].title} (${name}.key)`).join(', ')}: ${await describeSearch(sets)}${ignored}`,
    `copy the keys and their certificates from any control-plane host into ${directory}, or add the store that has the files of backup.files with --from. --new-ca creates new keys instead: ${costsOf(missing).join('; ')}`,
  );
}

export function costsOf(created: readonly KeyName[]): string[] {
  return created.map((name) => KEYS[name].cost);
}

/** Returns both files of a key, or none. A damaged, mismatched or expired one counts as missing. */
function pairIn(set: FileSet, directory: string, name: KeyName): [string, FileContent][] {
  const publicName = name === 'sa' ? 'sa.pub' : `${name}.crt`;
  const [key, stored] = [`${name}.key`, publicName].map((file) => set.files.get(`${directory}/${file}`)?.content);
  if (key === undefined) return [];
  try {
    const publicKey = createPublicKey(key);
    const content = stored ?? Buffer.from(publicKey.export({ type: 'spki', format: 'pem' }));
    if (name !== 'sa') {
      const certificate = new X509Certificate(content);
      if (!certificate.publicKey.equals(publicKey) || Date.parse(certificate.validTo) < Date.now()) return [];
    }
    return [
      [`${name}.key`, { content: key, mode: 0o600 }],
      [publicName, { content, mode: 0o644 }],
    ];
  } catch {
    return [];
  }
}

/** The first set is this host's. */
async function describeSearch(sets: readonly LazyFileSet[]): Promise<string> {
  const stored = await Promise.all(sets.slice(1).map((load) => load()));
  if (stored.length === 0) return 'this host has no usable copy, and no backup has stored files';
  const failure = stored.find((set) => set.failure !== undefined)?.failure;
  const backups = plural(stored.length, `the backup ${stored[0]!.name}`, `${stored.length} backups`);
  return `no usable copy is on this host or in the files of ${backups}${failure === undefined ? '' : ` (${failure})`}`;
}

// Reads kubeadm's ConfigMaps from the data to recover, and tests an encryption configuration on that data.

/** Each is a namespace, a ConfigMap, and a field of its data. */
const WANTED = {
  cluster: ['kube-system', 'kubeadm-config', 'ClusterConfiguration'],
  kubelet: ['kube-system', 'kubelet-config', 'kubelet'],
  clusterInfo: ['kube-public', 'cluster-info', 'kubeconfig'],
  rootCa: ['kube-system', 'kube-root-ca.crt', 'ca.crt'],
} as const;

export interface ClusterData {
  /** A text is missing if its ConfigMap is, and empty if that cannot be decrypted. */
  readonly texts: Readonly<Partial<Record<keyof typeof WANTED, string>>>;
  readonly neededKeys: readonly NeededKey[];
}

export type DataReader = (encryption: EncryptionConfiguration | undefined) => Promise<ClusterData>;

/** Each call of the reader scans the database. */
export function dataReaderOf(db: Bolt, scratch: Scratch, signal: AbortSignal): DataReader {
  // Keys are matched by their end, because --etcd-prefix can replace /registry.
  const ends = Object.entries(WANTED).map(([what, [namespace, name, field]]) => ({ what, field, end: `/configmaps/${namespace}/${name}` }));
  return async (encryption) => {
    const trial = new KeyTrial(encryption);
    const texts: Record<string, string> = {};
    const head = await readHead(db, signal);
    for await (const batch of liveRecords(await openRecords(db, signal), head, head.revision, { scratch, signal }))
      for (const record of batch) {
        const [key, value] = [keyOf(record.value), valueOf(record.value)];
        trial.take(key, value);
        const name = key.toString();
        const wanted = ends.find(({ end }) => name.endsWith(end));
        if (wanted !== undefined) texts[wanted.what] = fieldOf(plainOf(key, value, encryption), wanted.field);
      }
    return { texts, neededKeys: trial.end() };
  };
}

/** The trial decrypts only a sample. */
function plainOf(key: Buffer, value: Buffer, encryption: EncryptionConfiguration | undefined): Buffer {
  return decryptValue([...(encryption?.values() ?? [])].flat(), key, value).plain ?? value;
}

function fieldOf(value: Buffer, field: string): string {
  const stored = decodeStored(value);
  if (stored === undefined || stored.sealed !== undefined) return '';
  const configMap: ConfigMap = stored.data;
  return textOf(configMap.data?.[field]);
}
