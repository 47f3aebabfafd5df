/** The typings of age-encryption refer to these types from TypeScript's DOM library, which this project does not load. */
import type { webcrypto } from 'node:crypto';

declare global {
  interface CryptoKey extends webcrypto.CryptoKey {}
  interface AuthenticationExtensionsPRFValues {
    first: BufferSource;
    second?: BufferSource;
  }
  type BufferSource = ArrayBufferView | ArrayBuffer;
}
