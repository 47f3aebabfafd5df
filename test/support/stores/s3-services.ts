/**
 * The features that S3-compatible services lack, each with its source. A real server handles everything else. Addresses
 * only imitate the real ones: they are under example.test, which no DNS server resolves, and the fault proxy responds
 * for them.
 */
import { DeleteObjectCommand, PutBucketVersioningCommand } from '@aws-sdk/client-s3';
import type { Gateway } from './s3-gateway.ts';
import type { Quirk } from './s3-fault-proxy.ts';

export interface ServiceProfile {
  readonly name: string;
  readonly quirk: (gateway: Gateway, bucket: string) => Quirk;
  /** The bucket always keeps old versions. */
  readonly versioned?: boolean;
}

const NOT_IMPLEMENTED = {
  status: 501,
  code: 'NotImplemented',
  message: 'A header you provided implies functionality that is not implemented.',
};

const hasQuery = (path: string, name: string): boolean => new URL(path, 'http://s3').searchParams.has(name);
const rejectFullObjectCrc: Quirk = ({ headers }) => (headers['x-amz-checksum-type'] === 'FULL_OBJECT' ? NOT_IMPLEMENTED : undefined);
const isConditional = ({ method, headers }: Parameters<Quirk>[0]): boolean => method !== 'GET' && headers['if-none-match'] !== undefined;

export const DOMAIN = 'oss.example.test';

export const SERVICES: readonly ServiceProfile[] = [
  {
    // developers.cloudflare.com/r2/api/s3/api: checksum types; GetBucketVersioning and Object Lock are not implemented.
    name: 'Cloudflare R2',
    quirk: () => (request) =>
      rejectFullObjectCrc(request) ??
      (['versioning', 'object-lock'].some((query) => hasQuery(request.path, query)) ? NOT_IMPLEMENTED : undefined),
  },
  {
    // backblaze.com/docs/cloud-storage-s3-compatible-api; Backblaze/b2-sdk-python#558: If-None-Match.
    name: 'Backblaze B2',
    versioned: true,
    quirk: () => (request) => (isConditional(request) ? NOT_IMPLEMENTED : undefined),
  },
  {
    // help.aliyun.com, "SecondLevelDomainForbidden"; conditional writes as B2.
    name: 'Alibaba OSS',
    quirk: () => (request) => {
      if (request.headers.host?.endsWith(`.${DOMAIN}`) !== true)
        return { status: 403, code: 'SecondLevelDomainForbidden', message: 'Please use virtual hosted style to access.' };
      return isConditional(request) ? NOT_IMPLEMENTED : undefined;
    },
  },
  {
    // cloud.google.com/storage/docs/xml-api: preconditions use their own headers, and others are ignored.
    name: 'Google Cloud Storage',
    quirk: (gateway, bucket) => (request) => {
      if (hasQuery(request.path, 'object-lock')) return { status: 400, code: 'InvalidArgument', message: 'Invalid argument.' };
      if (request.verb !== 'PutObject' || !isConditional(request)) return undefined;
      const Key = decodeURIComponent(new URL(request.path, 'http://s3').pathname).split('/').slice(2).join('/');
      return gateway.client.send(new DeleteObjectCommand({ Bucket: bucket, Key })).then(() => undefined);
    },
  },
  {
    // garagehq.deuxfleurs.fr/documentation/reference-manual/s3-compatibility: checksums of parts only; no versions, no locks.
    name: 'Garage',
    quirk: () => (request) =>
      rejectFullObjectCrc(request) ??
      (['versioning', 'object-lock', 'lifecycle'].some((query) => hasQuery(request.path, query))
        ? { status: 501, code: 'NotImplemented', message: 'Unimplemented: this action.' }
        : undefined),
  },
  {
    // docs.ceph.com/en/latest/radosgw/s3: a user without permission to read locks gets AccessDenied.
    name: 'Ceph',
    quirk: () => (request) =>
      hasQuery(request.path, 'object-lock')
        ? { status: 403, code: 'AccessDenied', message: 'Access denied.' }
        : rejectFullObjectCrc(request),
  },
  {
    // minio/minio#20845: FULL_OBJECT was added in 2025.
    name: 'MinIO 2024',
    quirk: () => (request) =>
      request.headers['x-amz-checksum-type'] === 'FULL_OBJECT'
        ? { status: 400, code: 'InvalidArgument', message: 'Invalid checksum provided.' }
        : undefined,
  },
];

export async function keepVersions(gateway: Gateway, bucket: string): Promise<void> {
  await gateway.client.send(new PutBucketVersioningCommand({ Bucket: bucket, VersioningConfiguration: { Status: 'Enabled' } }));
}
