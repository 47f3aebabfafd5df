/** The members that the daemon has discovered, in its state directory. The daemon writes the file, and its jobs read it. */
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { hostname, uptime } from 'node:os';
import { resolve } from 'node:path';
import { statePath } from '../../config/state-directory.ts';
import { decimal, hexId, integer, list, optional, record, text } from '../../format/json-readers.ts';
import { type StateFile, stateFile } from '../../disk/state-file.ts';
import { readBootIdentity } from '../../disk/temporary-files.ts';
import { raceTimeout } from '../../util/timeouts.ts';
import type { ClusterAccess } from '../types.ts';

export interface KnownMember {
  readonly id: string;
  readonly endpoint: string;
  readonly raftTerm: string;
  readonly revision: string;
  /** When its process started. Absent for configured endpoints, and without metrics. */
  readonly startedMs?: number | undefined;
}

export interface KnownMembers {
  readonly clusterId: string;
  /** The result of {@link identifyWriter} in the process that wrote the file. */
  readonly writer: string;
  readonly startsReadMs: number;
  readonly members: readonly KnownMember[];
}

const SCHEMA = 1;
const MAX_MEMBERS = 100;
/** A hung state directory must not stop the probes. */
const FILE_TIMEOUT_MS = 3_000;

const readMember = record<KnownMember>({ id: hexId, endpoint: text, raftTerm: decimal, revision: decimal, startedMs: optional(integer) });
const readContent = record<KnownMembers & { readonly schema: number }>({
  schema: integer,
  clusterId: hexId,
  writer: text,
  startsReadMs: integer,
  members: list(readMember, MAX_MEMBERS),
});

/**
 * Other endpoints may lead to another cluster, so they have a file of their own.
 * @returns undefined if only the configured endpoints may be used. No other address gets the password.
 */
export function knownMembersPath({ name, endpoints, knownMembers, discover, user }: ClusterAccess): string | undefined {
  if (knownMembers === undefined || !discover || user !== undefined) return undefined;
  return statePath(knownMembers.stateDir, 'members', `${name}.${digestOf(endpoints.toSorted())}.json`);
}

/** A new client waits this long for a powered-off host before it tries remembered members. A short deadline must allow for that. */
export function fallbackDelayMsOf(access: ClusterAccess): number {
  return knownMembersPath(access) === undefined ? 0 : access.dialTimeoutMs;
}

/** Returns undefined if the file is missing, damaged or from a different version. */
export async function readKnownMembers(path: string, signal: AbortSignal | undefined): Promise<KnownMembers | undefined> {
  const found = await raceTimeout(FILE_TIMEOUT_MS, signal, () => knownMembersFile(path).read()).catch(() => undefined);
  return found?.state;
}

/** @throws the file system error */
export function writeKnownMembers(path: string, known: KnownMembers, signal: AbortSignal): Promise<void> {
  return raceTimeout(FILE_TIMEOUT_MS, signal, () => knownMembersFile(path).write(known));
}

function knownMembersFile(path: string): StateFile<KnownMembers | undefined> {
  return stateFile<KnownMembers | undefined>(path, {
    empty: undefined,
    synced: true,
    encode: (known) => ({ schema: SCHEMA, ...known }),
    decode(value) {
      const { schema, ...known } = readContent(value, '');
      return schema === SCHEMA ? known : undefined;
    },
  });
}

/** A copied VM has the file of its original, and may have its host name too. Only the boot always differs. */
export function identifyWriter(path: string): string {
  const boot = readBootIdentity((file) => readFileSync(file, 'utf8'), Date.now() / 1000 - uptime());
  return digestOf([boot, hostname(), resolve(path)]);
}

function digestOf(parts: readonly string[]): string {
  return createHash('sha256').update(JSON.stringify(parts)).digest('hex').slice(0, 16);
}
