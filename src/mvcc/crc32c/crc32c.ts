import { CAPACITY, createCrc32cInstance, DATA_AT } from './program.ts';
import { combineCrc32c } from './tables.ts';

let add: ((state: number, bytes: Uint8Array) => number) | undefined;

/**
 * Returns the CRC32C after `bytes`.
 * @param before the unsigned CRC32C of all bytes before them; 0 at the start
 */
export function updateCrc32c(before: number, bytes: Uint8Array): number {
  add ??= createAdder();
  let state = ~before;
  for (let at = 0; at < bytes.length; at += CAPACITY) {
    state = add(state, at === 0 && bytes.length <= CAPACITY ? bytes : bytes.subarray(at, at + CAPACITY));
  }
  return ~state >>> 0;
}

/**
 * Copies at most CAPACITY bytes into the WebAssembly memory. The state is the CRC before the
 * final complement.
 */
function createAdder(): NonNullable<typeof add> {
  const { memory, run } = createCrc32cInstance();
  const data = new Uint8Array(memory.buffer, DATA_AT, CAPACITY);
  return (state, bytes) => {
    data.set(bytes);
    return run(DATA_AT, bytes.length, state) >>> 0;
  };
}

/** This fits in the L1 cache. A larger buffer is not faster. */
const STAGE_LENGTH = 16 * 2 ** 10;

export interface RunningSum {
  update(bytes: Uint8Array): void;
  /** Adds bytes whose own CRC32C is known. */
  append(crc: number, length: number): void;
  /** Returns the unsigned CRC32C of all bytes since the last call, and resets the sum. */
  digest(): number;
}

export function createRunningSum(): RunningSum {
  // A record's key has 17 bytes, and each call into WebAssembly costs as much as processing a few hundred bytes, so
  // small inputs are buffered first.
  const stage = new Uint8Array(STAGE_LENGTH);
  let staged = 0;
  let sum = 0;

  function flush(): void {
    if (staged > 0) sum = updateCrc32c(sum, stage.subarray(0, staged));
    staged = 0;
  }

  return {
    update(bytes) {
      if (bytes.length > STAGE_LENGTH - staged) flush();
      if (bytes.length > STAGE_LENGTH) {
        sum = updateCrc32c(sum, bytes);
        return;
      }
      stage.set(bytes, staged);
      staged += bytes.length;
    },
    append(crc, length) {
      flush();
      sum = combineCrc32c(sum, crc, length);
    },
    digest() {
      flush();
      const digest = sum;
      sum = 0;
      return digest;
    },
  };
}
