/** Explains from a member's log why etcd does not work, and what to do about it. Pure. */
import type { LogEvent } from './events.ts';
import { type Exit, Exits } from './exits.ts';
import type { StartCause } from './faults.ts';
import { EventReader } from './reader.ts';
import { quotable } from './values.ts';

export interface LastRun {
  /** Why etcd last exited or could not start. It is history if `followedBy` is `success`. A clean stop is no exit. */
  readonly exit: Exit | undefined;
  /** Only systemd has reported that exit, and without a reason. */
  readonly isUnexplained?: boolean;
  /** Why the last process could not connect to its peers. */
  readonly peerTls: readonly PeerTlsError[];
  /** Whether the last process exchanged requests with members of a different cluster. */
  readonly hasForeignContact: boolean;
}

/**
 * @param lines from etcd's unit or pod, the oldest first, in any format that `doctor --log` reads. The kernel's lines may follow.
 * @param nowMs gives a year to journal times that have none
 */
export function lastRunOf(lines: readonly string[], nowMs = 0): LastRun {
  const reader = new EventReader(nowMs, true);
  for (const line of lines) reader.read(line);
  const [exits, peerTls] = [new Exits(), new PeerTls()];
  let hasForeignContact = false;
  for (const { event, timeMs } of reader.drain()) {
    exits.take(event, timeMs);
    peerTls.take(event, timeMs);
    if (event.kind === 'settings' && event.version) hasForeignContact = false;
    else hasForeignContact ||= event.kind === 'other-cluster';
  }
  return { exit: exits.last, isUnexplained: exits.isUnexplained, peerTls: peerTls.list(reader.period.endMs), hasForeignContact };
}

// Finds out from a member's log why TLS fails between it and its peers.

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

// What to do about a failed start, or about a TLS error between members, that the log explains.

export const START_REMEDIES: Readonly<Record<StartCause, string>> = {
  'setting-conflict': 'Remove either the flag or the environment variable, and start etcd.',
  'setting-unknown': 'Remove or correct the flag, and start etcd. `etcd --help` lists the flags of this version.',
  'setting-invalid': 'Correct the setting, and start etcd.',
  'address-in-use': 'Stop the process that listens on this port (`ss -ltnp` shows it), or give etcd another port. Then start etcd.',
  'address-missing': 'Give the host this address again (`ip address` lists its addresses), or correct the listen URLs. Then start etcd.',
  'permission-denied':
    "Give etcd's user access to this path, and start etcd. After a restore as root, run `chown -R` on the data directory.",
  'file-missing': 'Restore the file or correct its path, and start etcd.',
  'certificate-unusable': 'Check that the certificate and key files are complete and belong together, and start etcd.',
  'binary-too-old': 'Start the etcd version that last ran on this data. An older minor version cannot read it.',
  'v2-data':
    'Install etcd 3.5 again, and start etcd. `etcd-warden doctor --upgrade 3.6` then shows how to remove the v2 data that etcd 3.6 rejects.',
  'data-locked':
    'Stop the other process that has the data open (`lslocks` shows it). If there is none, etcd is still loading a large database: wait.',
  'wal-mount-point': 'etcd cannot create its WAL in a mount point. Set --wal-dir to a subdirectory of it, and start etcd.',
  'peers-unreachable':
    'A new member needs a running member to join. Check the peer URLs in --initial-cluster, and that this host can reach them.',
  'not-a-member':
    "The cluster's member list does not have this name and peer URL. Compare them with `etcd-warden member list`; if the host's address changed, give it the old one back.",
  'not-ready':
    'k3s or RKE2 is waiting for its etcd. Check that a majority of the servers run. On RKE2, read the etcd log in /var/log/pods/kube-system_etcd-*/etcd.',
  'unit-invalid': 'Correct the unit (`systemctl cat` shows it), run `systemctl daemon-reload`, and start etcd.',
  'start-timeout':
    'etcd reports that it has started only once it has a quorum. Start the other members at the same time, and check that they can reach each other.',
};

/** @param own the member that wrote the log */
export function describePeerTls(
  { problem, certificate, text }: PeerTlsError,
  own: string,
  peers: string,
): { readonly measured: string; readonly remedy: string } {
  const [holder, checker] = certificate === 'own' ? [own, peers] : [peers, own];
  const rejects = `the peer certificate of ${holder} is rejected by ${checker}`;
  const texts: Readonly<Record<PeerTlsError['problem'], readonly [string, string]>> = {
    expired: [
      `${rejects}, because it has expired or is not valid yet`,
      `Check the clocks. Then run \`etcd-warden doctor\` on the host of ${holder}: it lists every certificate to renew there.`,
    ],
    'wrong-name': [
      `${rejects}, because it is for a different name or address`,
      `Issue a peer certificate for ${holder} that has the host of its peer URL, and the address from which it connects.`,
    ],
    'unknown-ca': [
      `${rejects}, because it is from an unknown CA`,
      `Issue the peer certificate of ${holder} from the cluster's CA, or add its CA to --peer-trusted-ca-file of ${checker} and restart etcd there.`,
    ],
    'plain-http': [
      `one side of the connection from ${own} to ${peers} uses TLS, and the other uses plain HTTP`,
      `Give --listen-peer-urls of ${peers} the scheme that \`etcd-warden member list\` shows, or correct its peer URL in the member list.`,
    ],
    rejected: [
      rejects,
      certificate === 'own' ? `Read the log of ${checker}, which has the reason.` : `Correct the peer certificate of ${holder}.`,
    ],
  };
  const [measured, remedy] = texts[problem];
  return { measured: `${measured}: ${text}`, remedy };
}
