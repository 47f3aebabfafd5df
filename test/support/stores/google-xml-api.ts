/**
 * Imitates the XML API of Google Cloud Storage in front of a real S3 server, because no emulator has its multipart
 * uploads. The rules come from cloud.google.com/storage/docs/xml-api, and the error texts from public recordings.
 */
import { createHash } from 'node:crypto';
import { request as httpRequest, type IncomingHttpHeaders, type IncomingMessage } from 'node:http';
import { buffer } from 'node:stream/consumers';
import { ListObjectVersionsCommand } from '@aws-sdk/client-s3';
import { ACCOUNT, json, type Reply, type TokenServers } from './google-tokens.ts';
import type { Gateway } from './s3-gateway.ts';

export interface ApiRequest {
  readonly method: string;
  readonly bucket: string;
  readonly key: string;
  readonly query: URLSearchParams;
  readonly headers: IncomingHttpHeaders;
}

/** What an operator has set in Google's console. */
export interface BucketState {
  lifecycle?: string;
  retentionSeconds?: number;
  hasDefaultHold?: boolean;
  /** Objects with a hold, by a part of their name. */
  held?: string;
  /** The permissions that the account lacks. */
  denied?: readonly string[];
  /** Headers that Google adds to an object, such as x-goog-expiration. */
  objectHeaders?: Readonly<Record<string, string>>;
  /** Replaces the response to a request. */
  intercept?: (request: ApiRequest) => Reply | undefined;
}

const KNOWN_QUERY =
  'continuation-token generation key-marker lifecycle list-type max-keys object-lock partNumber prefix retention start-after upload-id-marker uploadId uploads version-id-marker versioning versions'.split(
    ' ',
  );
const STORAGE_CLASSES = ['STANDARD', 'NEARLINE', 'COLDLINE', 'ARCHIVE'];

export function googleError(status: number, code: string, message: string, details?: string): Reply {
  const more = details === undefined ? '' : `<Details>${details}</Details>`;
  const body = `<?xml version='1.0' encoding='UTF-8'?><Error><Code>${code}</Code><Message>${message}</Message>${more}</Error>`;
  return { status, headers: { 'content-type': 'application/xml; charset=UTF-8' }, body };
}

export class XmlApi {
  readonly requests: ApiRequest[] = [];
  readonly buckets = new Map<string, BucketState>();
  readonly #gateway: Gateway;
  readonly #tokens: TokenServers;
  /** The IDs of S3 versions. The index is the generation. */
  readonly #generations = [''];
  /** The hash of the customer-supplied key of each object. */
  readonly #keyHashes = new Map<string, unknown>();

  constructor(gateway: Gateway, tokens: TokenServers) {
    this.#gateway = gateway;
    this.#tokens = tokens;
  }

  async respond(incoming: IncomingMessage, body: Buffer): Promise<Reply> {
    const { method = 'GET', headers } = incoming;
    const url = new URL(incoming.url ?? '/', 'http://google');
    const isJsonApi = url.pathname.startsWith('/storage/v1/b/');
    const [bucket = '', ...names] = url.pathname.split('/').slice(isJsonApi ? 4 : 1);
    const request = { method, bucket, key: decodeURIComponent(names.join('/')), query: url.searchParams, headers };
    this.requests.push(request);
    const state = this.buckets.get(bucket) ?? {};
    const hasHmac = headers.authorization?.startsWith('AWS4-') === true;
    const hasToken = this.#tokens.accepts(headers.authorization);

    let reply = state.intercept?.(request);
    if (!hasHmac && !hasToken) reply ??= googleError(401, 'AuthenticationRequired', 'Authentication required.');
    if (isJsonApi) reply ??= bucketResource(state);
    if (hasToken) reply ??= rejectionOf(request);
    reply ??= refusalOf(request, state);
    const isLikeS3 = hasHmac && !['lifecycle', 'versions', 'generation'].some((name) => request.query.has(name));
    reply ??= isLikeS3 ? await this.#send(method, url.pathname + url.search, headers, body) : await this.#serve(request, state, url, body);

    const own = Object.entries(reply.headers ?? {}).filter(([name]) => !name.startsWith('x-amz-'));
    const ofObject = reply.status === 200 && request.key !== '' ? state.objectHeaders : {};
    return { ...reply, headers: { ...Object.fromEntries(own), ...ofObject, 'x-guploader-uploadid': 'ADPycd', server: 'UploadServer' } };
  }

