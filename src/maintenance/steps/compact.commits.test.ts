import { expect, test } from 'vitest';
import type { ClusterState } from '../planner/types.ts';
import { awaitCommits } from './compact.ts';
import type { StepContext } from './step-context.ts';

test('no write is attempted after an abort that interrupts the wait for commits', async () => {
  const stop = new AbortController();
  const reason = new Error('stopping');
  let writes = 0;
  const status = async (): Promise<never> => {
    stop.abort(reason);
    throw reason;
  };
  const context = {
    signal: stop.signal,
    keyPrefix: '/etcd-warden',
    timings: { pollMs: 1 },
    open: () => ({ status, close: () => {} }),
    maintenanceClient: { provePut: async () => (writes += 1) },
  } as unknown as StepContext;
  const state = { members: [{ endpoint: 'm1', readMs: 1 }] } as unknown as ClusterState;
  await expect(awaitCommits(state, context)).rejects.toBe(reason);
  expect(writes).toBe(0);
});
