/** What the operator is told if the given endpoints lead only to the member that is replaced. Pure. */
import { actsOnFlag } from '../../config/options/flags.ts';
import type { ClusterConfig } from '../../config/types.ts';
import { WardenError } from '../../errors.ts';
import { Block } from '../../step.ts';
import { connectionFlags } from '../../suggest/config-flags.ts';
import { completeText, missingFlagsFrom } from '../../suggest/suggestion.ts';
import { command } from '../../util/quote.ts';
import { gate, type MemberGate } from '../rules.ts';

export interface OtherEndpoints {
  /** The cluster, with the addresses of its healthy members as `endpoints`. */
  readonly cluster: ClusterConfig;
  /** The configuration file, which `--endpoints` excludes. */
  readonly file: string | undefined;
}

/** A token can expire at any step, and the password is sent only to the given endpoints. */
export function loginGate(name: string, others: OtherEndpoints): MemberGate {
  const message = `the given endpoints lead only to ${name}, so no login is possible after its removal: the password is not sent to discovered addresses`;
  return gate('last-endpoint', 'refused', message, { hint: `use a healthy member: ${flagsText(others)}` });
}

/** Points the hint of an error, and the commands in it, at the healthy members. */
export function withOtherEndpoints(error: WardenError, name: string, others: OtherEndpoints): WardenError {
  const flagsFor = missingFlagsFrom((suggestion) => (actsOnFlag(suggestion.name, 'endpoints') ? connectionFlags(others.cluster) : []));
  const complete = (text: string): string => completeText(text, flagsFor, others.cluster);
  const advice = `until ${name} is back, run \`member replace\` through a healthy member: ${flagsText(others)}`;
  const line = error.hint === undefined ? advice : `${complete(error.hint)}; ${advice}`;
  const hint = error.hintLines === undefined ? line : new Block(line, [...error.hintLines, advice]);
  return new WardenError(error.code, error.message, { hint, cause: error.cause });
}

/** Includes the TLS files, because `--endpoints` also turns off the detection of the local etcd. */
export function flagsText({ cluster, file }: OtherEndpoints): string {
  const flags = connectionFlags(cluster);
  if (file === undefined) return `\`${command(...flags)}\``;
  return `add its address to \`endpoints\` in ${file}, or use these flags instead of the file: \`${command(...flags, '--cluster', cluster.name)}\``;
}
