/** The binaries that setup found for one tool, and where they came from. */
export interface FoundProgram {
  from: string;
  version: string;
  paths: Record<string, string>;
}

export function cacheFolder(): string;
export function manifestFile(): string;
export function readManifest(): Record<string, FoundProgram>;
/** Returns whether the entry's files still exist. */
export function usable(entry: FoundProgram | undefined): boolean;
