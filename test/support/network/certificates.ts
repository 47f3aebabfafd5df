import { createHash, generateKeyPairSync, randomBytes, sign, type KeyObject } from 'node:crypto';
import { chmodSync, writeFileSync } from 'node:fs';
import { isIPv4 } from 'node:net';
import { join } from 'node:path';
import type { ClusterTls } from '../etcd/cluster.ts';

/**
 * Encodes X.509 certificates directly, because the test host may not have openssl. They follow RFC 5280, use ECDSA on
 * P-256 with SHA-256, and have only the extensions that Go and Node check.
 */
export interface IssuedCertificate {
  /** PEM */
  readonly certificate: string;
  /** PEM, PKCS #8 */
  readonly key: string;
}

export interface CertificateAuthority {
  readonly certificate: string;
  issue(options: IssueOptions): IssuedCertificate;
}

export interface IssueOptions {
  readonly commonName: string;
  /** The DNS names and IPv4 addresses for which the certificate is valid. */
  readonly names?: readonly string[];
  /** The extended key usages. Defaults to both. */
  readonly usages?: readonly ('serverAuth' | 'clientAuth')[];
  readonly notBefore?: Date;
  readonly notAfter?: Date;
}

interface CaOptions extends Pick<IssueOptions, 'notBefore' | 'notAfter'> {
  readonly intermediate?: boolean;
}

const DAY_MS = 86_400_000;
const OID = {
  ecdsaWithSha256: '1.2.840.10045.4.3.2',
  commonName: '2.5.4.3',
  subjectKeyIdentifier: '2.5.29.14',
  keyUsage: '2.5.29.15',
  subjectAltName: '2.5.29.17',
  basicConstraints: '2.5.29.19',
  authorityKeyIdentifier: '2.5.29.35',
  extendedKeyUsage: '2.5.29.37',
  serverAuth: '1.3.6.1.5.5.7.3.1',
  clientAuth: '1.3.6.1.5.5.7.3.2',
} as const;

/** @param intermediate whether the CA is signed by a discarded root, as is common with cert-manager and Vault */
export function createCa(commonName = 'etcd-warden test CA', { intermediate = false, ...validity }: CaOptions = {}): CertificateAuthority {
  const root = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  const keys = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  const issuerKeyId = keyId(keys.publicKey);
  const extensions = [
    extension(OID.basicConstraints, sequence(der(0x01, Buffer.of(0xff))), true),
    // keyCertSign and cRLSign
    extension(OID.keyUsage, der(0x03, Buffer.of(1, 0b0000_0110)), true),
    extension(OID.subjectKeyIdentifier, der(0x04, issuerKeyId)),
  ];
  const certificate = certify({
    issuer: intermediate ? `root of ${commonName}` : commonName,
    issuerKey: intermediate ? root.privateKey : keys.privateKey,
    commonName,
    publicKey: keys.publicKey,
    extensions,
    ...validity,
  });

  function issue({
    commonName: subject,
    names = [],
    usages = ['serverAuth', 'clientAuth'],
    notBefore,
    notAfter,
  }: IssueOptions): IssuedCertificate {
    const leaf = generateKeyPairSync('ec', { namedCurve: 'P-256' });
    const leafExtensions = [
      extension(OID.basicConstraints, sequence(), true),
      // digitalSignature
      extension(OID.keyUsage, der(0x03, Buffer.of(7, 0b1000_0000)), true),
      extension(OID.extendedKeyUsage, sequence(...usages.map((usage) => oid(OID[usage])))),
      extension(OID.subjectKeyIdentifier, der(0x04, keyId(leaf.publicKey))),
      extension(OID.authorityKeyIdentifier, sequence(der(0x80, issuerKeyId))),
    ];
    if (names.length > 0) leafExtensions.push(extension(OID.subjectAltName, sequence(...names.map(alternativeName))));
    return {
      certificate: certify({
        issuer: commonName,
        issuerKey: keys.privateKey,
        commonName: subject,
        publicKey: leaf.publicKey,
        extensions: leafExtensions,
        notBefore,
        notAfter,
      }),
      key: leaf.privateKey.export({ type: 'pkcs8', format: 'pem' }) as string,
    };
  }

  return { certificate, issue };
}

export interface TestCertificates {
  readonly authority: CertificateAuthority;
  readonly directory: string;
  /** For startCluster: a server certificate for 127.0.0.1 and localhost, and a client certificate. */
  readonly tls: ClusterTls;
  /** Writes a certificate and its key as NAME.crt and NAME.key (0600), overwriting existing files. */
  readonly write: (name: string, issued: IssuedCertificate) => { certFile: string; keyFile: string };
  /** The certificate of an unrelated CA that nothing here trusts. */
  readonly untrustedCaFile: string;
}

