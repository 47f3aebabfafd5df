import { expect, test, vi } from 'vitest';
import { DEFAULT_FILE } from '../config/load/default-file.ts';
import { listEnabledUnitsFor } from '../init/installed-service.ts';
import { isExample } from '../init/packaged-files.ts';
import { type InstalledUnit, listUnitsInUse } from './units.ts';
import { findUnusedExampleWarnings } from './unused-example.ts';

vi.mock(import('../init/installed-service.ts'), () => ({ listEnabledUnitsFor: vi.fn<typeof listEnabledUnitsFor>() }));
vi.mock(import('../init/packaged-files.ts'), () => ({ isExample: vi.fn<typeof isExample>() }));
vi.mock(import('./units.ts'), () => ({ listUnitsInUse: vi.fn<typeof listUnitsInUse>() }));

const UNUSED = { file: DEFAULT_FILE, isUnchanged: true, isEnabled: false, isRunning: false };

function findWarnings({ file, isUnchanged, isEnabled, isRunning }: typeof UNUSED): Promise<string[]> {
  vi.mocked(isExample).mockResolvedValue(isUnchanged);
  vi.mocked(listEnabledUnitsFor).mockResolvedValue(isEnabled ? [{ kind: 'timer', name: 'etcd-warden-once.timer' }] : []);
  vi.mocked(listUnitsInUse).mockResolvedValue(isRunning ? [{ name: 'etcd-warden.service' } as InstalledUnit] : []);
  return findUnusedExampleWarnings(file, new AbortController().signal);
}

test('an unchanged example that no unit uses is named, with the command that moves it', async () => {
  expect(await findWarnings(UNUSED)).toEqual([expect.stringContaining(`\`mv ${DEFAULT_FILE} ${DEFAULT_FILE}.example\``)]);
});

test.each([
  ['an edited file', { isUnchanged: false }],
  ['the example of an enabled timer', { isEnabled: true }],
  ['the example of a service that was only started', { isRunning: true }],
  ['an example that --config names', { file: '/usr/share/etcd-warden/config.yaml' }],
])('%s gets no warning', async (_, difference) => {
  expect(await findWarnings({ ...UNUSED, ...difference })).toEqual([]);
});
