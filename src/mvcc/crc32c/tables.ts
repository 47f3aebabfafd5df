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
  const operator = new Uint32Array(4 * 256);
  for (let byteIndex = 0; byteIndex < 4; byteIndex += 1) {
    for (let value = 1; value < 256; value += 1) {
      const low = value & -value;
      const rest = operator[256 * byteIndex + (value ^ low)]!;
      operator[256 * byteIndex + value] =
        rest ^ (value === low ? linear((low << (8 * byteIndex)) >>> 0) : operator[256 * byteIndex + low]!);
    }
  }
  return operator;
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
