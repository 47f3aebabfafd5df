/** Seeded random numbers (xorshift32). The same seed gives the same keys and values on every host. */
export interface Random {
  /** 0 <= x < bound */
  below(bound: number): number;
  fill(buffer: Buffer): Buffer;
}

export function seeded(seed: number): Random {
  // A zero state would stay zero forever. The multiplication keeps adjacent seeds apart. The state is in a typed array
  // because V8 would allocate every number above 2^31 in a plain variable.
  const state = Uint32Array.of(Math.imul(seed + 1, 0x9e3779b1) || 1);
  function next(): number {
    let x = state[0]!;
    x ^= x << 13;
    x ^= x >>> 17;
    x ^= x << 5;
    return (state[0] = x >>> 0);
  }
  return {
    below: (bound) => next() % bound,
    fill(buffer) {
      const view = new DataView(buffer.buffer, buffer.byteOffset, buffer.length);
      let at = 0;
      for (const end = buffer.length - 4; at <= end; at += 4) view.setUint32(at, next(), true);
      for (; at < buffer.length; at++) buffer[at] = next() & 0xff;
      return buffer;
    },
  };
}
