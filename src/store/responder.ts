/**
 * Tells the responses of an object store from those of a proxy, before an SDK reads them. The SDKs take a login page
 * for an empty listing or a completed deletion, and an error page for a syntax error.
 */

export interface RawResponse {
  /** What the request asks for: the bytes or the headers of an object, a listing, or anything else. */
  readonly asked: 'object' | 'listing' | 'other';
  readonly status: number;
  /** The names are in lower case. */
  readonly headers: Readonly<Record<string, string | undefined>>;
  /** The start of the body. Undefined for HEAD, and for the bytes of an object. */
  readonly body: string | undefined;
}

/** Thrown in place of a response that does not come from the store. */
export class ProxyResponse extends Error {
  readonly status: number;
  readonly headers: RawResponse['headers'];

  constructor({ status, headers, body = '' }: RawResponse) {
    super(titleOf(body));
    this.name = 'ProxyResponse';
    this.status = status;
    this.headers = { server: headers['server'], location: headers['location'], 'retry-after': headers['retry-after'] };
  }
}

export interface Responder {
  /** @throws ProxyResponse */
  requireStore(response: RawResponse): void;
  /** Whether the store itself has ever responded, which shows that its address is right. */
  hasResponded(): boolean;
}

export function watchResponder(): Responder {
  let hasResponded = false;
  let marksEveryResponse = false;
  return {
    requireStore(response) {
      if (!isFromStore(response, marksEveryResponse)) throw new ProxyResponse(response);
      hasResponded = true;
      marksEveryResponse ||= hasRequestId(response);
    },
    hasResponded: () => hasResponded,
  };
}

/** CloudFront, which is a proxy, adds `x-amz-cf-*`. */
const OWN_HEADER = /^x-(?:amz-(?!cf-)|(?:ms|goog|guploader|oss|cos|obs|tos|minio)-)/;
/** Only this header is on every response of a store. Cloudflare R2 has none, but sends `x-amz-version-id` after an upload. */
const REQUEST_ID = /-request-id$|^x-guploader-uploadid$/;
const LISTING_ROOT = /^(?:List|EnumerationResults$)/;
const DOCUMENT_ROOT = /(?:Result|Results|Response|Output|Configuration|Retention|LegalHold)$/;
/** These refer to the conditions of the request, or to free space, even if a proxy has replaced the body. */
const STORE_STATUS: ReadonlySet<number> = new Set([412, 416, 507]);
/** Simple servers send these without an error document. */
const BARE_STATUS: ReadonlySet<number> = new Set([400, 404, 405, 409, 501]);

/** What a response shows about its sender. */
interface Signs extends RawResponse {
  readonly root: string | undefined;
  readonly contentType: string;
  readonly hasHtmlType: boolean;
  readonly isEmpty: boolean;
  readonly marksEveryResponse: boolean;
}

/**
 * No single sign fits all stores, so each kind of response has its own rule.
 * @param marksEveryResponse earlier responses of this store had a request ID
 */
export function isFromStore(response: RawResponse, marksEveryResponse: boolean): boolean {
  const signs = signsOf(response, marksEveryResponse);
  if (isErrorDocument(signs)) return true;
  if (STORE_STATUS.has(signs.status)) return true;
  if (signs.root === 'html') return false;

  const isSuccess = signs.status < 300;
  if (isSuccess && signs.asked === 'listing') return isListing(signs);
  if (isSuccess && signs.asked === 'object') return isObject(signs);
  if (hasOwnHeaders(signs)) return !isPageWithoutMarkup(signs);
  return isSuccess ? isBareSuccess(signs) : isBareError(signs);
}

function signsOf(response: RawResponse, marksEveryResponse: boolean): Signs {
  const { headers, body = '' } = response;
  const contentType = headers['content-type'] ?? '';
  return {
    ...response,
    root: rootOf(body),
    contentType,
    hasHtmlType: /html/i.test(contentType),
    isEmpty: body.trim() === '',
    marksEveryResponse,
  };
}

