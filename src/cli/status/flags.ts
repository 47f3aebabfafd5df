import type { Invocation } from '../command.ts';

export const STATUS_FLAGS = [
  ['--verbose', 'also show all columns and figures, why each problem matters, and all steps'],
  ['--cluster-only', 'do not read the stores, and ignore backups in the exit code'],
  ['--watched', 'show the watched clusters instead of a configured cluster'],
] as const;
export type StatusInvocation = Invocation<typeof STATUS_FLAGS>;
