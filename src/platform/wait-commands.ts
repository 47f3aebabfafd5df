/** Builds printed commands that wait. Each has a deadline, and needs only a shell and coreutils. */
import type { Command } from '../step.ts';
import { command } from '../util/quote.ts';
import { described, loop, runBy } from '../util/script.ts';

export function waitForApiServer(kubectl: string): Command {
  const poll = loop(`until ${kubectl} get --raw /readyz --request-timeout=5s`, ['sleep 1']);
  return described('Wait up to five minutes for the API server.', runBy('timeout 300 sh -c', [poll]));
}

/** The units of RKE2 and k3s have no start timeout, so systemctl could wait forever. The job continues in systemd. */
export function startWithTimeout(verb: 'start' | 'restart', unit: string): string {
  return command('timeout', '15m', 'systemctl', verb, unit);
}
