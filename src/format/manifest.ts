/**
 * The manifest describes a backup as it was taken, and is immutable. The field tables define how it is read and
 * written, and what the table in docs/reference/formats.md lists.
 */
import { WardenError } from '../errors.ts';
import { plural } from '../util/words.ts';
import { MAX_FINGERPRINTS } from './history-comparison.ts';
import { timeOfId } from './ids.ts';
import { manifestKey } from './object-keys.ts';
import {
  boolean,
  compactDecimal,
  crc32,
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
  onlyTrue,
  optional,
  record,
  schemaOf,
  sha256,
  text,
  MAX_TEXT_LENGTH,
  time,
  type Fields,
} from './json-readers.ts';
import { type Signer, signJson } from './signatures.ts';
import {
  type ComparedFile,
  HISTORY_RELATIONS,
  type KubernetesNeeds,
  MANIFEST_SCHEMA,
  type Manifest,
  type NeededKey,
  type Proof,
  type RecordedScan,
} from './types.ts';
import { isShortfall, RESTORE_LOST_WARNING } from './backup-warnings.ts';

export const MANIFEST_MAX_BYTES = 8192;

/** Manifests with a newer schema may be longer. Up to this many bytes are read to recognize them. */
export const MANIFEST_READ_BYTES = 65_536;

const MAX_STORES = 16;
const MAX_WARNINGS = 16;
const MAX_MEMBERS = 16;
/** The maximum number of earlier generations in `follows`. */
export const MAX_EARLIER_GENERATIONS = 8;
export const MAX_FILE_PATHS = 16;
export const MAX_NEEDED_KEYS = 8;
/** The maximum number of recorded positions for encryption keys that share a name. */
export const MAX_KEY_POSITIONS = 8;
export const MAX_COMPARED_FILES = 4;

export type DecodedManifest =
  | { readonly kind: 'manifest'; readonly manifest: Manifest }
  | { readonly kind: 'newer-schema'; readonly schema: number };

export const readProof = record<Proof>({
  revision: decimal,
  compactRevision: compactDecimal,
  hash: integer,
  members: list(text, MAX_MEMBERS),
  tookMs: optional(integer),
  bytes: optional(integer),
});

type DivergingMember = NonNullable<NonNullable<Manifest['disagreement']>['wrong']>[number];