  async #serve(request: ApiRequest, state: BucketState, url: URL, body: Buffer): Promise<Reply> {
    const { method, query, headers } = request;
    if (query.has('lifecycle')) return xml(`<LifecycleConfiguration>${state.lifecycle ?? ''}</LifecycleConfiguration>`);
    if (query.has('versions')) return this.#listVersions(request);
    const wrongKey = this.#checkCustomerKey(request);
    if (wrongKey !== undefined) return wrongKey;

    const { generation, ...rest } = Object.fromEntries(query);
    const s3Query = generation === undefined ? rest : { ...rest, versionId: this.#generations[Number(generation)]! };
    // Google ignores If-None-Match in a write.
    const passed = ['content-length', 'content-md5', 'range', 'if-match'].flatMap((name) => (headers[name] ? [[name, headers[name]]] : []));
    const { host, hostname, port } = new URL(this.#gateway.endpoint);
    const signer = await this.#gateway.client.config.signer();
    const signed = await signer.sign({
      method,
      protocol: 'http:',
      hostname,
      port: Number(port),
      path: url.pathname,
      query: s3Query,
      headers: {
        ...Object.fromEntries(passed),
        ...(headers['x-goog-if-generation-match'] === '0' && { 'if-none-match': '*' }),
        host,
        'x-amz-content-sha256': 'UNSIGNED-PAYLOAD',
      },
    });
    const search = new URLSearchParams(s3Query).toString().replaceAll('+', '%20');
    return this.#send(method, `${url.pathname}?${search}`, signed.headers, body);
  }

  #checkCustomerKey({ method, bucket, key, query, headers }: ApiRequest): Reply | undefined {
    const [name, hash] = [`${bucket}/${key}`, headers['x-goog-encryption-key-sha256']];
    const isCreation = method === 'POST' ? query.has('uploads') : method === 'PUT' && !query.has('uploadId');
    if (isCreation) this.#keyHashes.set(name, hash);
    if (method === 'HEAD' || method === 'DELETE' || !this.#keyHashes.has(name) || this.#keyHashes.get(name) === hash) return undefined;
    return googleError(400, 'ResourceIsEncryptedWithCustomerEncryptionKey', 'The resource is encrypted with a customer encryption key.');
  }

  /** Google has no delete markers, and lists the oldest generation first. */
  async #listVersions({ bucket, query, headers }: ApiRequest): Promise<Reply> {
    const { Versions = [] } = await this.#gateway.client.send(
      new ListObjectVersionsCommand({ Bucket: bucket, Prefix: query.get('prefix') ?? '' }),
    );
    const vendor = headers.authorization?.startsWith('AWS4-') === true ? 'amz' : 'goog';
    const isInteroperable = headers[`x-${vendor}-interop-list-objects-format`] === 'enabled';
    const [root, id] = isInteroperable ? ['ListVersionsResult', 'VersionId'] : ['ListBucketResult', 'Generation'];
    const oldestFirst = [...Map.groupBy(Versions, ({ Key }) => Key).values()].flatMap((ofKey) => ofKey.toReversed());
    const entries = oldestFirst.map(({ Key, VersionId = 'null', IsLatest, LastModified, ETag, Size }) => {
      const generation = this.#generations.push(VersionId) - 1;
      return `<Version><Key>${Key}</Key><${id}>${generation}</${id}><IsLatest>${IsLatest}</IsLatest><LastModified>${LastModified?.toISOString()}</LastModified><ETag>${ETag}</ETag><Size>${Size}</Size></Version>`;
    });
    return xml(`<${root} xmlns='http://doc.s3.amazonaws.com/2006-03-01'><IsTruncated>false</IsTruncated>${entries.join('')}</${root}>`);
  }

  async #send(method: string, path: string, headers: IncomingHttpHeaders, body: Buffer): Promise<Reply> {
    const { hostname: host, port } = new URL(this.#gateway.endpoint);
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      httpRequest({ host, port, method, path, headers, agent: false }, resolve).on('error', reject).end(body);
    });
    const { connection: _, 'transfer-encoding': __, ...kept } = response.headers as Record<string, string>;
    return { status: response.statusCode!, headers: kept, body: await buffer(response) };
  }
}

