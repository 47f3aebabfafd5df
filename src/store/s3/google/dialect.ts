/**
 * Translates between S3 and the XML API of Google Cloud Storage. With a token, Google ignores or rejects `x-amz-*` headers. See
 * "HTTP headers and query string parameters for XML API" in Google's documentation.
 */
import { createHash } from 'node:crypto';
import type { S3Client } from '@aws-sdk/client-s3';

type Headers = Record<string, string>;

export interface HttpRequest {
  readonly method: string;
  readonly headers: Readonly<Headers>;
  readonly query: Readonly<Record<string, unknown>>;
}

const REQUEST_HEADERS: Readonly<Headers> = {
  'x-amz-storage-class': 'x-goog-storage-class',
  'x-amz-server-side-encryption-aws-kms-key-id': 'x-goog-encryption-kms-key-name',
  'x-amz-server-side-encryption-customer-algorithm': 'x-goog-encryption-algorithm',
  'x-amz-server-side-encryption-customer-key': 'x-goog-encryption-key',
};

/** These headers say nothing that the translated ones lack. */
const REDUNDANT_HEADERS =
  /^(?:amz-sdk-.*|x-amzn-trace-id|x-amz-user-agent|x-amz-server-side-encryption|x-amz-server-side-encryption-customer-key-md5)$/;

const LOCK_HEADERS: Readonly<Headers> = {
  'x-goog-object-lock-mode': 'x-amz-object-lock-mode',
  'x-goog-object-lock-retain-until-date': 'x-amz-object-lock-retain-until-date',
};

/** @throws Error for a header without a translation, because Google would silently ignore what it asks for */
export function toGoogleRequest(request: HttpRequest): Pick<HttpRequest, 'headers' | 'query'> {
  const headers: Headers = {};
  for (const [spelling, value] of Object.entries(request.headers)) {
    const name = spelling.toLowerCase();
    const translated = REQUEST_HEADERS[name] ?? name;
    if (REDUNDANT_HEADERS.test(name)) continue;
    if (translated.startsWith('x-amz-')) throw new Error(`the header ${name} has no translation for Google Cloud Storage`);
    // Google evaluates If-None-Match only for reads. Generation 0 means that the object does not exist.
    if (name === 'if-none-match' && value === '*') headers['x-goog-if-generation-match'] = '0';
    else headers[translated] = value;
  }
  const key = headers['x-goog-encryption-key'];
  if (key !== undefined) headers['x-goog-encryption-key-sha256'] = createHash('sha256').update(key, 'base64').digest('base64');
  // Google requires a length even for a POST without a body.
  if (request.method === 'POST') headers['content-length'] ??= '0';
  if ('versions' in request.query) headers['x-goog-interop-list-objects-format'] = 'enabled';
  // The SDK names the operation in `x-id`, which Google does not know.
  const { 'x-id': _, ...query } = request.query;
  return { headers, query: withGeneration(query) };
}

export function toS3ResponseHeaders(google: Readonly<Headers>): Headers {
  const headers = withS3ObjectHeaders(google);
  // A token does not depend on the clock, so the date must not make a denial look like clock skew.
  delete headers['date'];
  const requestId = google['x-guploader-uploadid'];
  if (requestId !== undefined) headers['x-amz-request-id'] = requestId;
  return headers;
}

/** Translates the lock and the expiry date of an object. */
function withS3ObjectHeaders(google: Readonly<Headers>): Headers {
  const headers: Headers = { ...google };
  for (const [name, translated] of Object.entries(LOCK_HEADERS)) {
    const value = headers[name];
    if (value !== undefined) headers[translated] = value;
  }
  const expiration = headers['x-goog-expiration'];
  if (expiration !== undefined) headers['x-amz-expiration'] = `expiry-date="${expiration}"`;
  return headers;
}

/** With an HMAC key, only versions need a translation. A request with Amazon's signature must use Amazon's header prefix. */
function toHmacRequest({ headers, query }: HttpRequest): Pick<HttpRequest, 'headers' | 'query'> {
  const format = 'versions' in query ? { 'x-amz-interop-list-objects-format': 'enabled' } : {};
  return { headers: { ...headers, ...format }, query: withGeneration(query) };
}

function withGeneration({ versionId, ...query }: HttpRequest['query']): HttpRequest['query'] {
  return versionId === undefined ? query : { ...query, generation: versionId };
}

export function adaptToGoogle(client: S3Client): void {
  // The signature must cover the changes, and is made after this step.
  client.middlewareStack.add(
    (next) => (args) => {
      const request = args.request as HttpRequest;
      Object.assign(request, toHmacRequest(request));
      return next(args);
    },
    { step: 'build', name: 'translateGoogleRequest' },
  );
  client.middlewareStack.add(
    (next) => async (args) => {
      const result = await next(args);
      const response = result.response as { headers: Record<string, string> };
      response.headers = withS3ObjectHeaders(response.headers);
      return result;
    },
    { step: 'deserialize', priority: 'low', name: 'translateGoogleResponse' },
  );
}
