import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { troubled } from '../../test/support/page-models.ts';
import { acceptedHosts, probeRoutes } from './routes.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

function daemonWhoseReportTakes(costMs: number) {
  const state = { isReady: true, reports: 0 };
  const source = {
    ready() {
      state.reports += 1;
      vi.advanceTimersByTime(costMs);
      const reasons = state.isReady ? [] : [{ code: 'too-old' as const, message: '' }];
      return { ready: state.isReady, reasons, clusters: {} };
    },
    metrics: () => Promise.resolve({ contentType: 'text/plain', body: '' }),
    page: troubled,
  };
  const handler = probeRoutes(source, { hosts: acceptedHosts('', []), details: true });
  const statusOf = async (path: string) => (await handler({ method: 'GET', path, headers: { host: 'localhost' } })).status;
  return { state, statusOf };
}

test('a usual probe sees a change at once', async () => {
  const { state, statusOf } = daemonWhoseReportTakes(1);
  expect(await statusOf('/readyz')).toBe(200);
  state.isReady = false;
  expect(await statusOf('/readyz')).toBe(503);
});

test.each(['/readyz', '/health'])('200 pollers of %s share a few reports, and see a change after a second', async (path) => {
  const { state, statusOf } = daemonWhoseReportTakes(25);
  for (let poller = 0; poller < 200; poller++) expect(await statusOf(path)).toBe(200);
  expect(state.reports).toBe(4);
  state.isReady = false;
  vi.advanceTimersByTime(1_000);
  expect(await statusOf(path)).toBe(503);
});
