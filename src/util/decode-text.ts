import { legacyHookDecode } from '@exodus/bytes/encoding-lite.js';

/**
 * Decodes a text file as the WHATWG Encoding standard does: UTF-8, unless a byte order mark says UTF-16, as in files
 * from PowerShell. The mark is dropped, and invalid bytes become U+FFFD.
 */
export function decodeText(bytes: Uint8Array): string {
  return legacyHookDecode(bytes);
}
