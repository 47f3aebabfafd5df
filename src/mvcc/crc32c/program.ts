/**
 * Computes CRC32C in WebAssembly. The data is cut into sixteen equal streams, one per lane, whose sums are combined at the end.
 * A step takes one byte of each stream: state = table[low byte ^ byte] ^ state >> 8. CRC is linear, so the table of 256 is
 * split into two of 16. One instruction looks up all lanes in such a table. The four bytes of a state are in four vectors, so
 * that shifting by a byte costs nothing.
 *
 * A whole `verify` is measurably faster with this than with hash-wasm (docs/contributing/decisions/backups-and-proof.md).
 */
import { apply, BYTE_TABLE, compose, ONE_BYTE, type Operator } from './tables.ts';

const LANES = 16;
const ROW = 16;
const ROUND = LANES * ROW;
/**
 * The lanes are combined after at most this many rounds. There is an operator for each number of
 * rounds.
 */
const MAX_ROUNDS = 64;

// Layout of the memory: tables for eight bytes at a time, operators, the lanes' sums, the data.
const SLICES_AT = 0;
const TABLE_BYTES = 1024;
const OPERATORS_AT = SLICES_AT + 8 * TABLE_BYTES;
const OPERATOR_BYTES = 4 * TABLE_BYTES;
const SUMS_AT = OPERATORS_AT + MAX_ROUNDS * OPERATOR_BYTES;
export const DATA_AT = 0x50000;
const PAGE = 0x10000;

export const CAPACITY: number = 2 ** 18;

// Indices of the functions in the module.
const LANES_FUNCTION = 0;
const COMBINE_FUNCTION = 1;
const BYTES_FUNCTION = 2;
const UPDATE_FUNCTION = 3;

/** A WebAssembly instance with its own memory. Data that is already in that memory need not be copied. */
export interface Crc32cInstance {
  /** The bytes from {@link DATA_AT} on are free. The memory may grow. */
  readonly memory: WebAssembly.Memory;
  /** Returns the raw state after `length` bytes at `at`, as a signed number. */
  readonly run: (at: number, length: number, state: number) => number;
}

export function createCrc32cInstance(): Crc32cInstance {
  compiled ??= compile();
  const { exports } = new WebAssembly.Instance(compiled.module);
  const { memory, update: run } = exports as { memory: WebAssembly.Memory; update: Crc32cInstance['run'] };
  new Uint32Array(memory.buffer).set(compiled.tables);
  return { memory, run };
}

/** The compiled module and the initial memory, which all instances share. */
let compiled: { readonly module: WebAssembly.Module; readonly tables: Uint32Array } | undefined;

function compile(): NonNullable<typeof compiled> {
  const tables = new Uint32Array(SUMS_AT / 4);
  fillTables(tables);
  const binary = encodeModule([lanes(), combine(), bytewise(), update()], (DATA_AT + CAPACITY) / PAGE, { update: UPDATE_FUNCTION });
  return { module: new WebAssembly.Module(binary), tables };
}

function fillTables(words: Uint32Array): void {
  let slice: Uint32Array = BYTE_TABLE;
  for (let i = 0; i < 8; i += 1) {
    words.set(slice, (SLICES_AT + i * TABLE_BYTES) / 4);
    slice = slice.map((state) => apply(ONE_BYTE, state));
  }
  let row = ONE_BYTE;
  for (let length = 1; length < ROW; length *= 2) row = compose(row, row);
  let operator: Operator = row;
  for (let rounds = 1; rounds <= MAX_ROUNDS; rounds += 1) {
    words.set(operator, (OPERATORS_AT + (rounds - 1) * OPERATOR_BYTES) / 4);
    operator = compose(operator, row);
  }
}

/**
 * (at, rounds, stride, state): checksums sixteen streams of `rounds` rows that start `stride` bytes
 * apart. The first stream continues `state`.
 */
