/** The binaries that setup found for one tool, and where they came from. */
export interface FoundProgram {
  from: string;
  version: string;
  paths: Record<string, string>;
}

export function cacheFolder(): string;
/** Returns whether etcd-warden refuses to defragment this release of etcd. */
export function isUnsafeToDefragment(version: string): boolean;
export function manifestFile(): string;
export function readManifest(): Record<string, FoundProgram>;
/** Returns whether the entry's files still exist. */
export function usable(entry: FoundProgram | undefined): boolean;
