/** The data types of the SSH protocol (RFC 4251), for keys and signatures. */

export const ED25519 = 'ssh-ed25519';

/** The length of a public key, and of the seed of a private key. */
export const RAW_KEY_LENGTH = 32;

/** The DER encoding of an ed25519 public key, up to its 32 key bytes (RFC 8410). */
export const SPKI_PREFIX = Buffer.from('302a300506032b6570032100', 'hex');

/** Encodes each value with a length prefix. */
export function sshStrings(...contents: readonly (string | Buffer)[]): Buffer {
  const fields = contents.map((content) => Buffer.from(content as string));
  return Buffer.concat(fields.flatMap((bytes) => [sshNumber(bytes.length), bytes]));
}

export function sshNumber(value: number): Buffer {
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32BE(value);
  return bytes;
}

/**
 * Formats a public key as `ssh-keygen` does, without a comment.
 * @param raw the public key
 */
export function publicKeyLine(raw: Buffer): string {
  return `${ED25519} ${sshStrings(ED25519, raw).toString('base64')}`;
}

/** Reads values in sequence. A truncated or missing value is undefined. */
export class SshFields {
  #rest: Buffer;

  constructor(bytes: Buffer) {
    this.#rest = bytes;
  }

  get isEmpty(): boolean {
    return this.#rest.length === 0;
  }

  number(): number | undefined {
    if (this.#rest.length < 4) return undefined;
    const value = this.#rest.readUInt32BE(0);
    this.#rest = this.#rest.subarray(4);
    return value;
  }

  string(): Buffer | undefined {
    const length = this.number();
    if (length === undefined || length > this.#rest.length) return undefined;
    const content = this.#rest.subarray(0, length);
    this.#rest = this.#rest.subarray(length);
    return content;
  }
}

/** @returns the raw key from an SSH-encoded public key; undefined if it is incomplete or of a different type */
export function rawPublicKey(blob: Buffer | undefined): Buffer | undefined {
  const fields = new SshFields(blob ?? Buffer.alloc(0));
  const [type, raw] = [fields.string()?.toString(), fields.string()];
  return type === ED25519 && raw?.length === RAW_KEY_LENGTH && fields.isEmpty ? raw : undefined;
}