function lanes(): WasmFunction {
  const [at, rounds, stride, state] = [0, 1, 2, 3];
  let next = 4;
  const vectors = (count: number): number[] => Array.from({ length: count }, () => next++);
  const rows = vectors(ROW);
  const transposed = vectors(ROW);
  const sums = vectors(4);
  const lowTables = vectors(4);
  const highTables = vectors(4);
  const [index, low, high, mask] = vectors(4) as [number, number, number, number];
  const vectorCount = next - 4;
  const from = next;
  const half = (byteIndex: number, high4: boolean): Code =>
    Array.from({ length: 16 }, (_, value) => (BYTE_TABLE[high4 ? value << 4 : value]! >>> (8 * byteIndex)) & 0xff);
  const body: Code[] = [
    ...[0, 1, 2, 3].flatMap((byteIndex) => [
      code(constantV(half(byteIndex, false)), set(lowTables[byteIndex]!)),
      code(constantV(half(byteIndex, true)), set(highTables[byteIndex]!)),
      code(constantV(filled(0)), get(state), constant(8 * byteIndex), shiftRight, replaceByteV(0), set(sums[byteIndex]!)),
    ]),
    code(constantV(filled(15)), set(mask)),
    loop(
      code(get(at), set(from)),
      ...rows.map((row, lane) =>
        code(get(from), loadV(0), set(row), lane === LANES - 1 ? [] : code(get(from), get(stride), add, set(from))),
      ),
      ...transpose(rows, transposed),
      ...rows.map((column) =>
        code(
          code(get(column), get(sums[0]!), xorV, tee(index), get(mask), andV, set(low)),
          code(get(index), constant(4), shiftRightWordsV, get(mask), andV, set(high)),
          ...[0, 1, 2, 3].map((byteIndex) =>
            code(
              code(get(lowTables[byteIndex]!), get(low), lookUpV),
              byteIndex === 3 ? [] : code(get(sums[byteIndex + 1]!), xorV),
              code(get(highTables[byteIndex]!), get(high), lookUpV, xorV),
              set(sums[byteIndex]!),
            ),
          ),
        ),
      ),
      code(get(at), constant(ROW), add, set(at)),
      code(get(rounds), constant(1), subtract, tee(rounds), branchIf(0)),
    ),
    ...sums.map((sum, byteIndex) => code(constant(SUMS_AT + 16 * byteIndex), get(sum), storeV(0))),
  ];
  return {
    signature: [4, 0],
    locals: [
      [vectorCount, V128],
      [1, I32],
    ],
    body: code(...body),
  };
}

/**
 * Turns rows into columns: each vector is interleaved four times with the one eight positions later.
 * The result is in `rows`.
 */
function transpose(rows: readonly number[], transposed: readonly number[]): Code[] {
  const interleaved = (first: number): Code => Array.from({ length: 16 }, (_, i) => (i % 2 === 0 ? 0 : 16) + first + (i >> 1));
  const stage = (from: readonly number[], to: readonly number[]): Code[] =>
    [0, 1, 2, 3, 4, 5, 6, 7].flatMap((i) => [
      code(get(from[i]!), get(from[i + 8]!), shuffleV(interleaved(0)), set(to[2 * i]!)),
      code(get(from[i]!), get(from[i + 8]!), shuffleV(interleaved(8)), set(to[2 * i + 1]!)),
    ]);
  return [...stage(rows, transposed), ...stage(transposed, rows), ...stage(rows, transposed), ...stage(transposed, rows)];
}

/**
 * (operator): combines the sixteen sums. The operator moves a sum over the length of a stream
 * before the next sum is added.
 */
function combine(): WasmFunction {
  const [operator, sum] = [0, 1];
  const lane = (number: number): Code =>
    [0, 1, 2, 3].flatMap((byteIndex) =>
      code(constant(SUMS_AT + 16 * byteIndex + number), load8(0), byteIndex === 0 ? [] : code(constant(8 * byteIndex), shiftLeft, xor)),
    );
  const moved = [0, 1, 2, 3].flatMap((byteIndex) =>
    code(
      code(get(sum), byteIndex === 0 ? [] : code(constant(8 * byteIndex), shiftRight)),
      code(constant(0xff), and, constant(2), shiftLeft, get(operator), add, load32(TABLE_BYTES * byteIndex)),
      byteIndex === 0 ? [] : xor,
    ),
  );
  const others = Array.from({ length: LANES - 1 }, (_, i) => code(moved, lane(i + 1), xor, set(sum))).flat();
  return {
    signature: [1, 1],
    locals: [[1, I32]],
    body: code(lane(0), set(sum), others, get(sum)),
  };
}

