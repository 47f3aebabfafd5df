import { expect, test } from 'vitest';
import { WriteMeter, type UsageSample } from './growth.ts';

function sample(seconds: number, revision: bigint, inUseBytes: number): UsageSample {
  return { atMs: seconds * 1000, revision, inUseBytes, fileBytes: 5_000, quotaBytes: 10_000 };
}

/** Has seen 100 writes with 1000 bytes in ten seconds. */
function afterWrites(): { meter: WriteMeter; last: UsageSample } {
  const [meter, first, last] = [new WriteMeter(), sample(0, 100n, 1_000), sample(10, 200n, 2_000)];
  meter.observe(first, undefined);
  meter.observe(last, first);
  return { meter, last };
}

test('the rate halves each minute while nothing is written', () => {
  const { meter, last } = afterWrites();
  expect([meter.bytesPerSecond, meter.msPerWrite]).toEqual([100, 100]);
  expect(meter.observe(sample(70, 200n, 2_000), last)).toBe('writes');
  expect(meter.bytesPerSecond).toBe(50);
});

test('writes that a compaction hides count at the earlier rate', () => {
  const { meter, last } = afterWrites();
  expect(meter.observe(sample(20, 300n, 500), last)).toBe('compaction');
  expect(meter.written.at(-1)).toEqual({ revision: '300', bytes: 2_000 });
});

test('a cut counts as a compaction once, although its space was refilled', () => {
  const { meter, last } = afterWrites();
  const next = sample(20, 300n, 2_000);
  meter.markCut();
  expect([meter.observe(next, last), meter.observe(sample(30, 400n, 3_000), next)]).toEqual(['compaction', 'writes']);
});

test('the measured revisions are forgotten after a restore', () => {
  const { meter, last } = afterWrites();
  expect(meter.observe(sample(20, 150n, 1_500), last)).toBe('unrelated');
  expect(meter.written).toEqual([{ revision: '150', bytes: 0 }]);
});
