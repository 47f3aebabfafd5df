/** Builds the step that deletes the leader keys that a restore has brought back. */
import { type ConnectionSettings, etcdctlFlags, unsetConflictingEnv } from '../../etcd/client/etcdctl.ts';
import { plural } from '../../util/plural.ts';
import { command } from './shell.ts';
import { step } from './step.ts';
import type { PlanStep } from './types.ts';

export const ADD_CERTIFICATES_NOTE = 'add --cacert, and --cert and --key if etcd requires a client certificate';
const LIVE_LOCK_NOTE = 'SKIP THIS if a client has run since etcd started: the key may be a live lock by now';

/** Where and how etcdctl reaches the new cluster. */
export interface Etcdctl {
  readonly where: string;
  readonly flags: readonly string[];
  /** Builds the command from the arguments of etcdctl. */
  readonly commandOf: (args: readonly string[]) => string;
  readonly notes?: readonly string[];
}

export function etcdctlOnHost(where: string, connection: ConnectionSettings): Etcdctl {
  const usesTls = connection.endpoints.some((url) => url.startsWith('https:'));
  const lacksCertificates = usesTls && connection.tls?.caFile === undefined && connection.tls?.certFile === undefined;
  return {
    where,
    flags: etcdctlFlags(usesTls ? connection : { ...connection, tls: {} }),
    commandOf: (args) => unsetConflictingEnv(command('etcdctl', ...args)),
    notes: lacksCertificates ? [ADD_CERTIFICATES_NOTE] : [],
  };
}

/** Reads the flags that etcd-warden and etcdctl have in common. */
export function credentialsIn(flags: readonly string[]): Pick<ConnectionSettings, 'tls' | 'user'> {
  const valueOf = (flag: string): string | undefined => (flags.includes(flag) ? flags[flags.indexOf(flag) + 1] : undefined);
  const insecureSkipVerify = flags.includes('--insecure-skip-tls-verify');
  return {
    tls: { caFile: valueOf('--cacert'), certFile: valueOf('--cert'), keyFile: valueOf('--key'), insecureSkipVerify },
    user: valueOf('--user'),
  };
}

export function deleteKeysSteps(keys: readonly string[] | undefined, { where, flags, commandOf, notes = [] }: Etcdctl): PlanStep[] {
  if (keys === undefined || keys.length === 0) return [];
  // One command for each key: etcdctl takes a second key as the end of a range.
  const argsOf = (key: string): string[] => (key.startsWith('-') ? ['del', ...flags, '--', key] : ['del', key, ...flags]);
  return [
    step({
      name: 'delete-leader-keys',
      title: `before clients return, delete the old leader ${plural(keys.length, 'key', 'keys')}`,
      why: 'otherwise a former leader finds its own name there, and leads again',
      where,
      commands: keys.map((key) => commandOf(argsOf(key))),
      notes: [LIVE_LOCK_NOTE, ...notes],
    }),
  ];
}