/** Writes CA, server and client certificates to the directory: ca.crt, server.crt, server.key, client.crt and client.key. */
export function writeCertificates(
  directory: string,
  options: { clientCertRequired?: boolean; clientName?: string } = {},
): TestCertificates {
  const authority = createCa();
  function write(name: string, issued: IssuedCertificate): { certFile: string; keyFile: string } {
    const certFile = join(directory, `${name}.crt`);
    const keyFile = join(directory, `${name}.key`);
    writeFileSync(certFile, issued.certificate);
    writeFileSync(keyFile, issued.key, { mode: 0o600 });
    chmodSync(keyFile, 0o600);
    return { certFile, keyFile };
  }
  const caFile = join(directory, 'ca.crt');
  writeFileSync(caFile, authority.certificate);
  const untrustedCaFile = join(directory, 'strange-ca.crt');
  writeFileSync(untrustedCaFile, createCa('an untrusted CA').certificate);
  const server = write('server', authority.issue({ commonName: 'etcd', names: ['127.0.0.1', 'localhost'] }));
  const client = write('client', authority.issue({ commonName: options.clientName ?? 'root' }));
  const tls: ClusterTls = {
    caFile,
    ...client,
    serverCertFile: server.certFile,
    serverKeyFile: server.keyFile,
    clientCertRequired: options.clientCertRequired ?? false,
  };
  return { authority, directory, tls, write, untrustedCaFile };
}

interface Contents {
  readonly issuer: string;
  readonly issuerKey: KeyObject;
  readonly commonName: string;
  readonly publicKey: KeyObject;
  readonly extensions: readonly Buffer[];
  readonly notBefore?: Date | undefined;
  readonly notAfter?: Date | undefined;
}

function certify({ issuer, issuerKey, commonName, publicKey, extensions, notBefore, notAfter }: Contents): string {
  const algorithm = sequence(oid(OID.ecdsaWithSha256));
  const now = Date.now();
  const toBeSigned = sequence(
    der(0xa0, integer(Buffer.of(2))), // version 3
    integer(Buffer.concat([Buffer.of(0x40), randomBytes(15)])), // a positive, unique serial number
    algorithm,
    name(issuer),
    sequence(time(notBefore ?? new Date(now - DAY_MS)), time(notAfter ?? new Date(now + 365 * DAY_MS))),
    name(commonName),
    publicKey.export({ type: 'spki', format: 'der' }),
    der(0xa3, sequence(...extensions)),
  );
  const signature = sign('sha256', toBeSigned, issuerKey);
  const bytes = sequence(toBeSigned, algorithm, der(0x03, Buffer.concat([Buffer.of(0), signature])));
  return `-----BEGIN CERTIFICATE-----\n${bytes.toString('base64').replaceAll(/.{64}/g, '$&\n').trimEnd()}\n-----END CERTIFICATE-----\n`;
}

function name(commonName: string): Buffer {
  return sequence(der(0x31, sequence(oid(OID.commonName), der(0x0c, Buffer.from(commonName)))));
}

function alternativeName(value: string): Buffer {
  return isIPv4(value) ? der(0x87, Buffer.from(value.split('.').map(Number))) : der(0x82, Buffer.from(value));
}

/** The SHA-1 of the key's bit string, as RFC 5280 4.2.1.2 suggests. Any value would do. */
function keyId(key: KeyObject): Buffer {
  return createHash('sha1')
    .update(key.export({ type: 'spki', format: 'der' }))
    .digest();
}

function extension(id: string, value: Buffer, critical = false): Buffer {
  return sequence(oid(id), ...(critical ? [der(0x01, Buffer.of(0xff))] : []), der(0x04, value));
}

function sequence(...parts: readonly Buffer[]): Buffer {
  return der(0x30, Buffer.concat(parts));
}

function integer(bytes: Buffer): Buffer {
  return der(0x02, bytes);
}

/** Encodes a UTCTime, which covers dates through 2049. */
function time(date: Date): Buffer {
  const digits = date.toISOString().replaceAll(/[-:T]|\.\d+/g, '');
  return der(0x17, Buffer.from(digits.slice(2)));
}

function oid(dotted: string): Buffer {
  const [first, second, ...rest] = dotted.split('.').map(Number) as [number, number, ...number[]];
  const bytes = [first * 40 + second];
  for (const arc of rest) {
    const groups = [arc & 0x7f];
    for (let left = arc >>> 7; left > 0; left >>>= 7) groups.unshift((left & 0x7f) | 0x80);
    bytes.push(...groups);
  }
  return der(0x06, Buffer.from(bytes));
}

function der(tag: number, contents: Buffer): Buffer {
  const { length } = contents;
  if (length < 0x80) return Buffer.concat([Buffer.of(tag, length), contents]);
  const size = length < 0x100 ? Buffer.of(0x81, length) : Buffer.of(0x82, length >> 8, length & 0xff);
  return Buffer.concat([Buffer.of(tag), size, contents]);
}