export const MANIFEST_FIELDS: Fields<Manifest> = {
  schema: integer,
  tool: text,
  id,
  cluster: name,
  time,
  label: optional(text),
  host: optional(text),
  dataDir: optional(text),
  clusterId: hexId,
  clusterIdAtEnd: hexId,
  lineage,
  parent: optional(id),
  follows: optional(list(lineage, MAX_EARLIER_GENERATIONS)),
  member: optional(
    record<NonNullable<Manifest['member']>>({ id: hexId, name: text, endpoint: text, role: oneOf('leader', 'follower', 'learner') }),
  ),
  etcdVersion: text,
  storageVersion: optional(text),
  raftTerm: decimal,
  revision: decimal,
  compactRevision: decimal,
  marks: list(record<Manifest['marks'][number]>({ time, revision: decimal }), 4),
  plain: record<Manifest['plain']>({ bytes: integer, sha256, databaseSha256: sha256 }),
  stored: record<Manifest['stored']>({
    bytes: integer,
    sha256,
    crc32,
    compression: oneOf('zstd-seekable'),
    encryption: oneOf('none', 'age'),
  }),
  keyCount: optional(integer),
  leases: optional(integer),
  scan: optional(record<RecordedScan>({ kubernetes: boolean, mayHavePatroni: boolean, bumpedHash: optional(integer) })),
  retention: optional(text),
  empty: optional(onlyTrue),
  voters: optional(integer),
  proof: optional(readProof),
  unproved: optional(record<NonNullable<Manifest['unproved']>>({ code: text, reason: text })),
  disagreement: optional(
    record<NonNullable<Manifest['disagreement']>>({
      members: list(text, MAX_MEMBERS),
      reason: text,
      wrong: optional(list(record<DivergingMember>({ id: optional(hexId), name: text }), MAX_MEMBERS)),
    }),
  ),
  history: optional(
    record<NonNullable<Manifest['history']>>({
      relation: oneOf(...HISTORY_RELATIONS),
      raftIndex: decimal,
      records: list(fingerprint, MAX_FINGERPRINTS),
      replaced: optional(onlyTrue),
    }),
  ),
  timings: record<Manifest['timings']>({ streamMs: integer, totalMs: integer }),
  stores: list(name, MAX_STORES),
  failedStores: optional(list(name, MAX_STORES)),
  afterPartial: optional(id),
  warnings: list(record<Manifest['warnings'][number]>({ code: text, message: text }), MAX_WARNINGS),
  imported: optional(
    record<NonNullable<Manifest['imported']>>({ name: text, sha256, modified: time, members: integer, undated: optional(onlyTrue) }),
  ),
  files: optional(
    record<NonNullable<Manifest['files']>>({
      host: text,
      paths: list(text, MAX_FILE_PATHS),
      caKeys: optional(list(text, MAX_FILE_PATHS)),
      count: integer,
      plainBytes: integer,
      bytes: integer,
      sha256,
      crc32,
      stores: optional(list(name, MAX_STORES)),
    }),
  ),
  kubernetes: optional(
    record<KubernetesNeeds>({
      configuration: optional(
        record<NonNullable<KubernetesNeeds['configuration']>>({ host: text, path: text, stored: oneOf('yes', 'no') }),
      ),
      untried: optional(text),
      keys: optional(
        list(
          record<NeededKey>({
            resource: text,
            provider: text,
            key: optional(text),
            keyId: optional(text),
            values: integer,
            tried: optional(integer),
            unreadable: optional(integer),
            fault: optional(oneOf('missing', 'wrong')),
            old: optional(onlyTrue),
            places: optional(list(integer, MAX_KEY_POSITIONS)),
          }),
          MAX_NEEDED_KEYS,
        ),
      ),
      files: optional(
        list(
          record<ComparedFile>({ path: text, what: oneOf('ca', 'service-account-key'), outcome: oneOf('same', 'other') }),
          MAX_COMPARED_FILES,
        ),
      ),
    }),
  ),
  suspect: optional(text),
  signature: optional(text),
};

const readFields = record<Manifest>(MANIFEST_FIELDS);

/**
 * Truncates external text, such as warnings, so that an overlong error message cannot make a backup fail.
 * @param signer if omitted, the manifest keeps any signature that it already has
 * @throws WardenError `manifest-invalid`, `manifest-too-long`
 */
export function encodeManifest(manifest: Manifest, signer?: Signer): Buffer {
  if (signer !== undefined) return signJson((signature) => encodeManifest({ ...manifest, signature }), signer);
  const sanitized = readManifest(sanitizeStrings({ ...manifest, warnings: truncateWarnings(manifest.warnings, MAX_WARNINGS - 1) }));
  let bytes = serialize(sanitized);
  // A restore can repeat the scan, so its results are dropped first.
  const { scan, ...withoutScan } = manifest;
  if (bytes.length > MANIFEST_MAX_BYTES && scan !== undefined) return encodeManifest(withoutScan);
  for (let kept = sanitized.warnings.length - 1; bytes.length > MANIFEST_MAX_BYTES && kept >= 0; kept -= 1) {
    bytes = serialize({ ...sanitized, warnings: truncateWarnings(sanitized.warnings, kept) });
  }
  // The paths can be dropped, because the file archive also contains them.
  if (bytes.length > MANIFEST_MAX_BYTES && sanitized.files !== undefined)
    bytes = serialize({
      ...sanitized,
      warnings: truncateWarnings(sanitized.warnings, 0),
      files: { ...sanitized.files, paths: [], caKeys: [] },
    });
  if (bytes.length > MANIFEST_MAX_BYTES && sanitized.kubernetes !== undefined) {
    const { kubernetes: _, ...rest } = sanitized;
    bytes = serialize({ ...rest, warnings: truncateWarnings(sanitized.warnings, 0) });
  }
  if (bytes.length > MANIFEST_MAX_BYTES) {
    throw new WardenError(
      'manifest-too-long',
      `the manifest of ${manifest.id} would have ${bytes.length} bytes, but at most ${MANIFEST_MAX_BYTES} are allowed`,
      { hint: 'shorten the label, or the names of members and endpoints' },
    );
  }
  return bytes;
}

