/**
 * Frees the memory of a buffer, unless other buffers share it. The caller must not use the buffer
 * afterwards. Such memory is outside V8's heap, and the garbage collector frees it late: reading a
 * gigabyte would otherwise need a hundred megabytes.
 */
export function release({ buffer, length }: Buffer): void {
  if (buffer instanceof ArrayBuffer && buffer.byteLength === length) buffer.transfer(0);
}
