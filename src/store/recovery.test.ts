import { expect, test, vi } from 'vitest';
import { withRecovery } from './recovery.ts';

const { signal } = new AbortController();
const NEVER = (): Promise<never> => new Promise(() => {});
type Work = () => Promise<string>;
const runWork = (work: Work): Promise<string> => work();

test('a store that has failed is retried while the other hangs', async () => {
  const run = withRecovery(runWork, 1);
  const broken = vi.fn<Work>().mockRejectedValueOnce(new Error('gone')).mockRejectedValueOnce(new Error('gone')).mockResolvedValue('back');
  expect(await Promise.race([run(broken, signal), run(NEVER, signal)])).toBe('back');
});

test.each([
  ['has responded', (): Promise<string> => Promise.resolve('listed')],
  ['has failed too', (): Promise<string> => Promise.reject(new Error('denied'))],
])('it fails without a retry once the other %s', async (_, other) => {
  const run = withRecovery(runWork, 3_600_000);
  const broken = vi.fn<Work>().mockRejectedValue(new Error('gone'));
  const [outcome] = await Promise.allSettled([run(broken, signal), run(other, signal)]);
  expect(outcome).toMatchObject({ reason: { message: 'gone' } });
  expect(broken).toHaveBeenCalledOnce();
});
