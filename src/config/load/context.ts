import type { Option, Use } from '../options/option.ts';
import type { FileAccess } from './file-access.ts';
import type { Environment, Flags } from './given-values.ts';
import type { ConfigProblem } from './problems.ts';
import type { Entry, Given } from './schema.ts';

export interface LoadContext {
  readonly flags: Flags;
  /** Cluster options whose flags override the file. */
  readonly overridableOptions: readonly Option[];
  readonly env: Environment;
  readonly cwd: string;
  readonly files: FileAccess;
  readonly credentialSources?: ReadonlyMap<string, string> | undefined;
  readonly now: Date;
  readonly uid: number;
  readonly copy: boolean;
  readonly prunes: boolean;
  readonly uses: readonly Use[];
  readonly followsSchedule: boolean;
  readonly problems: ConfigProblem[];
  readonly warnings: string[];
  /** Has an entry for each cluster, if there are several. */
  readonly clusterWarnings: Map<string, string[]>;
  readonly entries: Entry[];
  readonly local:
    | { readonly endpoints: readonly string[]; readonly caFile?: string; readonly certFile?: string; readonly keyFile?: string }
    | undefined;
  readonly inherited: Given;
  readonly mayInherit: boolean;
}
