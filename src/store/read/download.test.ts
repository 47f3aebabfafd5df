import { PassThrough } from 'node:stream';
import { describe, expect, onTestFinished, test } from 'vitest';
import { gather } from './download.ts';

const MIB = 1 << 20;

/** Bytes that depend on their position. */
function bytes(length: number): Buffer {
  const whole = Buffer.allocUnsafeSlow(length);
  for (let at = 0; at < length; at++) whole[at] = (at ^ (at >>> 8)) & 0xff;
  return whole;
}

/** A body that arrives in chunks of this length. */
function bodyOf(whole: Buffer, chunk: number, whenOver: (body: PassThrough) => void = (body) => body.end()): PassThrough {
  const body = new PassThrough({ highWaterMark: 64 * MIB });
  for (let at = 0; at < whole.length; at += chunk) body.write(Buffer.from(Uint8Array.prototype.slice.call(whole, at, at + chunk)));
  whenOver(body);
  return body;
}

async function blocksOf(body: PassThrough, expected: number): Promise<Buffer[]> {
  const gathered = gather(body, expected);
  const blocks: Buffer[] = [];
  for (let block = await gathered.next(); block !== undefined; block = await gathered.next()) blocks.push(block);
  expect(gathered.received).toBe(blocks.reduce((sum, { length }) => sum + length, 0));
  return blocks;
}

describe('a body in small chunks', () => {
  test.each([1000, 4096, 16_384, 65_536, 200_000])('of %i bytes becomes blocks of 1 MiB', async (chunk) => {
    const whole = bytes(2 * MIB + 12_345);
    const blocks = await blocksOf(bodyOf(whole, chunk), whole.length);
    expect(blocks.map(({ length }) => length)).toEqual([MIB, MIB, 12_345]);
    expect(Buffer.concat(blocks).equals(whole)).toBe(true);
  });

  test('produces blocks that own their memory and are no larger than needed', async () => {
    const [small] = await blocksOf(bodyOf(bytes(1700), 900), 1700);
    expect(small!.buffer.byteLength).toBe(1700);
    const blocks = await blocksOf(bodyOf(bytes(MIB + 5), 4096), MIB + 5);
    expect(blocks.map(({ buffer }) => buffer.byteLength)).toEqual([MIB, 5]);
  });

  test('may be longer or shorter than expected', async () => {
    const whole = bytes(30_000);
    expect(Buffer.concat(await blocksOf(bodyOf(whole, 7000), 10)).equals(whole)).toBe(true);
    expect(Buffer.concat(await blocksOf(bodyOf(whole, 7000), 90_000)).equals(whole)).toBe(true);
    expect(await blocksOf(bodyOf(Buffer.alloc(0), 1), 0)).toEqual([]);
  });
});

test('large chunks are used as blocks directly', async () => {
  const whole = bytes(5000 + 300_000 + 6000);
  const body = new PassThrough({ highWaterMark: MIB });
  const large = whole.subarray(5000, 305_000);
  for (const chunk of [Buffer.from(whole.subarray(0, 5000)), large, Buffer.from(whole.subarray(305_000))]) body.write(chunk);
  body.end();
  const blocks = await blocksOf(body, whole.length);
  expect(blocks.map(({ length }) => length)).toEqual([5000, 300_000, 6000]);
  expect(Buffer.concat(blocks).equals(whole)).toBe(true);
});

test('shared memory is not freed', async () => {
  const whole = bytes(10_000);
  const shared = Buffer.from(whole);
  const body = new PassThrough({ highWaterMark: MIB });
  body.write(shared.subarray(0, 4000));
  body.end(shared.subarray(4000));
  await blocksOf(body, whole.length);
  expect(shared.equals(whole)).toBe(true);
});

test('a body without a reader pauses after two blocks', async () => {
  const whole = bytes(8 * MIB);
  const body = bodyOf(whole, 65_536);
  const gathered = gather(body, whole.length);
  await new Promise((resolve) => body.once('pause', resolve));
  const held = gathered.received;
  await new Promise((resolve) => setImmediate(resolve));
  expect(gathered.received).toBe(held);
  expect(held).toBeLessThanOrEqual(3 * MIB);
  let taken = 0;
  for (let block = await gathered.next(); block !== undefined; block = await gathered.next()) taken += block.length;
  expect(taken).toBe(whole.length);
});

test('an error is thrown after all received blocks, and on every later call', async () => {
  const whole = bytes(MIB + 3);
  const body = bodyOf(whole, 16_384, () => undefined);
  const gathered = gather(body, 4 * MIB);
  expect((await gathered.next())?.length).toBe(MIB);
  const rest = gathered.next();
  body.destroy(new Error('torn'));
  expect((await rest)?.length).toBe(3);
  await expect(gathered.next()).rejects.toThrow('torn');
  await expect(gathered.next()).rejects.toThrow('torn');
});

test('a body that breaks after the last read causes no uncaught error, and leaves its block intact', async () => {
  const uncaught: Error[] = [];
  const collect = (error: Error): void => void uncaught.push(error);
  process.on('uncaughtExceptionMonitor', collect);
  onTestFinished(() => void process.off('uncaughtExceptionMonitor', collect));
  const body = bodyOf(bytes(MIB), 16_384, () => undefined);
  const block = await gather(body, 4 * MIB).next();
  const closed = new Promise((resolve) => body.once('close', resolve));
  body.destroy(new Error('torn'));
  await closed;
  expect(uncaught).toEqual([]);
  expect(block?.equals(bytes(MIB))).toBe(true);
});
