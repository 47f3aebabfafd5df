import { command } from '../util/quote.ts';

/** The hint for a copy whose content contradicts its manifest. */
export function verifyHint(id: string): string {
  return `verify the copies: \`${command('etcd-warden', 'verify', id)}\``;
}
