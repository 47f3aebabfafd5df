/**
 * Describes a restored cluster for `restore --check` and for the catalog. `restore` writes the record
 * as `NAME.restore.json` beside the data directory, and into an acceptance in the stores. It contains
 * no key names.
 */
import { WardenError } from '../errors.ts';
import { parseJson, serialize } from './manifest.ts';
import {
  compactDecimal,
  decimal,
  hexId,
  id,
  integer,
  invalid,
  lineage,
  list,
  name,
  oneOf,
  onlyTrue,
  optional,
  record,
  schemaOf,
  sha256,
  text,
  time,
  type Fields,
  type Reader,
} from './json-readers.ts';
import type { RestoreRecord } from './types.ts';

export type { RestoreRecord } from './types.ts';

export const RESTORE_RECORD_SCHEMA = 1;

/** Five members with several peer URLs each need a quarter of this. */
export const RESTORE_RECORD_MAX_BYTES = 8192;

/** etcd recommends at most 7 members. */
const MAX_MEMBERS = 16;
const MAX_PEER_URLS = 16;

export const RESTORE_RECORD_FIELDS: Fields<RestoreRecord> = {
  schema: integer,
  tool: text,
  time,
  source: record<RestoreRecord['source']>({
    backup: optional(id),
    cluster: optional(name),
    lineage: optional(lineage),
    databaseSha256: sha256,
  }),
  attempt: integer,
  token: text,
  clusterId: hexId,
  members: list(record<RestoreRecord['members'][number]>({ id: hexId, name: text, peerUrls: list(text, MAX_PEER_URLS) }), MAX_MEMBERS),
  revision: decimal,
  compactRevision: compactDecimal,
  hash: integer,
  keyCount: integer,
  raisedFrom: optional(decimal),
  filtered: optional(onlyTrue),
  builder: oneOf('native', 'etcdutl'),
  etcd: text,
};

const readFields = record<RestoreRecord>(RESTORE_RECORD_FIELDS);

/** Returns undefined for a record of a newer schema: the acceptance that contains it is still valid. */
export const readEmbeddedRecord: Reader<RestoreRecord | undefined> = (value, path) =>
  schemaOf(value, path) > RESTORE_RECORD_SCHEMA ? undefined : readRecord(value, path);

/** @throws WardenError `manifest-invalid`, `manifest-too-long` */
export function encodeRestoreRecord(restore: RestoreRecord): Buffer {
  const bytes = serialize(readRecord(restore, ''));
  if (bytes.length > RESTORE_RECORD_MAX_BYTES)
    throw new WardenError(
      'manifest-too-long',
      `the restore record would have ${bytes.length} bytes, but at most ${RESTORE_RECORD_MAX_BYTES} are allowed`,
      { hint: 'shorten the token, or the names and peer URLs of members' },
    );
  return bytes;
}

/** @throws WardenError `newer-schema`, or `manifest-invalid` for all other invalid bytes */
export function decodeRestoreRecord(bytes: Uint8Array): RestoreRecord {
  if (bytes.length > RESTORE_RECORD_MAX_BYTES) throw invalid('the size', `at most ${RESTORE_RECORD_MAX_BYTES} bytes`, bytes.length);
  const restore = readEmbeddedRecord(parseJson(bytes), '');
  if (restore === undefined)
    throw new WardenError('newer-schema', `the restore record has a newer schema than ${RESTORE_RECORD_SCHEMA}`, {
      hint: 'check the cluster with the version of etcd-warden that restored it',
    });
  return restore;
}

function readRecord(value: unknown, path: string): RestoreRecord {
  const restore = readFields(value, path);
  const at = (field: string): string => (path === '' ? field : `${path}.${field}`);
  const { schema, members, revision, compactRevision, hash, source } = restore;
  if (schema < RESTORE_RECORD_SCHEMA) throw invalid(at('schema'), String(RESTORE_RECORD_SCHEMA), schema);
  if (members.length === 0) throw invalid(at('members'), 'at least one member', members);
  const repeated = ['id', 'name'].find((field) => new Set(members.map((each) => each[field as 'id' | 'name'])).size < members.length);
  if (repeated !== undefined) throw invalid(at('members'), `each ${repeated} once`, members);
  const unreachable = members.findIndex(({ peerUrls }) => peerUrls.length === 0);
  if (unreachable >= 0) throw invalid(at(`members[${unreachable}].peerUrls`), 'at least one peer URL', []);
  if (BigInt(compactRevision) > BigInt(revision)) throw invalid(at('compactRevision'), `at most the revision ${revision}`, compactRevision);
  if (hash > 0xffff_ffff) throw invalid(at('hash'), 'a 32-bit HashKV', hash);
  if ((source.backup === undefined) !== (source.cluster === undefined) || (source.backup === undefined) !== (source.lineage === undefined))
    throw invalid(at('source'), 'backup, cluster and lineage, or none of them', source);
  return restore;
}
