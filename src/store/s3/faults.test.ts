import { describe, expect, test } from 'vitest';
import type { S3StoreConfig } from '../../config/types.ts';
import type { WardenError } from '../../errors.ts';
import { faultError, type Fault } from '../faults.ts';
import { diagnose } from './faults.ts';
import { describeFault } from './hints.ts';
import { partSizeFor, TUNING } from '../tuning.ts';

interface FakeResponse {
  readonly name?: string;
  readonly code?: string;
  readonly status?: number;
  readonly message?: string;
  readonly headers?: Record<string, string>;
}

const config = { bucket: 'b', encryption: 'none' } as S3StoreConfig;
const reported = (error: Error, what = 'x'): WardenError =>
  faultError(diagnose(error), what, 6, error, (diagnosis, text) => describeFault(config, diagnosis, text));

/** Builds an error as the SDK throws it. */
function sdkError({ name = 'Error', code, status, message = 'text', headers = {} }: FakeResponse): Error {
  return Object.assign(new Error(message), {
    name,
    ...(code === undefined ? {} : { code }),
    ...(status === undefined ? {} : { $metadata: { httpStatusCode: status }, $response: { headers } }),
  });
}

test('a self-signed certificate gets the flag that helps, and not the flag of Node', () => {
  const message = 'self-signed certificate; if the root CA is installed locally, try running Node.js with --use-system-ca';
  expect(reported(sdkError({ code: 'DEPTH_ZERO_SELF_SIGNED_CERT', message }))).toMatchObject({
    message: expect.stringMatching(/: self-signed certificate$/),
    hint: expect.stringContaining('--s3-cacert'),
  });
});

describe('the diagnosis of a failed call', () => {
  const cases: readonly [Fault, FakeResponse][] = [
    ['transient', { name: 'SlowDown', status: 503 }],
    ['transient', { name: 'UnknownError', status: 500 }],
    ['transient', { name: 'x', status: 599 }],
    ['transient', { name: 'x', status: 408 }],
    ['transient', { name: 'x', status: 425 }],
    ['transient', { name: 'x', status: 429 }],
    ['transient', { name: 'x', status: 409 }],
    ['transient', { name: 'x', status: 499 }],
    ['transient', { name: 'RequestTimeout', status: 400 }],
    ['transient', { name: 'BadDigest', status: 400 }],
    ['transient', { name: 'SyntaxError', status: 200 }],
    ['transient', { code: 'ECONNRESET' }],
    ['transient', { code: 'ENOTFOUND' }],
    ['transient', { name: 'TimeoutError' }],
    ['transient', { message: 'socket hang up' }],
    ['transient', { message: 'aborted' }],
    ['login', { name: 'ExpiredToken', status: 400 }],
    ['region', { name: 'PermanentRedirect', status: 301 }],
    ['region', { name: 'x', status: 307 }],
    ['region', { name: 'AuthorizationHeaderMalformed', status: 400 }],
    ['missing', { name: 'NoSuchKey', status: 404 }],
    ['missing', { name: 'x', status: 404 }],
    ['no-container', { name: 'NoSuchBucket', status: 404 }],
    ['no-parts', { name: 'NoSuchUpload', status: 404 }],
    ['changed', { name: 'x', status: 412 }],
    ['range', { name: 'InvalidRange', status: 416 }],
    ['range', { name: 'x', status: 416 }],
    ['denied', { name: 'AccessDenied', status: 403 }],
    ['full', { name: 'QuotaExceeded', status: 403 }],
    ['full', { name: 'XMinioAdminBucketQuotaExceeded', status: 400 }],
    ['full', { name: 'XMinioStorageFull', status: 507 }],
    ['full', { name: 'UnknownError', status: 507 }],
    ['full', { name: 'AccessDenied', status: 403, message: 'Bucket size quota is reached' }],
    ['full', { name: 'AccessDenied', status: 403, message: 'storage cap exceeded' }],
    ['transient', { name: 'QuotaExceeded', status: 429 }],
    ['transient', { name: 'SlowDown', status: 503, message: 'quota of requests exceeded' }],
    ['login', { name: 'x', status: 401 }],
    ['clock', { name: 'RequestTimeTooSkewed', status: 403 }],
    ['clock', { name: 'x', status: 403, headers: { date: 'Thu, 01 Jan 2026 00:00:00 GMT' } }],
    ['tls', { code: 'CERT_HAS_EXPIRED' }],
    ['tls', { code: 'ERR_TLS_CERT_ALTNAME_INVALID' }],
    ['tls', { code: 'DEPTH_ZERO_SELF_SIGNED_CERT' }],
    ['tls', { code: 'SELF_SIGNED_CERT_IN_CHAIN' }],
    ['tls', { code: 'UNABLE_TO_VERIFY_LEAF_SIGNATURE' }],
    ['unsupported', { name: 'NotImplemented', status: 501 }],
    ['unsupported', { name: 'x', status: 501 }],
    ['unsupported', { name: 'InvalidArgument', status: 400, message: 'unsupported x-amz-checksum-crc32' }],
    ['permanent', { name: 'InvalidRequest', status: 400 }],
    ['permanent', { name: 'TypeError' }],
  ];

  test.each(cases)('%s: %j', (fault, response) => {
    const error = sdkError(response);
    expect(diagnose(error, Date.parse('2026-11-22T10:00:00Z')).fault).toBe(fault);
    const shown = reported(error, 's3://b: PUT of k');
    expect(shown.message).toContain('s3://b: PUT of k');
    expect(shown.cause).toBe(error);
  });

  test('the region of the bucket is found in the header or in the body', () => {
    expect(diagnose(sdkError({ name: 'PermanentRedirect', status: 301, headers: { 'x-amz-bucket-region': 'eu-west-1' } })).region).toBe(
      'eu-west-1',
    );
    expect(diagnose(Object.assign(sdkError({ name: 'AuthorizationHeaderMalformed', status: 400 }), { Region: 'eu-west-2' })).region).toBe(
      'eu-west-2',
    );
  });

  test('repeated checksum mismatches lead to a hint about the server', () => {
    const error = sdkError({ name: 'XAmzContentSHA256Mismatch', status: 400 });
    expect(reported(error).hint).toContain('checksum: none');
    const other = sdkError({ name: 'SlowDown', status: 503 });
    expect(reported(other).hint).toBeUndefined();
  });

  test('any thrown value can be diagnosed', () => {
    expect(diagnose('a string')).toMatchObject({ fault: 'permanent', message: 'a string' });
    expect(diagnose(undefined).fault).toBe('permanent');
  });
});

