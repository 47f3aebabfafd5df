/**
 * Recognizes the errors that members return while there is no leader, and retries until there is one. A host that
 * stalls for a second is enough to cause an election.
 */
import { until } from '../processes.ts';

/**
 * The request was not applied: see api/v3rpc/rpctypes/error.go, ErrProposalDropped in raft.go, and v3_server.go.
 * `unhealthy cluster` is returned for five seconds after an election.
 */
const NOT_APPLIED = /raft proposal dropped|etcdserver: (no leader|not capable|too many requests|unhealthy cluster)/;
/** The request may have been applied, so only reads are retried. */
const OUTCOME_UNKNOWN =
  /etcdserver: (leader changed|request timed out|server stopped)|raft: stopped|UNAVAILABLE|DEADLINE_EXCEEDED|context deadline exceeded/;

/** The first or second argument of a read-only etcdctl command. */
const READ_ONLY_ARGS = new Set(['get', 'endpoint', 'list', 'status', 'save', 'timetolive']);

/** Whether an etcdctl command is read-only. */
export function readsOnly(args: readonly string[]): boolean {
  return args.slice(0, 2).some((arg) => READ_ONLY_ARGS.has(arg));
}

/** @param reads whether the request may be retried after an error that leaves its outcome unknown */
function isRetryable(error: unknown, reads: boolean): boolean {
  const { message } = error as Error;
  return NOT_APPLIED.test(message) || (reads && OUTCOME_UNKNOWN.test(message));
}

/**
 * Retries while the error is caused by an election.
 * @throws the last error if the elections do not stop; any other error immediately
 */
export async function retryDuringElections<T>(
  request: () => Promise<T>,
  { reads = true, timeoutMs = 60_000, everyMs = 100 }: { reads?: boolean; timeoutMs?: number; everyMs?: number } = {},
): Promise<T> {
  let response: { value: T } | undefined;
  let lastError = '';
  await until(
    async () => {
      try {
        response = { value: await request() };
        return true;
      } catch (error) {
        if (!isRetryable(error, reads)) throw error;
        lastError = (error as Error).message;
        return false;
      }
    },
    () => lastError,
    { timeoutMs, everyMs },
  );
  return response!.value;
}
