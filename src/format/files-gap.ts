/** A backup that lacks host files, or has stale ones, says so in a warning. The newest one's warning becomes a finding. */
import type { Manifest } from './types.ts';

const CODES = ['files-incomplete', 'control-plane-keys-missing'] as const;

export interface FilesGap {
  readonly code: (typeof CODES)[number];
  readonly message: string;
}

export function filesGapOf(warnings: Manifest['warnings']): { readonly filesGap?: FilesGap } {
  const filesGap = warnings.find((warning): warning is FilesGap => CODES.some((code) => code === warning.code));
  return filesGap === undefined ? {} : { filesGap };
}

/** A backup can have stale files and a gap at once. */
export function staleFilesOf(warnings: Manifest['warnings']): { readonly staleFiles?: string } {
  const warning = warnings.find(({ code }) => code === 'files-stale');
  return warning === undefined ? {} : { staleFiles: warning.message };
}
