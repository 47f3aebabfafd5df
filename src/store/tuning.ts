/** Parameters that users cannot configure. Tests reduce some of them. */
export interface Tuning {
  /** The minimum part size in bytes. S3 requires 5 MiB. */
  readonly partBytes: number;
  /** S3 allows 10 000 parts, but the estimated length may be a little too low. */
  readonly maxParts: number;
  /** The memory for parts beyond the two that each upload has. All uploads of a process share it. */
  readonly sharedBufferBytes: number;
  /** The size of the concurrent ranges of a download. With a given memory, smaller ranges use more connections. */
  readonly rangeBytes: number;
  /** A transfer with fewer bytes per second counts as stalled. */
  readonly minRate: number;
  /** The backoff between attempts, in ms. With jitter, the actual delay is between half of this value and all of it. */
  readonly initialBackoffMs: number;
  readonly maxBackoffMs: number;
  readonly cleanupTimeoutMs: number;
}

export const TUNING: Tuning = {
  partBytes: 5 << 20,
  maxParts: 9000,
  sharedBufferBytes: 40 << 20,
  rangeBytes: 2 << 20,
  minRate: 32 << 10,
  initialBackoffMs: 250,
  maxBackoffMs: 20_000,
  cleanupTimeoutMs: 10_000,
};

/** Scaleway allows only 1000 parts. Parts grow to stay within that, but only as far as memory and proxies allow. */
const PREFERRED_PARTS = 900;
const MAX_PREFERRED_PART_BYTES = 8 << 20;

/** Part size for a file of at most `maxLength` bytes, a multiple of 1 MiB. */
export function partSizeFor(maxLength: number, tuning: Tuning): number {
  const preferred = Math.min(maxLength / PREFERRED_PARTS, MAX_PREFERRED_PART_BYTES);
  const even = Math.max(preferred, maxLength / tuning.maxParts);
  return even <= tuning.partBytes ? tuning.partBytes : Math.ceil(even / (1 << 20)) * (1 << 20);
}
