/** Builds printed commands that wait. Each has a deadline, and needs only a shell and coreutils. */
import { command } from '../util/quote.ts';

export function waitForApiServer(kubectl: string): string {
  return command('timeout', '300', 'sh', '-c', `until ${kubectl} get --raw /readyz --request-timeout=5s; do sleep 1; done`);
}

/** The units of RKE2 and k3s have no start timeout, so systemctl could wait forever. The job continues in systemd. */
export function startWithTimeout(verb: 'start' | 'restart', unit: string): string {
  return command('timeout', '15m', 'systemctl', verb, unit);
}
