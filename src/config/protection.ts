/** Spells out the settings that protect the backups of a cluster, for a command that may have no configuration file. */
import { DEFAULT_KEY_PREFIX } from './options/cluster.ts';
import { envNameOfFlag } from './options/option.ts';
import type { ClusterConfig } from './types.ts';

export const PROTECTION_FLAGS = ['recipients', 'signing-key-file', 'backup-files'] as const;
export type ProtectionFlag = (typeof PROTECTION_FLAGS)[number];

export function protectionValuesOf(cluster: ClusterConfig): Record<ProtectionFlag, readonly string[]> {
  return {
    recipients: cluster.encryption.recipients,
    'signing-key-file': signingKeyPathsOf(cluster),
    'backup-files': hostFilesOf(cluster),
  };
}

/** Returns the same settings and the key prefix as environment variables. Unlike flags, these are no error beside a file. */
export function protectionVariablesOf(cluster: ClusterConfig): Map<string, string> {
  const keyPrefix = cluster.keyPrefix === DEFAULT_KEY_PREFIX ? [] : [cluster.keyPrefix];
  const settings = Object.entries({ ...protectionValuesOf(cluster), 'key-prefix': keyPrefix });
  const used = settings.filter(([, values]) => values.length > 0);
  return new Map(used.map(([flag, values]) => [envNameOfFlag(flag), values.join(',')]));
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
