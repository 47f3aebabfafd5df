/** Keeps a suggested command from protecting a backup less than the command or the daemon that prints it. */
import { type Call, type CommandName, leadsToBackup, traitsOf } from '../config/command-traits.ts';
import { actsOnFlag } from '../config/options/flags.ts';
import { PROTECTION_FLAGS, type ProtectionFlag, protectionValuesOf } from '../config/protection.ts';
import type { ClusterConfig } from '../config/types.ts';

/** Returns the names of the flags that this call needs, or passes on to the commands that it prints. */
export function protectionFlagNames(name: CommandName, call: Call): ProtectionFlag[] {
  if (leadsToBackup(name, call)) return PROTECTION_FLAGS.filter((flag) => actsOnFlag(name, flag));
  return traitsOf(name).signsRecords === true ? ['signing-key-file'] : [];
}

/** Returns those flags with the values of the cluster, whether they come from flags, the environment or a file. */
export function protectionFlags(cluster: ClusterConfig, name: CommandName, call: Call): string[] {
  const values = protectionValuesOf(cluster);
  return protectionFlagNames(name, call).flatMap((flag) => values[flag].flatMap((value) => [`--${flag}`, value]));
}
