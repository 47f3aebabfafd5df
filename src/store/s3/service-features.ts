/**
 * Tracks which S3 features a service supports. Some services are recognized by their endpoint. Others are assumed to
 * support everything until they reject a feature.
 */
import type { S3StoreConfig } from '../../config/types.ts';
import type { Diagnosis } from '../faults.ts';

export const DEFAULT_REGION = 'us-east-1';

export interface Service {
  /** Supports `If-None-Match: *`. */
  readonly conditional: boolean;
  /** The condition works only for objects that are written in one request. */
  readonly lacksConditionalCompletion?: true;
  /**
   * The service may accept `If-None-Match` and overwrite anyway. Garage does, and shows itself only by responses without
   * a request ID.
   */
  mayIgnoreCondition?: boolean;
  /** Not AWS. Old versions of some servers send a request ID, and still ignore `If-None-Match`. */
  readonly hasCustomEndpoint?: boolean;
  /** How the service checks a received body. */
  readonly checksum: 'crc32' | 'md5';
  /**
   * What confirms an upload without a CRC32. `success`: the service is known to check Content-MD5. `etag`: an ETag that
   * is the MD5 of the body. `nothing`: the caller reads the object back.
   */
  readonly receipt: 'success' | 'etag' | 'nothing';
  /** Over TLS, accepts bodies whose SHA-256 is not part of the signature. */
  readonly unsigned: boolean;
  /** The bucket is in the path instead of the host name. */
  readonly pathStyle: boolean;
  /** @returns true if the rejection reveals a missing feature, so that the same call may succeed without it */
  learn(rejection: Diagnosis, used: Features): boolean;
}

/** Otherwise the store must check first whether the object exists. */
export function rejectsOverwrites({ conditional, mayIgnoreCondition }: Service): boolean {
  return conditional && mayIgnoreCondition !== true;
}

/** Features that a request used. */
export interface Features {
  readonly conditional?: boolean;
  readonly checksum?: boolean;
  readonly body?: boolean;
}

type Traits = Partial<Pick<Service, 'conditional' | 'checksum' | 'receipt' | 'unsigned' | 'pathStyle'>>;

/** These services return no CRC32. */
const CHECKS_MD5: Traits = { checksum: 'md5', receipt: 'success' };

/** Known services by host name suffix. docs/reference/stores.md lists their differences. */
const KNOWN: Readonly<Record<string, Traits>> = {
  'storage.googleapis.com': { ...CHECKS_MD5, conditional: false },
  'backblazeb2.com': { conditional: false },
  'aliyuncs.com': { ...CHECKS_MD5, conditional: false, pathStyle: false },
  'myqcloud.com': { ...CHECKS_MD5, pathStyle: false },
  'volces.com': { pathStyle: false },
  'myhuaweicloud.com': { ...CHECKS_MD5, pathStyle: false },
  'tigris.dev': { unsigned: false },
  't3.storage.dev': { unsigned: false },
};

/** Alibaba, Tencent, Volcengine and Huawei need the bucket in the host name. */
export const WRONG_STYLE =
  /^(?:SecondLevelDomainForbidden|PathStyleDomainForbidden|InvalidPathAccess|VirtualHostDomainRequired)$|virtual[- ]?(?:host|styled)|third level domain/i;

/** @param endpoint undefined for AWS */
export function serviceOf({ checksum, pathStyle, storageClass }: S3StoreConfig, endpoint: string | undefined): Service {
  const host = endpoint === undefined ? '' : (URL.parse(endpoint)?.hostname ?? '');
  const known = Object.entries(KNOWN).find(([end]) => host === end || host.endsWith(`.${end}`))?.[1];
  const service: Service = {
    // `none` is for servers that fail on new headers.
    conditional: checksum !== 'none',
    hasCustomEndpoint: endpoint !== undefined,
    checksum: checksum === 'none' ? 'md5' : 'crc32',
    // Such a server gets the stricter check, unless the storage class may forbid or bill the read.
    receipt: checksum === 'none' && storageClass === undefined ? 'nothing' : 'etag',
    unsigned: true,
    pathStyle,
    ...known,
    learn(rejection, used) {
      const missing = missingFeature(service, rejection, used);
      Object.assign(service, missing);
      return missing !== undefined;
    },
  };
  return service;
}

function missingFeature(service: Service, { fault, code, message, proxy }: Diagnosis, used: Features): Traits | undefined {
  if (proxy !== undefined) return undefined;
  if (WRONG_STYLE.test(code) || WRONG_STYLE.test(message)) return service.pathStyle ? { pathStyle: false } : undefined;
  if (used.body === true && service.unsigned && /UNSIGNED-PAYLOAD|x-?amz-?content-?sha256/i.test(`${code} ${message}`))
    return { unsigned: false };
  if (fault !== 'unsupported') return undefined;
  if (used.conditional === true && service.conditional) return { conditional: false };
  return used.checksum === true && service.checksum === 'crc32' ? { checksum: 'md5' } : undefined;
}
