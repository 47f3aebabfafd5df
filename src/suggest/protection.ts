/** Keeps a suggested command from protecting a backup less than the command or the daemon that prints it. */
import { type Call, type CommandName, leadsToBackup, traitsOf } from '../config/command-traits.ts';
import { actsOnFlag } from '../config/options/flag-scope.ts';
import { envNameOfFlag } from '../config/options/option.ts';
import type { ClusterConfig } from '../config/types.ts';

const PROTECTION_FLAGS = ['recipients', 'signing-key-file', 'backup-files'] as const;
type ProtectionFlag = (typeof PROTECTION_FLAGS)[number];

/** Returns the names of the flags that this call needs, or passes on to the commands that it prints. */
export function protectionFlagNames(name: CommandName, call: Call): ProtectionFlag[] {
  if (leadsToBackup(name, call)) return PROTECTION_FLAGS.filter((flag) => actsOnFlag(name, flag));
  return traitsOf(name).signsRecords === true ? ['signing-key-file'] : [];
}

/** Returns those flags with the values of the cluster, whether they come from flags, the environment or a file. */
export function protectionFlags(cluster: ClusterConfig, name: CommandName, call: Call): string[] {
  const values: Record<ProtectionFlag, readonly string[]> = {
    recipients: cluster.encryption.recipients,
    'signing-key-file': signingKeyPathsOf(cluster),
    'backup-files': hostFilesOf(cluster),
  };
  return protectionFlagNames(name, call).flatMap((flag) => values[flag].flatMap((value) => [`--${flag}`, value]));
}

/** A key without a lasting path, such as `<(vault read ...)`, gets a placeholder. The command finds our own environment variable itself. */
function signingKeyPathsOf({ signing: { key } }: ClusterConfig): string[] {
  if (key === undefined || key.variable === envNameOfFlag('signing-key')) return [];
  return [key.printablePath ?? 'FILE'];
}

/** `backup.filesStores` has no flag, so the flag would send the files to stores that must not have them. */
function hostFilesOf({ backup: { files, filesStores, stores } }: ClusterConfig): readonly string[] {
  const isForEveryStore = stores.every((store) => filesStores.includes(store));
  return isForEveryStore ? files : [];
}
