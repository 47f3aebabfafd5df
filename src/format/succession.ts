/**
 * A succession records that one cluster runs in place of another. It is kept in etcd and in the stores, and each copy
 * can learn more later. Copies are merged without clocks, because the two sides may disagree about the time.
 * This is the codec; succession-graph.ts says what the records mean.
 */
import { WardenError } from '../errors.ts';
import { orUndefined } from '../util/values.ts';
import {
  decimal,
  hexId,
  id,
  integer,
  invalid,
  list,
  name,
  onlyTrue,
  optional,
  record,
  schemaOf,
  text,
  time,
  type Fields,
  type Reader,
} from './json-readers.ts';
import { parseJson, serialize, sanitizeText } from './manifest.ts';
import type { Succession } from './types.ts';

export type { Succession } from './types.ts';

export const SUCCESSION_SCHEMA = 1;

/** Leaves room for the fact that contains the record. */
const MAX_BYTES = 8192;
const MAX_MEMBERS = 16;
const MAX_URLS = 16;

/** The key in etcd holds this many records: the newest, and those of earlier recoveries. */
export const MAX_RECORDS_IN_ETCD = 8;

export const SUCCESSION_FIELDS: Fields<Succession> = {
  schema: integer,
  id,
  cluster: name,
  predecessor: hexId,
  successor: hexId,
  time,
  host: text,
  statefulSet: optional(text),
  source: record<Succession['source']>({ kind: name, revision: decimal, backup: optional(id), time: optional(time) }),
  revision: decimal,
  members: list(
    record<Succession['members'][number]>({
      name: text,
      id: hexId,
      peerUrls: list(text, MAX_URLS),
      clientUrls: list(text, MAX_URLS),
      voter: boolean,
    }),
    MAX_MEMBERS,
  ),
  lost: list(text, MAX_MEMBERS),
  voters: integer,
  contested: optional(onlyTrue),
  choice: optional(record<NonNullable<Succession['choice']>>({ clusterId: hexId, serial: integer, time, reason: optional(text) })),
  withdrawn: optional(onlyTrue),
};

const readFields = record<Succession>(SUCCESSION_FIELDS);

/** Returns undefined for a record of a newer schema. */
export const readEmbeddedSuccession: Reader<Succession | undefined> = (value, path) =>
  schemaOf(value, path) > SUCCESSION_SCHEMA ? undefined : readSuccession(value, path);

/** @throws WardenError `manifest-invalid` or `manifest-too-long` if readers would reject the record */
export function validateSuccession(succession: Succession): Succession {
  const valid = readSuccession(succession, '');
  const { length } = serialize(valid);
  if (length > MAX_BYTES)
    throw new WardenError('manifest-too-long', `the succession record would have ${length} bytes, but at most ${MAX_BYTES} are allowed`);
  return valid;
}

/** Encodes the value of the key in etcd. */
export function encodeSuccessions(records: readonly Succession[]): string {
  return JSON.stringify(records.slice(-MAX_RECORDS_IN_ETCD).map((each) => readSuccession(each, '')));
}

/** Any client can write to the key, so a value that is not a list of records counts as an empty one. */
export function decodeSuccessions(bytes: Uint8Array): Succession[] {
  const records = orUndefined(() => list(readEmbeddedSuccession, MAX_RECORDS_IN_ETCD)(parseJson(bytes), '')) ?? [];
  return records.filter((each) => each !== undefined);
}

/** Returns one record per succession, with everything that any copy of it knows, oldest first. */
export function mergeSuccessions(copies: readonly Succession[]): Succession[] {
  return Array.from(Map.groupBy(copies, (each) => each.id).values(), (same) => same.reduce(merge)).sort((a, b) => (a.id < b.id ? -1 : 1));
}

/** Whether these copies together know everything that the record says. */
export function isKnownTo(copies: readonly Succession[], succession: Succession): boolean {
  const [known] = mergeSuccessions(copies.filter((each) => each.id === succession.id));
  if (known === undefined) return false;
  const { contested, choice, withdrawn } = merge(known, succession);
  return contested === known.contested && choice === known.choice && withdrawn === known.withdrawn;
}

/** Returns the record of a recovery during which the predecessor has kept its quorum. */
export function asContested(succession: Succession): Succession {
  return { ...succession, contested: true };
}

export function asWithdrawn(succession: Succession): Succession {
  return { ...succession, withdrawn: true };
}

export function withChoice(succession: Succession, clusterId: string, now: Date, reason?: string): Succession {
  const why = reason === undefined ? {} : { reason: sanitizeText(reason) };
  return { ...succession, choice: { clusterId, serial: (succession.choice?.serial ?? 0) + 1, time: now.toISOString(), ...why } };
}

function merge(one: Succession, other: Succession): Succession {
  const withdrawn = one.withdrawn ?? other.withdrawn;
  const contested = one.contested ?? other.contested;
  const choice = isLaterChoice(other.choice, one.choice) ? other.choice : one.choice;
  return { ...one, ...(contested && { contested }), ...(choice && { choice }), ...(withdrawn && { withdrawn }) };
}

/** Two operators who cannot see each other's choice use the same serial. Every reader must then pick the same one. */
function isLaterChoice(one: Succession['choice'], other: Succession['choice']): boolean {
  if (one === undefined || other === undefined) return one !== undefined;
  return one.serial === other.serial ? `${one.time} ${one.clusterId}` > `${other.time} ${other.clusterId}` : one.serial > other.serial;
}

function readSuccession(value: unknown, path: string): Succession {
  const succession = readFields(value, path);
  const at = (field: string): string => (path === '' ? field : `${path}.${field}`);
  const { predecessor, successor, choice } = succession;
  if (predecessor === successor) throw invalid(at('successor'), "an ID other than the predecessor's", successor);
  if (choice !== undefined && choice.clusterId !== predecessor && choice.clusterId !== successor)
    throw invalid(at('choice.clusterId'), 'the ID of the predecessor or the successor', choice.clusterId);
  return succession;
}

function boolean(value: unknown, path: string): boolean {
  if (typeof value !== 'boolean') throw invalid(path, 'true or false', value);
  return value;
}
