/**
 * The types of age-encryption use these names of the browser's library, which this project does not
 * load.
 */
import type { webcrypto } from 'node:crypto';

declare global {
  interface CryptoKey extends webcrypto.CryptoKey {}
  interface AuthenticationExtensionsPRFValues {
    first: BufferSource;
    second?: BufferSource;
  }
  type BufferSource = ArrayBufferView | ArrayBuffer;
}
