/** Encodes and decodes checks of backups and facts about generations. They are immutable, and the newest of a kind wins. */
import { WardenError } from '../errors.ts';
import { MAX_FINGERPRINTS } from './history-comparison.ts';
import { parseKey } from './object-keys.ts';
import { parseJson, readProof, serialize, sanitizeText } from './manifest.ts';
import { readEmbeddedRecord } from './restore-record.ts';
import { type Signer, signJson } from './signatures.ts';
import { readEmbeddedSuccession } from './succession.ts';
import {
  decimal,
  fingerprint,
  hexId,
  id,
  integer,
  invalid,
  lineage,
  list,
  name,
  oneOf,
  optional,
  packed,
  record,
  schemaOf,
  sha256,
  text,
  time,
  type Fields,
  type Reader,
} from './json-readers.ts';
import {
  ACCEPTANCE_KINDS,
  CHECK_KINDS,
  type Acceptance,
  type AcceptedData,
  type StoredCheck,
  type StoreIdentity,
  type DrillStats,
} from './types.ts';

export const FACT_SCHEMA = 1;

export const FACT_MAX_BYTES = 4096;

/** An acceptance may contain a restore record or a succession record of up to 8 KiB. */
export const ACCEPTANCE_MAX_BYTES = 12_288;

/** This many digests fit into one fact. */
export const MAX_OBJECTS = 40;

export const DRILL_FIELDS: Fields<DrillStats> = {
  level: oneOf('started', 'offline'),
  recoveryMs: optional(integer),
  revision: optional(decimal),
  keyCount: optional(integer),
  sampled: optional(integer),
  etcd: optional(text),
  pointInTime: optional(record<NonNullable<DrillStats['pointInTime']>>({ base: id, revision: decimal })),
};

export const CHECK_FIELDS: Fields<StoredCheck> = {
  schema: integer,
  kind: oneOf(...CHECK_KINDS),
  id,
  time,
  tool: text,
  store: optional(name),
  source: optional(record<StoreIdentity>({ address: text, inode: optional(text), born: optional(text) })),
  level: optional(oneOf('stored', 'content', 'proved')),
  outcome: optional(oneOf('ok', 'failed', 'inconclusive')),
  proof: optional(readProof),
  drill: optional(record<DrillStats>(DRILL_FIELDS)),
  reason: optional(text),
  code: optional(text),
  files: optional(oneOf('failed')),
  manifest: optional(packed),
  objects: optional(list(sha256, MAX_OBJECTS)),
  cluster: optional(name),
  signature: optional(text),
};

export const ACCEPTANCE_FIELDS: Fields<Acceptance> = {
  schema: integer,
  kind: oneOf(...ACCEPTANCE_KINDS),
  time,
  tool: text,
  lineage,
  clusterId: hexId,
  backup: optional(id),
  reason: optional(text),
  data: optional(record<AcceptedData>({ revision: decimal, records: list(fingerprint, MAX_FINGERPRINTS) })),
  restore: optional(readEmbeddedRecord as Reader<NonNullable<Acceptance['restore']>>),
  succession: optional(readEmbeddedSuccession as Reader<NonNullable<Acceptance['succession']>>),
  cluster: optional(name),
  signature: optional(text),
};

const readCheckFields = record<StoredCheck>(CHECK_FIELDS);
const readAcceptanceFields = record<Acceptance>(ACCEPTANCE_FIELDS);

/** @throws WardenError `manifest-invalid` if readers would reject the check */
export function encodeCheck(check: StoredCheck, signer?: Signer): Buffer {
  if (signer !== undefined) return signJson((signature) => encodeCheck({ ...check, signature }), signer);
  return serialize(readCheck(withSanitizedReason(check)));
}

/** @throws WardenError `manifest-invalid` if readers would reject the acceptance */
export function encodeAcceptance(acceptance: Acceptance, signer?: Signer): Buffer {
  if (signer !== undefined) return signJson((signature) => encodeAcceptance({ ...acceptance, signature }), signer);
  return serialize(readAcceptance(withSanitizedReason(acceptance)));
}

/**
 * The object key must contain the same kind, ID and time as the check.
 * @throws WardenError `manifest-invalid` and no other error, for any input
 */
export function decodeCheck(bytes: Uint8Array, key: string): StoredCheck {
  const check = readCheck(parseFact(bytes, FACT_MAX_BYTES));
  const parsed = parseKey(key);
  if (parsed?.type !== 'check' || parsed.id !== check.id || parsed.kind !== check.kind || parsed.timeMs !== Date.parse(check.time)) {
    throw keyMismatchError(key, `a ${check.kind} of ${check.id} at ${check.time}`);
  }
  return check;
}

/**
 * The object key must contain the same kind and time as the acceptance.
 * @throws WardenError `manifest-invalid` and no other error, for any input
 */
export function decodeAcceptance(bytes: Uint8Array, key: string): Acceptance {
  const acceptance = readAcceptance(parseFact(bytes, ACCEPTANCE_MAX_BYTES));
  const parsed = parseKey(key);
  if (parsed?.type !== 'acceptance' || parsed.kind !== acceptance.kind || parsed.timeMs !== Date.parse(acceptance.time)) {
    throw keyMismatchError(key, `${acceptance.kind} at ${acceptance.time}`);
  }
  return acceptance;
}

function parseFact(bytes: Uint8Array, maxBytes: number): unknown {
  if (bytes.length > maxBytes) throw invalid('the size', `at most ${maxBytes} bytes`, bytes.length);
  const value = parseJson(bytes);
  const schema = schemaOf(value);
  // Unlike in a manifest, a different schema is an error. The catalog then assumes the worst case that the object key allows.
  if (schema !== FACT_SCHEMA) throw invalid('schema', String(FACT_SCHEMA), schema);
  return value;
}

function readCheck(value: unknown): StoredCheck {
  const check = readCheckFields(value, '');
  const { kind, store, level, outcome } = check;
  if (kind !== 'verify' && kind !== 'drill') return check;
  if (store === undefined) throw invalid('store', 'the store that was read', store);
  if (kind === 'verify' && level === undefined) throw invalid('level', 'the level of the check', level);
  if (outcome === undefined) throw invalid('outcome', 'the result of the check', outcome);
  return check;
}

function readAcceptance(value: unknown): Acceptance {
  const acceptance = readAcceptanceFields(value, '');
  const { kind, clusterId, restore } = acceptance;
  if (restore === undefined) {
    // A record with a newer schema was read as an undefined field.
    const { restore: _, ...without } = acceptance;
    return without;
  }
  if (kind !== 'restore') throw invalid('restore', `nothing in an acceptance of kind ${kind}`, restore);
  if (restore.clusterId !== clusterId) throw invalid('restore.clusterId', `the acceptance's cluster ID ${clusterId}`, restore.clusterId);
  return acceptance;
}

function withSanitizedReason<T extends { readonly reason?: string }>(fact: T): T {
  return fact.reason === undefined ? fact : { ...fact, reason: sanitizeText(fact.reason) };
}

function keyMismatchError(key: string, content: string): WardenError {
  return new WardenError('manifest-invalid', `${key} contains ${content}: it was copied or renamed`);
}
