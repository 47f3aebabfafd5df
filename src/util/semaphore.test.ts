import { expect, test } from 'vitest';
import { Semaphore } from './semaphore.ts';

test('calls beyond the limit wait in a queue, and leave it when their signal aborts', async () => {
  const semaphore = new Semaphore(1);
  const started: string[] = [];
  const first = Promise.withResolvers<void>();
  const call = (name: string, until?: Promise<void>, signal?: AbortSignal): Promise<void> =>
    semaphore.run(async () => {
      started.push(name);
      await until;
    }, signal);
  const stop = new AbortController();
  const calls = [call('first', first.promise), call('second', undefined, stop.signal), call('third')];
  expect(started).toEqual(['first']);
  stop.abort(new Error('stopped'));
  await expect(calls[1]).rejects.toThrow('stopped');
  first.resolve();
  await Promise.all([calls[0], calls[2]]);
  expect(started).toEqual(['first', 'third']);
  await expect(call('late', undefined, stop.signal)).rejects.toThrow('stopped');
  await call('fourth');
  expect(started).toEqual(['first', 'third', 'fourth']);
});
