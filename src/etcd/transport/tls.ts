/**
 * TLS for connections to members. Other tools (cert-manager, kubeadm, step) rotate the files, so every new connection
 * checks them for changes. etcd's own client reloads the certificate and key, but not the CA.
 */
import { X509Certificate } from 'node:crypto';
import { readFileSync, statSync } from 'node:fs';
import { isIP } from 'node:net';
import { checkServerIdentity, type ConnectionOptions, createSecureContext, type PeerCertificate, type SecureContext } from 'node:tls';
import type { ChannelOptions } from '@grpc/grpc-js';
import { asError, WardenError } from '../../errors.ts';
import { readCertificates } from '../../config/load/file-access.ts';
import { ALLOW_PARTIAL_CHAIN, type CertificateFault, clientCertificateFault, trustSystemCas } from '../../util/net/certificates.ts';
import { orUndefined } from '../../util/values.ts';
import type { Endpoint } from './endpoint.ts';
import type { ClusterAccess } from '../types.ts';
import { permissionHintFor } from '../../util/permission.ts';
import { decodeText } from '../../util/decode-text.ts';

type TlsAccess = NonNullable<ClusterAccess['tls']>;

interface Verification {
  readonly rejectUnauthorized?: boolean;
  readonly checkServerIdentity: (host: string, certificate: PeerCertificate) => Error | undefined;
}

interface Loaded {
  readonly stamp: string;
  readonly context: SecureContext;
}

export class TlsMaterial {
  readonly #access: TlsAccess;
  #loaded: Loaded | undefined;
  #tried = '';

  constructor(access: TlsAccess) {
    this.#access = access;
  }

  /**
   * Returns the same object until a file changes, so that callers can compare by identity. During a rotation the files
   * may not match; the last good context then stays in use.
   * @throws WardenError `tls-failed` if the files were never usable
   */
  context(): SecureContext {
    const stamp = this.#stamp();
    if (this.#loaded !== undefined && (stamp === this.#loaded.stamp || stamp === this.#tried)) return this.#loaded.context;
    this.#tried = stamp;
    try {
      this.#loaded = { stamp, context: this.#read() };
    } catch (error) {
      if (this.#loaded === undefined) throw error;
    }
    return this.#loaded.context;
  }

  connectOptions(endpoint: Endpoint): ConnectionOptions {
    const { serverName } = this.#access;
    return {
      secureContext: this.context(),
      ...this.verification(endpoint),
      ...(serverName === undefined || isIP(serverName) !== 0 ? {} : { servername: serverName }),
    };
  }

  /** Sets the server name for SNI. grpc-js would send an IP address, which RFC 6066 forbids and Node warns about on stderr. */
  channelOptions(endpoint: Endpoint): ChannelOptions {
    const name = this.#access.serverName ?? endpoint.host;
    return { 'grpc.ssl_target_name_override': isIP(name) === 0 ? name : 'etcd.invalid' };
  }

  /** Verifies the certificate against the dialed host, or the configured server name. */
  verification(endpoint: Endpoint): Verification {
    if (this.#access.insecureSkipVerify) return { rejectUnauthorized: false, checkServerIdentity: () => undefined };
    const expected = this.#access.serverName ?? endpoint.host;
    return { checkServerIdentity: (_, certificate) => checkServerIdentity(expected, certificate) };
  }

  /** Reads the client certificate, to explain why a member rejected it. */
  findCertificateFault(): CertificateFault | undefined {
    const { certFile } = this.#access;
    if (certFile === undefined) return undefined;
    const certificate = orUndefined(() => new X509Certificate(readText(certFile)));
    return certificate && clientCertificateFault(certificate, certFile, new Date());
  }

  #read(): SecureContext {
    const { caFile, certFile, keyFile } = this.#access;
    if ((certFile === undefined) !== (keyFile === undefined)) {
      const message = `the TLS configuration has ${certFile === undefined ? 'a key but no certificate' : 'a certificate but no key'}`;
      throw new WardenError('config-invalid', message, { hint: 'a client certificate needs both certFile and keyFile' });
    }
    const ca = read('CA', caFile, readCertificates);
    const cert = read('certificate', certFile, readText);
    const key = read('key', keyFile, readText);
    try {
      const needsSystemCas = caFile === undefined && this.#access.insecureSkipVerify !== true;
      const trust = needsSystemCas ? trustSystemCas() : { ca };
      return createSecureContext({ ...ALLOW_PARTIAL_CHAIN, ...trust, cert, key, minVersion: 'TLSv1.2' });
    } catch (error) {
      const fault = diagnoseKeyPair(this.#access, cert, key, asError(error));
      if (fault !== undefined) throw new WardenError('tls-failed', fault.message, { hint: fault.hint, cause: error });
      const files = [caFile, certFile, keyFile].filter((file) => file !== undefined).join(', ');
      throw new WardenError('tls-failed', `the TLS files cannot be used (${files}): ${asError(error).message}`, {
        hint: 'they must be in PEM format, and the key must match the certificate and have no passphrase',
        cause: error,
      });
    }
  }

  #stamp(): string {
    const { caFile, certFile, keyFile } = this.#access;
    return [caFile, certFile, keyFile].map(readFileStamp).join(' ');
  }
}

/** Identifies the file at fault, which OpenSSL's error does not. */
function diagnoseKeyPair(
  { certFile, keyFile }: TlsAccess,
  cert: Buffer | undefined,
  key: Buffer | undefined,
  { message }: Error,
): { readonly message: string; readonly hint: string } | undefined {
  const hint = 'set tls.certFile (--cert) to a client certificate and tls.keyFile (--key) to its private key, both in PEM format';
  if (cert?.includes('CERTIFICATE-----') === false) return { message: `${certFile} contains no certificate in PEM format`, hint };
  if (key?.includes('PRIVATE KEY-----') === false) return { message: `${keyFile} contains no private key in PEM format`, hint };
  if (key?.includes('ENCRYPTED') === true)
    return {
      message: `the private key ${keyFile} has a passphrase`,
      hint: 'use a copy without a passphrase; create it with `openssl pkey -in KEY -out COPY`',
    };
  if (!/key values mismatch/i.test(message)) return undefined;
  return { message: `the private key ${keyFile} does not match the certificate ${certFile}`, hint };
}

/** Returns a value that changes when the file is replaced or rewritten. Kubernetes swaps a symbolic link, which changes the inode. */
function readFileStamp(file: string | undefined): string {
  if (file === undefined) return '-';
  const stat = statSync(file, { throwIfNoEntry: false, bigint: true });
  return stat === undefined ? 'gone' : `${stat.ino}.${stat.size}.${stat.mtimeNs}.${stat.ctimeNs}`;
}

function readText(file: string): Buffer {
  // Node would ignore an empty string, but rejects an empty buffer.
  return Buffer.from(decodeText(readFileSync(file)));
}

function read<T>(what: string, file: string | undefined, reader: (file: string) => T): T | undefined {
  if (file === undefined) return undefined;
  try {
    return reader(file);
  } catch (error) {
    throw new WardenError('tls-failed', `the ${what} file ${file} cannot be read: ${asError(error).message}`, {
      hint: permissionHintFor(error),
      cause: error,
    });
  }
}