/** Rejects what the XML API does not have, and what it would ignore. */
function rejectionOf({ method, query, headers }: ApiRequest): Reply | undefined {
  const invalid = (details: string): Reply => googleError(400, 'InvalidArgument', 'Invalid argument.', details);
  const amazons = Object.keys(headers).find((name) => name.includes('amz'));
  if (amazons !== undefined) return invalid(`Unexpected header ${amazons}.`);
  const unknown = [...query.keys()].find((name) => !KNOWN_QUERY.includes(name));
  if (unknown !== undefined) return invalid(`Invalid query parameter(s): [${unknown}]`);

  const isWrite = method === 'PUT' || method === 'POST';
  if (isWrite && headers['content-length'] === undefined) return googleError(411, 'MissingContentLength', 'A length is required.');
  const hasPrecondition = (headers['x-goog-if-generation-match'] ?? headers['if-none-match']) !== undefined;
  if (hasPrecondition && (query.has('uploads') || query.has('uploadId')))
    return googleError(400, 'NotImplemented', 'Multipart uploads do not support preconditions.');
  if (!STORAGE_CLASSES.includes(String(headers['x-goog-storage-class'] ?? 'STANDARD')))
    return googleError(400, 'InvalidStorageClass', 'The storage class is not valid.');

  const key = headers['x-goog-encryption-key'];
  if (key === undefined) return undefined;
  const hash = createHash('sha256')
    .update(Buffer.from(String(key), 'base64'))
    .digest('base64');
  const isComplete = headers['x-goog-encryption-algorithm'] === 'AES256' && headers['x-goog-encryption-key-sha256'] === hash;
  return isComplete ? undefined : googleError(400, 'CustomerEncryptionKeySha256IsInvalid', 'The hash does not match the key.');
}

function refusalOf(request: ApiRequest, { denied = [], held }: BucketState): Reply | undefined {
  const permission = permissionOf(request);
  if (denied.includes(permission))
    return googleError(
      403,
      'AccessDenied',
      'Access denied.',
      `${ACCOUNT} does not have ${permission} access to the Google Cloud Storage object.`,
    );
  if (permission !== 'storage.objects.delete' || held === undefined || !request.key.includes(held)) return undefined;
  return googleError(
    403,
    'ObjectUnderActiveHold',
    'Object overwrite or deletion is not allowed due to active hold on the object.',
    `Object '${request.bucket}/${request.key}' is under active Temporary hold and cannot be deleted, overwritten or archived until hold is removed.`,
  );
}

function permissionOf({ method, key, query }: ApiRequest): string {
  if (query.has('uploads') || query.has('uploadId')) return 'storage.multipartUploads.create';
  if (key === '') return query.has('list-type') || query.has('versions') ? 'storage.objects.list' : 'storage.buckets.get';
  return `storage.objects.${{ PUT: 'create', DELETE: 'delete' }[method] ?? 'get'}`;
}

function bucketResource({ retentionSeconds, hasDefaultHold, denied = [] }: BucketState): Reply {
  if (denied.includes('storage.buckets.get')) return json(403, { error: { code: 403, message: 'Permission denied.' } });
  const retentionPolicy = retentionSeconds === undefined ? undefined : { retentionPeriod: String(retentionSeconds) };
  return json(200, { retentionPolicy, defaultEventBasedHold: hasDefaultHold });
}

function xml(document: string): Reply {
  return { status: 200, headers: { 'content-type': 'application/xml' }, body: `<?xml version='1.0' encoding='UTF-8'?>${document}` };
}