/** (at, length, state): handles input shorter than a round, eight bytes at a time and then byte by byte. */
function bytewise(): WasmFunction {
  const [at, length, state, first, second] = [0, 1, 2, 3, 4];
  const slice = (table: number): Code => code(constant(2), shiftLeft, load32(SLICES_AT + TABLE_BYTES * table));
  const byteOf = (word: number, byteIndex: number): Code => code(get(word), constant(8 * byteIndex), shiftRight, constant(0xff), and);
  const advance = (by: number): Code => code(get(at), constant(by), add, set(at), get(length), constant(by), subtract, set(length));
  const lookUps = [0, 1, 2, 3, 4, 5, 6, 7].flatMap((byteIndex) =>
    code(byteOf(byteIndex < 4 ? first : second, byteIndex % 4), slice(7 - byteIndex), byteIndex === 0 ? [] : xor),
  );
  return {
    signature: [3, 1],
    locals: [[2, I32]],
    body: code(
      block(
        loop(
          code(get(length), constant(8), isBelow, branchIf(1)),
          code(get(at), load32(0), get(state), xor, set(first), get(at), load32(4), set(second)),
          code(lookUps, set(state)),
          code(advance(8), branch(0)),
        ),
      ),
      block(
        loop(
          code(get(length), isZero, branchIf(1)),
          code(get(state), get(at), load8(0), xor, constant(0xff), and, slice(0)),
          code(get(state), constant(8), shiftRight, xor, set(state)),
          code(advance(1), branch(0)),
        ),
      ),
      get(state),
    ),
  };
}

/** (at, length, state): uses the lanes for full rounds, and `bytewise` for the rest. */
function update(): WasmFunction {
  const [at, length, state, rounds] = [0, 1, 2, 3];
  const consumed = code(get(rounds), constant(Math.log2(ROUND)), shiftLeft);
  return {
    signature: [3, 1],
    locals: [[1, I32]],
    body: code(
      block(
        loop(
          code(get(length), constant(ROUND), isBelow, branchIf(1)),
          code(constant(MAX_ROUNDS), get(length), constant(Math.log2(ROUND)), shiftRight, tee(rounds)),
          code(get(rounds), constant(MAX_ROUNDS), isAbove, select, set(rounds)),
          code(get(at), get(rounds), get(rounds), constant(Math.log2(ROW)), shiftLeft, get(state), call(LANES_FUNCTION)),
          code(get(rounds), constant(1), subtract, constant(Math.log2(OPERATOR_BYTES)), shiftLeft),
          code(constant(OPERATORS_AT), add, call(COMBINE_FUNCTION), set(state)),
          code(get(at), consumed, add, set(at), get(length), consumed, subtract, set(length), branch(0)),
        ),
      ),
      code(get(at), get(length), get(state), call(BYTES_FUNCTION)),
    ),
  };
}

function filled(value: number): Code {
  return Array.from({ length: 16 }, () => value);
}

// Encodes the WebAssembly instructions and module sections that the program needs. Section and
// opcode numbers are those of the core specification, release 2.0 with relaxed SIMD (binary format,
// modules and instructions).

type Code = readonly number[];

const I32 = 0x7f;
const V128 = 0x7b;

const MAGIC_AND_VERSION: Code = [0x00, 0x61, 0x73, 0x6d, 0x01, 0x00, 0x00, 0x00];

export function code(...instructions: readonly Code[]): Code {
  // `flat` and spreading are much slower, and every backup and restore assembles the module.
  // oxlint-disable-next-line warden/no-unbounded-spread -- these were the arguments of a call already
  return ([] as number[]).concat(...instructions);
}

interface WasmFunction {
  /** The number of parameters and results. All are of type I32. */
  readonly signature: readonly [parameters: number, results: number];
  /** The types of the locals after the parameters. */
  readonly locals: readonly (readonly [count: number, type: number])[];
  readonly body: Code;
}

