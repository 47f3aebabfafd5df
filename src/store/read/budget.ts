/** How far this process reads ahead. Memory is limited for each process, so the budget is set for the whole process. */
export interface ReadBudget {
  /** The concurrent reads from one object store. */
  readonly requests: number;
  /** The bytes that one reader may have requested, and not yet used. */
  readonly bytes: number;
}

/** An operator is waiting. With round trips of 100 ms, this reads up to 1 280 small objects or 320 MiB per second. */
const FOREGROUND: ReadBudget = { requests: 128, bytes: 32 << 20 };
/** Several jobs run at once within the memory limit of the daemon, and may share a link with etcd. */
const BACKGROUND: ReadBudget = { requests: 8, bytes: 8 << 20 };

let budget = FOREGROUND;

export function readBudget(): ReadBudget {
  return budget;
}

/** Call this before the first store is opened. */
export function useBackgroundReadBudget(): void {
  budget = BACKGROUND;
}
