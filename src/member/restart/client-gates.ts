/** Warns if a restart changes how clients connect to the member. It refuses nothing, because the change is deliberate. Pure. */
import type { Launch } from '../../platform/instances/types.ts';
import type { SettingChange } from '../../platform/service/settings-text.ts';
import { settingOf } from '../../platform/settings.ts';
import { unknownIn } from '../../platform/statefulset/unknown-values.ts';
import { gate, type MemberGate } from '../rules.ts';

export interface ClientFacts {
  readonly name: string;
  readonly running: Launch;
  readonly next: Launch;
  readonly changes: readonly SettingChange[];
  /** Whether the next settings allow a connection from this host. */
  readonly mayConnect: boolean;
}

const CLIENT_FLAGS = ['listen-client-urls', 'advertise-client-urls', 'client-cert-auth', 'trusted-ca-file'];

export function changedClientFlags({ running, next, changes }: Pick<ClientFacts, 'running' | 'next' | 'changes'>): string[] {
  // An interrupted run has made the change already, and an operator may have edited the settings manually.
  const isGiven = (flag: string): boolean => changes.some((change) => change.flag === flag);
  const isKnown = (flag: string): boolean =>
    [running, next].every((launch) => launch.complete && unknownIn(settingOf(launch, flag) ?? '') === undefined);
  const isEdited = (flag: string): boolean => isKnown(flag) && settingOf(running, flag) !== settingOf(next, flag);
  return CLIENT_FLAGS.filter((flag) => isGiven(flag) || isEdited(flag));
}

export function clientGates(facts: ClientFacts): MemberGate[] {
  const { name, mayConnect } = facts;
  const changed = changedClientFlags(facts);
  if (changed.length === 0) return [];
  const reminder = gate('start-settings', 'warned', `the restart changes how clients connect to ${name}: ${changed.join(', ')}`, {
    hint: "the daemon's configuration needs the change too: update `endpoints` and `tls` there, and in the other clients of etcd",
  });
  if (mayConnect) return [reminder];
  const message = `this command may be unable to connect to ${name} after the restart, and then fails although etcd runs`;
  const hint =
    'give it a client certificate that the new settings accept, with --cert and --key, and keep a TCP address in listen-client-urls';
  return [gate('start-settings', 'warned', message, { hint }), reminder];
}
