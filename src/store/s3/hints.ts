import { isIP } from 'node:net';
import type { S3StoreConfig } from '../../config/types.ts';
import { withoutBrackets } from '../../util/net/host.ts';
import type { Diagnosis, FaultText } from '../faults.ts';
import { googleHintFor, isAtGoogle } from './google/hints.ts';
import { DEFAULT_REGION, WRONG_STYLE } from './service-features.ts';
import { certificateFaultOf } from '../../util/net/tls-faults.ts';

const KMS_HINT = 'the objects are encrypted with a KMS key: this user also needs kms:GenerateDataKey and kms:Decrypt for that key';
const KMS_KEY_HINT = 'check that the KMS key of the bucket, or `kmsKeyId`, exists in this region and is enabled';
const SSE_C_HINT =
  'AWS blocks SSE-C in buckets created since April 2026: allow it in the encryption settings of the bucket, or choose another `encryption`';

const PERMISSIONS_HINT =
  'the store needs the permissions s3:ListBucket, GetObject, PutObject, DeleteObject, AbortMultipartUpload and ListBucketMultipartUploads, and for --include-deleted GetObjectVersion. If the bucket encrypts with KMS by default, it also needs kms:GenerateDataKey and kms:Decrypt';
const CREDENTIALS_HINT =
  'the access key is unknown, has expired, or does not belong to the secret key: correct `accessKeyId` and `secretAccessKey` of this store, AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or the AWS profile';
const OLD_SERVER_HINT =
  'set `checksum: none` for an older S3 server; Content-MD5 then protects the transfer, and the size and SHA-256 protect the backup';
const DIGESTS: ReadonlySet<string> = new Set(['BadDigest', 'InvalidDigest', 'XAmzContentChecksumMismatch', 'XAmzContentSHA256Mismatch']);

export function describeFault(config: S3StoreConfig, diagnosis: Diagnosis, response: string): FaultText {
  const text = generalFaultText(diagnosis, response);
  const hints = [text.hint, regionHint(config, diagnosis), hostHeaderHint(config, diagnosis)].filter((hint) => hint !== undefined);
  const hint = hintFor(config, diagnosis) ?? (hints.join('; ') || undefined);
  const conditions = policyConditionsOf(config, diagnosis);
  if (conditions.length === 0) return { ...text, hint };
  return { ...text, hint: `a policy may require ${conditions.join(', or ')}. Otherwise, ${hint}` };
}

const OTHER_ENCRYPTION = 'another kind of server-side encryption (`encryption` of this store, --s3-encryption)';

/** A condition in a policy denies a user who has every permission, and the response does not name it. */
function policyConditionsOf(config: S3StoreConfig, { fault, message, isUpload }: Diagnosis): string[] {
  const namesMissingPermission = /\bkms:[A-Z]|because no .* allows/.test(message);
  if (fault !== 'denied' || namesMissingPermission || isAtGoogle(config)) return [];
  const conditions = isUpload === true ? [encryptionConditionOf(config)] : [];
  if (message.includes('explicit deny')) conditions.push('TLS, or a certain source address or VPC endpoint');
  return conditions;
}

function encryptionConditionOf({ encryption }: S3StoreConfig): string {
  if (encryption === 'none') return 'server-side encryption (`encryption` of this store, or --s3-encryption: sse-s3 or sse-kms)';
  if (encryption === 'sse-kms') return `the ARN of a certain KMS key (\`kmsKeyId\`, --s3-kms-key-id), or ${OTHER_ENCRYPTION}`;
  return OTHER_ENCRYPTION;
}

/** A wrong region looks like a wrong key or a missing bucket: on other servers, and in other partitions of AWS. */
function regionHint({ region, endpoint }: S3StoreConfig, { fault, code, message, region: ofBucket }: Diagnosis): string | undefined {
  const isAboutRegion = fault === 'region' || (fault === 'permanent' && /region/i.test(`${code} ${message}`));
  const suspectedCode = endpoint === undefined ? 'InvalidAccessKeyId' : 'SignatureDoesNotMatch';
  const mayBeRegion = region === undefined && (fault === 'no-container' || code === suspectedCode);
  if (!isAboutRegion && !mayBeRegion) return undefined;
  const setting = '`region` of this store (--s3-region, AWS_REGION)';
  if (fault === 'region' && ofBucket !== undefined) return `set ${setting} to ${ofBucket}`;
  const used = region === undefined ? `the default region, ${DEFAULT_REGION}` : `the region ${region}`;
  return `requests are signed for ${used}: if the bucket is in another, set ${setting}`;
}

/** nginx replaces this header by default, and the signature covers it. */
function hostHeaderHint({ endpoint }: S3StoreConfig, { code }: Diagnosis): string | undefined {
  if (endpoint === undefined || code !== 'SignatureDoesNotMatch') return undefined;
  return 'a reverse proxy must keep the Host header (nginx: proxy_set_header Host $http_host)';
}

