import { describe, expect, test } from 'vitest';
import type { S3StoreConfig } from '../../config/types.ts';
import type { Diagnosis } from '../faults.ts';
import { diagnose } from './faults.ts';
import { hintFor } from './hints.ts';
import { serviceOf } from './service-features.ts';

const config = (changes: Partial<S3StoreConfig> = {}): S3StoreConfig =>
  ({
    bucket: 'etcd',
    checksum: 'crc32',
    pathStyle: true,
    encryption: 'none',
    endpoint: 'https://s3.example.org',
    ...changes,
  }) as S3StoreConfig;

function rejection(code: string, message = '', status = 400): Diagnosis {
  return diagnose(Object.assign(new Error(message), { name: code, $metadata: { httpStatusCode: status } }));
}

describe('the features of a service', () => {
  test.each([
    ['https://storage.googleapis.com', { conditional: false, pathStyle: true }],
    ['https://s3.us-west-004.backblazeb2.com', { conditional: false }],
    ['https://oss-cn-shanghai.aliyuncs.com', { conditional: false, pathStyle: false }],
    ['https://cos.ap-beijing.myqcloud.com', { conditional: true, pathStyle: false }],
    ['https://fly.storage.tigris.dev', { unsigned: false }],
    ['https://notbackblazeb2.com', { conditional: true, unsigned: true, pathStyle: true }],
  ])('%s is recognized by its endpoint', (endpoint, traits) => {
    expect(serviceOf(config(), endpoint)).toMatchObject(traits);
  });

  test.each(['storage.googleapis.com', 'oss-cn-shanghai.aliyuncs.com', 'cos.ap-beijing.myqcloud.com', 'obs.cn-north-4.myhuaweicloud.com'])(
    '%s gets Content-MD5, which confirms the upload',
    (host) => {
      expect(serviceOf(config(), `https://${host}`)).toMatchObject({ checksum: 'md5', receipt: 'success' });
    },
  );

  test('each rejection reveals one missing feature', () => {
    const service = serviceOf(config(), 'https://s3.example.org');
    const put = { conditional: true, checksum: true, body: true };
    expect(service.learn(rejection('AccessDenied', 'no', 403), put)).toBe(false);
    for (const left of [
      { conditional: false, checksum: 'crc32' },
      { conditional: false, checksum: 'md5' },
    ]) {
      expect(service.learn(rejection('NotImplemented', '', 501), put)).toBe(true);
      expect(service).toMatchObject(left);
    }
    expect(service.learn(rejection('NotImplemented', '', 501), put)).toBe(false);
    expect(service.learn(rejection('InvalidDigest', 'UNSIGNED-PAYLOAD PUT is not allowed'), put)).toBe(true);
    expect(service.learn(rejection('PathStyleDomainForbidden', '', 403), {})).toBe(true);
    expect(service).toMatchObject({ unsigned: false, pathStyle: false });
    expect(service.learn(rejection('PathStyleDomainForbidden', '', 403), {})).toBe(false);
  });
});

describe('hints', () => {
  test.each<[string, Partial<S3StoreConfig>, Diagnosis, RegExp]>([
    [
      'TLS to a plain port',
      { endpoint: 'https://10.0.0.9:9000' },
      rejection('ERR_SSL_WRONG_VERSION_NUMBER'),
      /endpoint to http:\/\/10\.0\.0\.9:9000/,
    ],
    [
      'plain HTTP to a TLS port',
      { endpoint: 'http://10.0.0.9:9000' },
      rejection('BadRequest', 'Client sent an HTTP request to an HTTPS server.'),
      /endpoint to https:\/\/10\.0\.0\.9:9000/,
    ],
    [
      'the bucket in the endpoint path',
      { endpoint: 'https://s3.example.org/etcd' },
      rejection('NoSuchBucket', '', 404),
      /alone: https:\/\/s3\.example\.org$/,
    ],
    [
      'the bucket in the host name',
      { endpoint: 'https://etcd.s3.example.org' },
      rejection('NoSuchKey', '', 404),
      /alone: https:\/\/s3\.example\.org$/,
    ],
    [
      'a bucket in the path',
      { endpoint: 'https://10.0.0.9:9000' },
      rejection('SecondLevelDomainForbidden', 'Please use virtual hosted style to access.', 403),
      /not possible with an IP address: set `endpoint` to the DNS name of the service, and `pathStyle: false`/,
    ],
    [
      'a bucket in the path, behind a custom domain',
      { endpoint: 'https://oss.example.org' },
      rejection('AccessDenied', 'must be addressed using OSS third level domain', 403),
      /--s3-path-style false\), so that requests go to etcd\.oss\.example\.org/,
    ],
    [
      'a bucket host name that does not exist',
      {},
      rejection('ENOTFOUND', 'getaddrinfo ENOTFOUND etcd.s3.example.org'),
      /rejects path-style requests, so requests go to etcd\.s3\.example\.org/,
    ],
    [
      'a bucket host name that the user chose',
      { pathStyle: false },
      rejection('ERR_TLS_CERT_ALTNAME_INVALID', 'Host: etcd.s3.example.org. is not in the cert'),
      /set `pathStyle: true`/,
    ],
    ['a KMS key without permission', { encryption: 'sse-kms' }, rejection('AccessDenied', '', 403), /kms:GenerateDataKey and kms:Decrypt/],
    ['SSE-C on AWS', { encryption: 'sse-c', endpoint: undefined }, rejection('AccessDenied', '', 403), /April 2026/],
  ])('%s: the hint names what to change', (_, changes, diagnosis, expected) => {
    expect(hintFor(config(changes), diagnosis)).toMatch(expected);
  });

  test('there is no hint if no setting explains the error', () => {
    expect(hintFor(config(), rejection('AccessDenied', '', 403))).toBeUndefined();
  });
});
