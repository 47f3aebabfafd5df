/** Reads kubeadm's ConfigMaps from the data to recover, and tests an encryption configuration on that data. */
import type { Bolt } from '../../boltdb/bolt.ts';
import type { NeededKey } from '../../format/types.ts';
import { decodeStored } from '../../kubernetes/decode.ts';
import type { EncryptionConfiguration } from '../../kubernetes/encryption/configuration.ts';
import { decryptValue } from '../../kubernetes/encryption/decrypt.ts';
import { KeyTrial } from '../../kubernetes/encryption/key-trial.ts';
import { textOf } from '../../kubernetes/json.ts';
import type { ConfigMap } from '../../kubernetes/objects.ts';
import { readHead } from '../../mvcc/head.ts';
import { keyOf, valueOf } from '../../mvcc/key-value.ts';
import { openRecords } from '../../mvcc/records.ts';
import type { Scratch } from '../../mvcc/scratch.ts';
import { liveRecords } from '../../mvcc/state.ts';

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
