/** Explains from the end of one member's log why etcd does not work. Pure. */
import { type Exit, Exits } from './exits.ts';
import { PeerTls, type PeerTlsError } from './peer-tls.ts';
import { EventReader } from './reader.ts';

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