/** Encodes a module with one memory, exported as `memory`. Functions are called by their index. */
function encodeModule(
  functions: readonly WasmFunction[],
  memoryPages: number,
  exports: Readonly<Record<string, number>>,
): Uint8Array<ArrayBuffer> {
  const types = functions.map(({ signature }) => [
    0x60,
    ...signature.flatMap((count) => vector(Array.from({ length: count }, () => [I32]))),
  ]);
  const exported = Object.entries(exports).map(([name, index]) => [...text(name), 0x00, ...unsigned(index)]);
  return new Uint8Array(
    code(
      MAGIC_AND_VERSION,
      section(1, vector(types)),
      section(3, vector(functions.map((_, index) => unsigned(index)))),
      section(5, vector([[0x00, ...unsigned(memoryPages)]])),
      section(7, vector([[...text('memory'), 0x02, 0x00], ...exported])),
      section(10, vector(functions.map(bodyOf))),
    ),
  );
}

function bodyOf({ locals, body }: WasmFunction): Code {
  const encoded = code(vector(locals.map(([count, type]) => [...unsigned(count), type])), body, [0x0b]);
  return code(unsigned(encoded.length), encoded);
}

function section(id: number, body: Code): Code {
  return code([id], unsigned(body.length), body);
}

function vector(items: readonly Code[]): Code {
  return code(unsigned(items.length), ...items);
}

function text(name: string): Code {
  return [...unsigned(name.length), ...Buffer.from(name, 'latin1')];
}

/** Encodes an unsigned LEB128 integer. */
function unsigned(value: number): number[] {
  return value < 0x80 ? [value] : [(value & 0x7f) | 0x80, ...unsigned(value >>> 7)];
}

function signed(value: number): number[] {
  const low = value & 0x7f;
  const rest = value >> 7;
  const last = (rest === 0 && (low & 0x40) === 0) || (rest === -1 && (low & 0x40) !== 0);
  return last ? [low] : [low | 0x80, ...signed(rest)];
}

// Instructions. Those that end in V work on vectors of 16 bytes.
export const get = (local: number): Code => [0x20, ...unsigned(local)];
export const set = (local: number): Code => [0x21, ...unsigned(local)];
const tee = (local: number): Code => [0x22, ...unsigned(local)];
export const call = (index: number): Code => [0x10, ...unsigned(index)];
const constant = (value: number): Code => [0x41, ...signed(value)];
export const add: Code = [0x6a];
const subtract: Code = [0x6b];
export const and: Code = [0x71];
const xor: Code = [0x73];
const shiftLeft: Code = [0x74];
const shiftRight: Code = [0x76];
const isZero: Code = [0x45];
const isBelow: Code = [0x49];
const isAbove: Code = [0x4b];
const select: Code = [0x1b];
const load32 = (offset: number): Code => [0x28, 2, ...unsigned(offset)];
const load8 = (offset: number): Code => [0x2d, 0, ...unsigned(offset)];
/** Ends a block, or repeats a loop, `depth` levels up. */
export const branch = (depth: number): Code => [0x0c, depth];
const branchIf = (depth: number): Code => [0x0d, depth];
export const block = (...body: readonly Code[]): Code => code([0x02, 0x40], ...body, [0x0b]);
const loop = (...body: readonly Code[]): Code => code([0x03, 0x40], ...body, [0x0b]);

const simd = (opcode: number): number[] => [0xfd, ...unsigned(opcode)];
const loadV = (offset: number): Code => [...simd(0x00), 0, ...unsigned(offset)];
const storeV = (offset: number): Code => [...simd(0x0b), 0, ...unsigned(offset)];
const constantV = (bytes: Code): Code => [...simd(0x0c), ...bytes];
/** Selects bytes from two operands: lanes 0-15 are the first one's, 16-31 the second one's. */
const shuffleV = (lanes: Code): Code => [...simd(0x0d), ...lanes];
const replaceByteV = (lane: number): Code => [...simd(0x17), lane];
const andV: Code = simd(0x4e);
const xorV: Code = simd(0x51);
/** Shifts words of two bytes. V8 needs five instructions to shift single bytes, and one for this. */
const shiftRightWordsV: Code = simd(0x8d);
/**
 * Selects bytes of the first operand at the indices in the second operand. CPUs differ for indices
 * above 15, which we never use.
 */
const lookUpV: Code = simd(0x100);