function generalFaultText({ fault, code, region }: Diagnosis, response: string): FaultText {
  switch (fault) {
    case 'transient':
      // A mismatch on every attempt probably means that the server hashes different bytes than it received.
      return { hint: DIGESTS.has(code) ? OLD_SERVER_HINT : undefined };
    case 'no-container':
      return { sentence: 'failed: the bucket does not exist', hint: 'create the bucket, or correct its name, endpoint or region' };
    case 'region':
      return { sentence: `failed: the bucket is in a different region${region === undefined ? `: ${response}` : `, ${region}`}` };
    case 'tls':
      return { hint: certificateFaultOf(code, '--s3-cacert, AWS_CA_BUNDLE, or caFile of this store')?.hint };
    case 'login':
      return { sentence: `was denied: ${response}`, hint: CREDENTIALS_HINT };
    case 'denied':
      return { sentence: `was denied: ${response}`, hint: PERMISSIONS_HINT };
    case 'frozen':
      return {
        sentence: 'failed: the object is in an archive storage class and cannot be read now',
        hint: 'restore the object from the archive tier, which may take hours, and retry: aws s3api restore-object --restore-request Days=7 --bucket BUCKET --key KEY',
      };
    case 'unsupported':
      return { sentence: `failed: the server does not support this request: ${response}`, hint: OLD_SERVER_HINT };
    default:
      return {};
  }
}

/** Finds the setting that probably causes a fault. */
export function hintFor(config: S3StoreConfig, { fault, code, status, message }: Diagnosis): string | undefined {
  const { endpoint, bucket, encryption } = config;
  const url = endpoint === undefined ? null : URL.parse(endpoint);
  const response = `${code} ${message}`;
  const isRefused = fault === 'denied' || fault === 'login';
  if (url !== null) {
    const misplaced = misplacedBucket(url, bucket, fault, status);
    if (misplaced !== undefined) return misplaced;
  }
  const ofGoogle = isAtGoogle(config) ? googleHintFor(config, { fault, code, message }) : undefined;
  if (ofGoogle !== undefined) return ofGoogle;
  if (url?.protocol === 'https:' && /WRONG.VERSION.NUMBER|PACKET.LENGTH.TOO.LONG/i.test(response))
    return `the server does not use TLS on this port: set the endpoint to http://${url.host}`;
  if (url?.protocol === 'http:') {
    if (/HTTPS (?:server|port)|HPE_INVALID_CONSTANT|plain HTTP request/i.test(response))
      return `the server requires TLS on this port: set the endpoint to https://${url.host}`;
    if (/^ECONNRESET |socket hang up/.test(response))
      return `the connection was cut: check a proxy or a firewall in front of the store. If this port requires TLS, set the endpoint to https://${url.host}`;
  }
  if (url !== null) {
    const style = styleHint(url, config, { code, message });
    if (style !== undefined) return style;
  }
  if (code.startsWith('KMS.') && fault === 'permanent') return /AccessDenied/.test(code) ? KMS_HINT : KMS_KEY_HINT;
  // The denial names the action if the key is the default of the bucket.
  if (fault === 'denied' && (encryption === 'sse-kms' || /\bkms:[A-Z]/.test(message))) return KMS_HINT;
  if (isRefused && encryption === 'sse-c' && endpoint === undefined) return SSE_C_HINT;
  return undefined;
}

/** Both addressing styles are tried. At this point the second has failed too. */
function styleHint(
  { hostname }: URL,
  { bucket, pathStyle }: S3StoreConfig,
  { code, message }: Pick<Diagnosis, 'code' | 'message'>,
): string | undefined {
  const ownHost = `${bucket}.${hostname}`;
  if (WRONG_STYLE.test(code) || WRONG_STYLE.test(message))
    return isIP(withoutBrackets(hostname)) === 0
      ? `the service requires the bucket in the host name: set \`pathStyle: false\` (--s3-path-style false), so that requests go to ${ownHost}`
      : `the service requires the bucket in the host name, which is not possible with an IP address: set \`endpoint\` to the DNS name of the service, and \`pathStyle: false\` (--s3-path-style false)`;
  if (!message.includes(ownHost)) return undefined;
  return pathStyle
    ? `the service rejects path-style requests, so requests go to ${ownHost}: make this host name work, or set \`endpoint\` to an address whose subdomains are the buckets`
    : `\`pathStyle: false\` puts the bucket into the host name: if the service does not support such host names, set \`pathStyle: true\` (--s3-path-style true)`;
}

/** Web consoles show the URL of the bucket instead of the service endpoint, and users copy it. */
function misplacedBucket(url: URL, bucket: string, fault: Diagnosis['fault'], status: number | undefined): string | undefined {
  if (!['missing', 'no-container', 'login', 'denied', 'tls'].includes(fault) && status !== 400 && status !== 405) return undefined;
  const inPath = url.pathname.replace(/^\/|\/$/g, '') === bucket;
  const inHost = url.hostname.startsWith(`${bucket}.`);
  if (!inPath && !inHost) return undefined;
  const host = inHost ? url.host.slice(bucket.length + 1) : url.host;
  return `the endpoint also contains the bucket; use the address of the service alone: ${url.protocol}//${host}`;
}
