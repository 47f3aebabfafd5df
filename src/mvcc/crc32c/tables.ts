/**
 * CRC32C (Castagnoli, reflected polynomial 0x82F63B78) as polynomial arithmetic over GF(2). It
 * is linear, so the CRC of two consecutive pieces follows from their own CRCs and the length of the
 * second one.
 */
const POLYNOMIAL = 0x82f63b78;

export const BYTE_TABLE: Uint32Array = Uint32Array.from({ length: 256 }, (_, byte) => {
  let remainder = byte;
  for (let bit = 0; bit < 8; bit += 1) remainder = (remainder & 1) === 1 ? (remainder >>> 1) ^ POLYNOMIAL : remainder >>> 1;
  return remainder >>> 0;
});

/**
 * A linear function of a 32-bit state, as one table of 256 per byte, lowest byte first. The results
 * are combined with xor.
 */
export type Operator = Uint32Array;

export function apply(operator: Operator, state: number): number {
  return (
    (operator[state & 0xff]! ^
      operator[256 + ((state >>> 8) & 0xff)]! ^
      operator[512 + ((state >>> 16) & 0xff)]! ^
      operator[768 + (state >>> 24)]!) >>>
    0
  );
}

/** The effect of one zero byte on a state. */
export const ONE_BYTE: Operator = operatorOf((state) => (BYTE_TABLE[state & 0xff]! ^ (state >>> 8)) >>> 0);

export function compose(first: Operator, second: Operator): Operator {
  return operatorOf((state) => apply(second, apply(first, state)));
}

/** @param linear is only called for single bits */
function operatorOf(linear: (state: number) => number): Operator {
  // Signed numbers need no allocation in V8, even before it has optimized this function.
  const operator = new Int32Array(4 * 256);
  for (let bit = 0; bit < 32; bit += 1) {
    const table = 256 * (bit >> 3);
    const value = 1 << (bit & 7);
    const effect = linear((1 << bit) >>> 0) | 0;
    for (let lower = 0; lower < value; lower += 1) operator[table + value + lower] = operator[table + lower]! ^ effect;
  }
  return new Uint32Array(operator.buffer);
}

/** The effect of 2^k zero bytes, indexed by k. */
const powers: Operator[] = [ONE_BYTE];

/** Returns the CRC32C of two consecutive pieces. @param secondLength the length of the second one */
export function combineCrc32c(first: number, second: number, secondLength: number): number {
  let state = first;
  for (let exponent = 0, rest = secondLength; rest > 0; exponent += 1, rest = Math.floor(rest / 2)) {
    powers[exponent] ??= compose(powers[exponent - 1]!, powers[exponent - 1]!);
    if (rest % 2 === 1) state = apply(powers[exponent]!, state);
  }
  return (state ^ second) >>> 0;
}
