import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { clusterViewOf, memberView } from '../../test/support/etcd/membership.ts';
import { withReportDeadlines } from './interim-report.ts';

const view = { ...clusterViewOf([memberView(1n)]), alarms: [{ type: 'NOSPACE' as const, memberId: 1n }] };

beforeEach(() => {
  vi.useFakeTimers();
});
afterEach(() => {
  vi.useRealTimers();
});

test.each([
  ['prints the findings about etcd within 30 seconds while it still reads a store', 600_000, true],
  ['prints nothing ahead if it ends in time', 20_000, false],
])('a report %s', async (_, durationMs, isPrinted) => {
  const lines: (string | undefined)[] = [];
  void withReportDeadlines({ endpoints: [] }, { progress: ({ message }) => void lines.push(message) }, async (interim) => {
    await interim.addProbe(Promise.resolve(view));
    await new Promise((resolve) => setTimeout(resolve, durationMs));
  });
  await vi.advanceTimersByTimeAsync(29_000);
  expect(lines.includes('etcd so far: the NOSPACE alarm is active for m1')).toBe(isPrinted);
});
