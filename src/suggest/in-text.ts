/** Finds the suggested commands in a message, and completes them. */
import { HINT_LABEL } from '../errors.ts';
import { type ConnectionSettings, etcdctlFlags, unsetConflictingEnv } from '../etcd/client/etcdctl.ts';
import { command } from '../util/quote.ts';
import { completeCommand, type FlagsFor } from './complete.ts';

/** A command is in backticks, or is all that a hint consists of. */
const START = `(?<=\`|^${HINT_LABEL})`;
/** The arguments end with the line, or at a backtick that is not quoted. A key may contain one. */
const ARGS = /(?:'[^'\n]*'|\\.|[^`\n])+/.source;
const OWN_COMMAND = new RegExp(`${START}etcd-warden ${ARGS}`, 'gm');
/** Matches etcdctl commands that connect to a cluster. */
const ETCDCTL_COMMAND = new RegExp(`${START}etcdctl (?:alarm|del|get|member|role|user) ${ARGS}`, 'gm');

export function completeText(text: string, flagsFor: FlagsFor, cluster: ConnectionSettings | undefined): string {
  return text
    .replaceAll(OWN_COMMAND, (line) => completeCommand(line, flagsFor))
    .replaceAll(ETCDCTL_COMMAND, (line) => completeEtcdctl(line, cluster));
}

function completeEtcdctl(line: string, cluster: ConnectionSettings | undefined): string {
  if (line.includes(' --endpoints=')) return line;
  if (cluster === undefined) return unsetConflictingEnv(line);
  // Only root may change users and roles, and such hints are shown to a user who lacks a permission.
  const needsRoot = /^etcdctl (?:role|user) /.test(line);
  const flags = etcdctlFlags(needsRoot ? { ...cluster, user: 'root' } : cluster);
  return unsetConflictingEnv(`${line} ${command(...flags)}`);
}