/** All stores describe an error in XML with a code. Amazon S3 may do so with status 200. */
function isErrorDocument({ root, body = '' }: Signs): boolean {
  return root !== undefined && root !== 'html' && body.includes('<Code>');
}

/** S3 and Google send `List...`, and Azure `EnumerationResults`. The SDKs would take anything else for an empty store. */
function isListing({ root = '' }: Signs): boolean {
  return LISTING_ROOT.test(root);
}

/** Garage and Cloudflare R2 send an object without headers of their own, but with an ETag or a date. */
function isObject(signs: Signs): boolean {
  const { headers, hasHtmlType, contentType, marksEveryResponse } = signs;
  const hasEtag = headers['etag'] !== undefined;
  // An object may have been stored as HTML.
  if (hasOwnHeaders(signs)) return !hasHtmlType || hasEtag;
  // A web server sends an ETag with a static page too.
  const isPage = hasHtmlType || (marksEveryResponse && contentType.startsWith('text/'));
  if (isPage) return false;
  return hasEtag || headers['last-modified'] !== undefined;
}

/** The content type alone does not make a page: Swift calls its empty responses HTML. */
function isPageWithoutMarkup({ hasHtmlType, isEmpty, root }: Signs): boolean {
  return hasHtmlType && !isEmpty && root === undefined;
}

/** Garage and Cloudflare R2 confirm a request without headers of their own. */
function isBareSuccess(signs: Signs): boolean {
  const { isEmpty, root = '', status, headers } = signs;
  if (!isEmpty) return DOCUMENT_ROOT.test(root);
  const isDeletion = status === 204;
  const isUpload = headers['etag'] !== undefined;
  return isDeletion || isUpload || mayBeSimpleServer(signs);
}

/** An error has no document after HEAD. Garage still declares XML, and Cloudflare R2 sends only the status. */
function isBareError(signs: Signs): boolean {
  const { isEmpty, body, status, hasHtmlType, contentType } = signs;
  if (!isEmpty) return false;
  const isHead = body === undefined;
  const declaresXml = !hasHtmlType && contentType.includes('xml');
  if (isHead && declaresXml) return true;
  if (!mayBeSimpleServer(signs)) return false;
  const isDeniedHead = isHead && status === 403;
  return isDeniedHead || BARE_STATUS.has(status);
}

/** Amazon S3, Google, Azure and MinIO mark every response, so an unmarked one is not theirs. */
function mayBeSimpleServer({ marksEveryResponse, hasHtmlType }: Signs): boolean {
  return !marksEveryResponse && !hasHtmlType;
}

function hasOwnHeaders({ headers }: RawResponse): boolean {
  return Object.keys(headers).some((name) => OWN_HEADER.test(name));
}

function hasRequestId({ headers }: RawResponse): boolean {
  return Object.keys(headers).some((name) => OWN_HEADER.test(name) && REQUEST_ID.test(name));
}

/** Returns the name of the first element, `html` for any web page, or undefined if the text is no markup. */
function rootOf(body: string): string | undefined {
  const content = body.replace(/^(?:\s|<\?[^>]*>|<!--[^]*?-->)*/, '');
  if (/^<(?:!doctype\s+html|html|head|body|meta|script|title|form|div|h1)\b/i.test(content)) return 'html';
  return /^<(?:[\w-]+:)?([\w-]+)/.exec(content)?.[1];
}

const MAX_TITLE_LENGTH = 100;

/** Returns the title of a page, or the first line of a text. A query string may hold a SAS token, so it is left out. */
function titleOf(body: string): string {
  const [, heading] = /<(?:title|h1)\b[^>]*>([^<]*)/i.exec(body) ?? [];
  const firstLine = /^\s*([\p{L}\d][^\n<]*)/u.exec(body)?.[1];
  return printable((heading ?? firstLine ?? '').replaceAll(/\?\S+/g, ''));
}

/** Makes text from an unknown server fit for one line of a terminal. */
export function printable(text: string): string {
  return text
    .replaceAll(/[\s\p{C}]+/gu, ' ')
    .trim()
    .slice(0, MAX_TITLE_LENGTH);
}