describe('the hint', () => {
  const hintOf = (changes: Partial<S3StoreConfig>, response: FakeResponse): string | undefined =>
    describeFault({ ...config, ...changes }, diagnose(sdkError(response)), 'response').hint;
  const endpoint = 'https://s3.example.test';

  test.each<[Partial<S3StoreConfig>, FakeResponse]>([
    [{ endpoint }, { name: 'SignatureDoesNotMatch', status: 403 }],
    [{ endpoint }, { name: 'AuthorizationHeaderMalformed', status: 400 }],
    [{ endpoint }, { name: 'InvalidRegionName', status: 400 }],
    [{ endpoint }, { name: 'NoSuchBucket', status: 404 }],
    [{}, { name: 'InvalidAccessKeyId', status: 403 }],
  ])('names the default region for %j and %j', (changes, response) => {
    expect(hintOf(changes, response)).toMatch(/the default region, us-east-1: .*--s3-region/);
  });

  test('does not doubt a region that was set, unless the store does', () => {
    expect(hintOf({ endpoint, region: 'eu' }, { name: 'SignatureDoesNotMatch', status: 403 })).not.toContain('region');
    expect(hintOf({ endpoint, region: 'eu' }, { name: 'AuthorizationHeaderMalformed', status: 400 })).toContain('the region eu:');
  });

  test('names the permissions for KMS if it is the default of the bucket', () => {
    const denial = { name: 'AccessDenied', status: 403 };
    expect(hintOf({}, { ...denial, message: 'User: x is not authorized to perform: kms:Decrypt' })).toMatch(/^the objects .*kms:Decrypt/);
    expect(hintOf({}, denial)).toMatch(/s3:ListBucket.*by default.*kms:Decrypt/);
    expect(hintOf({}, { name: 'KMS.DisabledException', status: 400 })).toContain('is enabled');
  });

  test.each([
    ['none', '--s3-encryption: sse-s3 or sse-kms'],
    ['sse-s3', 'another kind of server-side encryption'],
    ['sse-kms', '--s3-kms-key-id'],
  ] as const)('names what a policy may require of an upload with encryption %s, but not of a read', (encryption, expected) => {
    const denial = diagnose(sdkError({ name: 'AccessDenied', status: 403 }));
    expect(describeFault({ ...config, encryption }, { ...denial, isUpload: true }, '').hint).toContain(expected);
    expect(describeFault({ ...config, encryption }, denial, '').hint).not.toContain('policy');
  });

  test('starts with the conditions of a policy after an explicit deny', () => {
    const message = 'not authorized to perform: s3:ListBucket with an explicit deny in a resource-based policy';
    expect(hintOf({}, { name: 'AccessDenied', status: 403, message })).toMatch(/^a policy may require TLS/);
  });

  test('blames a wrong secret key, not KMS', () => {
    expect(hintOf({ encryption: 'sse-kms' }, { name: 'SignatureDoesNotMatch', status: 403 })).toMatch(/^the access key/);
  });
});

test('parts grow from 5 to 8 MiB for services that allow only 1000 parts, and further for the limit of S3', () => {
  const MiB = 1 << 20;
  expect(partSizeFor(0, TUNING)).toBe(5 * MiB);
  expect(partSizeFor(4 * 1024 * MiB, TUNING)).toBe(5 * MiB);
  expect(partSizeFor(5 * 1024 * MiB, TUNING)).toBe(6 * MiB);
  expect(partSizeFor(8000 * MiB, TUNING)).toBe(8 * MiB);
  expect(partSizeFor(70 * 1024 * MiB, TUNING)).toBe(8 * MiB);
  expect(partSizeFor(100 * 1024 * MiB, TUNING)).toBe(12 * MiB);
});
