/** Finds out from a member's log why TLS fails between it and its peers. */
import type { LogEvent } from './events.ts';
import { quotable } from './values.ts';

export interface PeerTlsError {
  /** The peer's ID in hex. Empty if the log does not have it. */
  readonly peer: string;
  /** `plain-http`: one side uses TLS, and the other does not. `rejected`: the text has the reason, or the other side's log does. */
  readonly problem: 'expired' | 'wrong-name' | 'unknown-ca' | 'plain-http' | 'rejected';
  /** Whose certificate was rejected: that of the member that wrote the log, or the peer's. */
  readonly certificate: 'own' | 'peer';
  /** etcd's reason. */
  readonly text: string;
}

const PROBLEMS: readonly (readonly [RegExp, PeerTlsError['problem']])[] = [
  [/certificate has expired|expired certificate/, 'expired'],
  [/certificate is (?:not )?valid for|doesn't contain any IP SANs|does not match any of DNSNames|legacy Common Name/, 'wrong-name'],
  [/unknown (?:certificate )?authority/, 'unknown-ca'],
  [/does not look like a TLS handshake|HTTP response to HTTPS client|malformed HTTP response|HTTP request to an HTTPS/, 'plain-http'],
  [/\b(?:tls|x509): |client certificate authentication failed/, 'rejected'],
];
/** A peer that rejects this member after the handshake only closes the connection. */
const CLOSED = /EOF|connection reset|broken pipe/;
/** etcd reports an unreachable peer at least every 30 s. */
const MAX_AGE_MS = 60_000;
const MAX_PEERS = 100;

interface Failure {
  readonly reason: string;
  readonly timeMs: number | undefined;
}

export class PeerTls {
  readonly #peers = new Map<string, Failure>();
  #handshake: Failure | undefined;
  #hasFailedToJoin = false;

  clear(): void {
    this.#peers.clear();
    this.#handshake = undefined;
    this.#hasFailedToJoin = false;
  }

  take(event: LogEvent, timeMs: number | undefined): void {
    if (event.kind === 'settings' && event.version) this.clear();
    else if (event.kind === 'peer-back') this.#peers.delete(event.peer);
    else if (event.kind === 'fault') this.#hasFailedToJoin ||= event.fault.cause === 'peers-unreachable';
    else if (event.kind === 'handshake-failed' && problemOf(event.reason) !== undefined) this.#handshake = { reason: event.reason, timeMs };
    else if (event.kind === 'peer-lost' && event.reason !== '' && this.#peers.size < MAX_PEERS) {
      const known = this.#peers.get(event.peer)?.reason;
      const keepsReason = known !== undefined && problemOf(known) !== undefined && CLOSED.test(event.reason);
      this.#peers.set(event.peer, { reason: keepsReason ? known : event.reason, timeMs });
    }
  }

  /** Returns the errors that last until the end of the log. */
  list(endMs: number | undefined): PeerTlsError[] {
    const isCurrent = ({ timeMs }: Failure): boolean => timeMs === undefined || endMs === undefined || endMs - timeMs <= MAX_AGE_MS;
    const handshake = this.#handshake !== undefined && isCurrent(this.#handshake) ? this.#handshake.reason : '';
    // Anyone can fail a handshake, so that only explains a peer that closes this member's connections too.
    const reasons = [...this.#peers]
      .filter(([, failure]) => isCurrent(failure))
      .map(([peer, { reason }]) => [peer, reason === 'EOF' && handshake.startsWith('remote error') ? handshake : reason] as const);
    return [...reasons, ...(this.#hasFailedToJoin ? [['', handshake] as const] : [])].flatMap(([peer, reason]) => {
      const problem = problemOf(reason);
      const certificate = reason.includes('remote error: tls') ? 'own' : 'peer';
      return problem === undefined ? [] : [{ peer, problem, certificate, text: quotable(reason) }];
    });
  }
}

function problemOf(reason: string): PeerTlsError['problem'] | undefined {
  return PROBLEMS.find(([pattern]) => pattern.test(reason))?.[1];
}
