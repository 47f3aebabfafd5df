/**
 * Recognizes databases from etcd versions that etcd-warden does not support yet. etcd increases
 * `storageVersion` with each minor version that changes the stored data, and refuses newer files
 * itself (server/storage/schema/schema.go).
 *
 * Keys of such a file may be read, because bbolt and the records have not changed since 3.0. Proofs
 * and restores are refused: HashKV may cover different bytes, and a restored cluster may not start.
 */
import { WardenError } from '../errors.ts';
import { notEtcd } from './errors.ts';

export interface Versioned {
  readonly storageVersion?: string | undefined;
}

const NEWEST_SUPPORTED = { major: 3, minor: 8 };

/**
 * @returns a user-facing explanation when the schema is newer, otherwise undefined
 * @throws WardenError `not-etcd` when the storage version is not a version
 */
export function newerSchema({ storageVersion }: Versioned): string | undefined {
  // etcd up to 3.5 writes none; 3.6 and later write it when all members have been upgraded.
  if (storageVersion === undefined) return undefined;
  const match = /^(\d{1,6})\.(\d{1,6})\.(\d{1,6})(?:[-+].*)?$/.exec(storageVersion);
  if (match === null) throw notEtcd('its storage version is malformed');
  const [major, minor] = [Number(match[1]), Number(match[2])];
  if (major < NEWEST_SUPPORTED.major || (major === NEWEST_SUPPORTED.major && minor <= NEWEST_SUPPORTED.minor)) return undefined;
  return `it was written by etcd ${major}.${minor}, and this version supports etcd up to ${NEWEST_SUPPORTED.major}.${NEWEST_SUPPORTED.minor}`;
}

/**
 * @param what the refused action or result, e.g. `its proof`
 * @throws WardenError `newer-schema`, `not-etcd`
 */
export function requireKnownSchema(head: Versioned, what: string): void {
  const newer = newerSchema(head);
  if (newer !== undefined)
    throw new WardenError('newer-schema', `${what} would not be reliable: ${newer}`, {
      hint: 'upgrade etcd-warden; keys can be read with this version, and `etcd-warden export` writes a snapshot for `etcdutl snapshot restore`',
    });
}
