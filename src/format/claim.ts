/**
 * A claim announces that a recovery is about to start a successor. Stores may forbid deletion, so a withdrawal is a
 * further claim with a higher serial. Claims are not signed: one can only make a recovery refuse.
 */
import { orUndefined } from '../util/values.ts';
import { type Fields, hexId, integer, list, onlyTrue, optional, record, text, time } from './json-readers.ts';
import { parseJson, serialize } from './manifest.ts';

export interface Claim {
  readonly schema: number;
  /** The IDs of the new cluster and of those that it supersedes, also through earlier recoveries. */
  readonly successor: string;
  readonly predecessors: readonly string[];
  /** Of the claims for one successor, the highest serial counts. */
  readonly serial: number;
  /** By the clock of the claiming host. */
  readonly time: string;
  /** Where the successor will serve clients. */
  readonly clientUrl: string;
  readonly withdrawn?: true;
}

export const CLAIM_SCHEMA = 1;
export const CLAIM_MAX_BYTES = 4096;
export const MAX_PREDECESSORS = 64;

const FIELDS: Fields<Claim> = {
  schema: integer,
  successor: hexId,
  predecessors: list(hexId, MAX_PREDECESSORS),
  serial: integer,
  time,
  clientUrl: text,
  withdrawn: optional(onlyTrue),
};

const readClaim = record<Claim>(FIELDS);

export function encodeClaim(claim: Claim): Buffer {
  return serialize(readClaim(claim, ''));
}

export function decodeClaim(bytes: Uint8Array): Claim | undefined {
  return orUndefined(() => readClaim(parseJson(bytes), ''));
}

export function standingClaimsOf(claims: readonly Claim[]): Claim[] {
  const oldestFirst = claims.toSorted((a, b) => a.serial - b.serial);
  return [...new Map(oldestFirst.map((claim) => [claim.successor, claim])).values()].filter(({ withdrawn }) => withdrawn !== true);
}