/**
 * @param key the object key, which must belong to this manifest: a copied or renamed manifest is rejected
 * @throws WardenError `manifest-invalid` and no other error, for any input
 */
export function decodeManifest(bytes: Uint8Array, key?: string): DecodedManifest {
  const value = parseJson(bytes);
  const schema = schemaOf(value);
  if (schema > MANIFEST_SCHEMA) return { kind: 'newer-schema', schema };
  if (schema < MANIFEST_SCHEMA) throw invalid('schema', `${MANIFEST_SCHEMA} or more`, schema);
  if (bytes.length > MANIFEST_MAX_BYTES) throw invalid('the size', `at most ${MANIFEST_MAX_BYTES} bytes`, bytes.length);
  const manifest = readManifest(value);
  const named = manifestKey(manifest.cluster, manifest.id, manifest.revision);
  if (key !== undefined && key !== named) throw invalid('the key', named, key);
  return { kind: 'manifest', manifest };
}

/** @throws WardenError `manifest-invalid` for invalid UTF-8 or JSON */
export function parseJson(bytes: Uint8Array): unknown {
  try {
    return JSON.parse(new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(bytes));
  } catch (cause) {
    throw new WardenError('manifest-invalid', `the object (${bytes.length} bytes) is not valid JSON`, { cause });
  }
}

/** The JSON is indented, because operators read these objects in an emergency. */
export function serialize(value: object): Buffer {
  return Buffer.from(`${JSON.stringify(value, undefined, 2)}\n`);
}

/** Makes any string valid for the reader {@link text}. */
export function sanitizeText(value: string): string {
  const line = value.replace(/[\p{Cc}\p{Cf}\p{Cs}\p{Zl}\p{Zp}]+/gu, ' ').trim();
  if (line.length <= MAX_TEXT_LENGTH) return line;
  // Half a surrogate pair would not be valid text.
  return `${line.slice(0, MAX_TEXT_LENGTH - 3).replace(/[\ud800-\udbff]$/, '')}...`;
}

function readManifest(value: unknown): Manifest {
  const manifest = readFields(value, '');
  if (Date.parse(manifest.time) !== timeOfId(manifest.id)) throw invalid('time', `the time in the ID ${manifest.id}`, manifest.time);
  if (manifest.stores.length === 0) throw invalid('stores', 'at least one store', manifest.stores);
  return manifest;
}

function sanitizeStrings(value: unknown): unknown {
  if (typeof value === 'string') return sanitizeText(value);
  if (Array.isArray(value)) return value.map(sanitizeStrings);
  if (typeof value !== 'object' || value === null) return value;
  return Object.fromEntries(Object.entries(value).map(([name, field]) => [name, sanitizeStrings(field)]));
}

function truncateWarnings(warnings: Manifest['warnings'], count: number): Manifest['warnings'] {
  const left = warnings.length - count;
  if (left <= 0) return warnings;
  const message = `the log of this backup has ${left} more ${plural(left, 'warning')}`;
  // Retention, `status` and the choice of `latest` read these codes, so the first warning of each is dropped last.
  const marks = warnings.filter((warning) => isShortfall(warning) || warning.code === RESTORE_LOST_WARNING);
  const firstMarks = marks.filter((mark) => mark === marks.find(({ code }) => code === mark.code));
  const ranked = [...new Set([...firstMarks, ...warnings])];
  return [...ranked.slice(0, count), { code: 'more-warnings', message }];
}
