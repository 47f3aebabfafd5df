import type { EtcdService } from '../../../platform/service/types.ts';

export interface LocalService extends EtcdService {
  /** Called before a file is changed or created. Without it, the copy is next to the file. */
  readonly keepOriginal?: (path: string) => Promise<void>;
  /** If its settings cannot be edited, the replacement waits for an operator to do it, instead of refusing. */
  readonly allowsManualEdit?: boolean;
}
