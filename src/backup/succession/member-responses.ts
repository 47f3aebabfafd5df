/** Asks the addresses of former peers which cluster runs there. They were advertised, so the rule for advertised addresses applies. */
import { WardenError } from '../../errors.ts';
import { withoutLogin } from '../../etcd/client/access.ts';
import { credentialsOf } from '../../etcd/client/credentials.ts';
import { withMember } from '../../etcd/client/member-client.ts';
import { fetchProcessStart } from '../../etcd/client/member-metrics.ts';
import { hex } from '../../etcd/ids.ts';
import { dialRefusalReason } from '../../etcd/transport/endpoint.ts';
import type { ClusterAccess, MemberStatus } from '../../etcd/types.ts';
import type { Succession } from '../../format/succession.ts';
import { abortAfter } from '../../util/timeouts.ts';
import { type KeyOptions, readSuccession, type ServedSuccessions } from './in-etcd.ts';

/** A member that responds. IDs are in hex. */
export interface MemberResponse {
  readonly endpoint: string;
  readonly clusterId: string;
  readonly memberId: string;
  /** Undefined if the member demands a password, which only configured endpoints receive. */
  readonly status: MemberStatus | undefined;
  /** Undefined if the key cannot be read. */
  readonly records: readonly Succession[] | undefined;
}

/** Lost hosts never respond, and every check waits for them. */
const CONTACT_TIMEOUT_MS = 2_000;
/** For a member that has responded. A missing response would turn a clear case into a contested one. */
export const RESPONSE_TIMEOUT_MS = 10_000;

export interface AddressProbeOptions extends KeyOptions {
  /** How long to wait for the first response of an address. The default suits a command. */
  readonly contactMs?: number | undefined;
  /** Addresses that have just responded. They are no lost hosts, so a slow response is awaited. */
  readonly responding?: readonly string[];
}

/** Omits addresses that do not respond, or must not be dialed. */
export async function probeAddresses(
  access: ClusterAccess,
  urls: readonly string[],
  options: AddressProbeOptions,
): Promise<MemberResponse[]> {
  const endpoints = [...new Set(urls.flatMap((url) => dialable(access, url) ?? []))];
  const memberResponses = await Promise.all(endpoints.map((endpoint) => probeAddress(access, endpoint, options)));
  options.signal.throwIfAborted();
  return memberResponses.filter((each) => each !== undefined);
}

/** Returns the address in its normal form, or undefined if it must not be dialed. */
export function dialable(access: ClusterAccess, url: string): string | undefined {
  const credentials = credentialsOf(access);
  try {
    const endpoint = credentials.parse(url);
    return dialRefusalReason(endpoint, credentials.endpoints) === undefined ? endpoint.url : undefined;
  } catch {
    return undefined;
  }
}

async function probeAddress(access: ClusterAccess, endpoint: string, options: AddressProbeOptions): Promise<MemberResponse | undefined> {
  const { keyPrefix, signal, contactMs = CONTACT_TIMEOUT_MS } = options;
  const limited = (ms = RESPONSE_TIMEOUT_MS): AbortSignal => abortAfter(ms, signal);
  // A token of this cluster is not valid in another, so the first calls go without one.
  const anonymous = withoutLogin(access);
  const read = (through: ClusterAccess, ms?: number): Promise<ServedSuccessions | undefined> =>
    readSuccession(through, endpoint, { keyPrefix, signal: limited(ms) }).catch(() => undefined);
  const statusMs = options.responding?.includes(endpoint) === true ? RESPONSE_TIMEOUT_MS : contactMs;
  const found = await withMember(anonymous, endpoint, async (client) => {
    try {
      const status = await client.status(limited(statusMs));
      return { ...status, status };
    } catch (error) {
      if (!(error instanceof WardenError) || ['unreachable', 'timeout', 'interrupted', 'tls-failed'].includes(error.code)) throw error;
      return { ...(await client.identity(limited())), status: undefined };
    }
  }).catch(() => undefined);
  if (found === undefined) return undefined;
  const [served, status] = await Promise.all([
    read(anonymous).then((result) => result ?? (access.user === undefined ? undefined : read(access, contactMs))),
    found.status ?? withMember(access, endpoint, (client) => client.status(limited(contactMs))).catch(() => undefined),
  ]);
  return { endpoint, clusterId: hex(found.clusterId), memberId: hex(found.memberId), status, records: served?.records };
}

export interface MemberClock {
  /** The member's own clock, in whole seconds. */
  readonly nowMs: number;
  readonly uptimeMs: number;
}

/** Returns undefined if the member's metrics cannot be read. */
export async function fetchMemberClock(access: ClusterAccess, endpoint: string, signal: AbortSignal): Promise<MemberClock | undefined> {
  const start = await fetchProcessStart(access, endpoint, abortAfter(RESPONSE_TIMEOUT_MS, signal));
  const nowMs = Date.parse(start?.date ?? '');
  return start === undefined || Number.isNaN(nowMs) ? undefined : { nowMs, uptimeMs: nowMs - start.startedMs };
}
