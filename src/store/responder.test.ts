import { describe, expect, test } from 'vitest';
import { pretendNodeVersion } from '../../test/support/node-version.ts';
import { diagnoseProxy, faultError } from './faults.ts';
import { routeOf } from './http-agent.ts';
import { isFromStore, ProxyResponse, type RawResponse, watchResponder } from './responder.ts';

const HTML = { 'content-type': 'text/html' };
const TEXT = { 'content-type': 'text/plain' };
const OWN = { 'x-amz-request-id': '1' };
const PAGE = '<!DOCTYPE html><html><head><title>Sign in</title></head></html>';

type Case = [name: string, asked: RawResponse['asked'], status: number, headers: RawResponse['headers'], body?: string];

describe('a response', () => {
  test.each<Case>([
    ['an error document without own headers', 'other', 403, {}, '<?xml version="1.0"?>\n<Error><Code>AccessDenied</Code></Error>'],
    ['an error document with status 200', 'listing', 200, {}, '<Error><Code>InternalError</Code></Error>'],
    ['a listing with a byte order mark', 'listing', 200, {}, '\uFEFF<?xml version="1.0"?><EnumerationResults/>'],
    ['an empty response that Swift calls HTML', 'other', 200, { ...HTML, ...OWN }, ''],
    ['a deletion without own headers', 'other', 204, {}, ''],
    ['a missing object on Cloudflare R2', 'object', 404, TEXT],
    ['an object on Garage', 'object', 200, { ...TEXT, etag: '"e"' }],
    ['an object that was stored as HTML', 'object', 200, { ...HTML, ...OWN, etag: '"e"' }],
    ['an error of Google in plain text', 'other', 400, { 'x-guploader-uploadid': '1' }, 'Invalid request.'],
    ['a bare 501', 'other', 501, {}, ''],
  ])('that is %s comes from the store', (...[, asked, status, headers, body]: Case) => {
    expect(isFromStore({ asked, status, headers, body }, false)).toBe(true);
  });

  test.each<Case>([
    ['an empty body in place of a listing', 'listing', 200, {}, ''],
    ['JSON in place of a listing', 'listing', 200, OWN, '{"login":true}'],
    ['other XML in place of a listing', 'listing', 200, {}, '<login/>'],
    ['a page with a request ID of Entra', 'other', 200, { ...HTML, 'x-ms-request-id': '1' }, PAGE],
    ['a page without a content type', 'other', 200, { etag: '"e"' }, PAGE],
    ['a page with a code element', 'other', 403, HTML, '<html><Code>1</Code></html>'],
    ['text in place of a deletion', 'other', 200, TEXT, 'Please log in'],
    ['JSON in place of an object', 'object', 200, { 'content-type': 'application/json' }],
    ['the 404 of Traefik', 'object', 404, TEXT, '404 page not found\n'],
    ['an error of CloudFront', 'object', 403, { ...HTML, 'x-amz-cf-id': '1' }],
    ['a bare 403', 'other', 403, {}, ''],
    ['a bare 413', 'other', 413, {}, ''],
  ])('that is %s does not', (...[, asked, status, headers, body]: Case) => {
    expect(isFromStore({ asked, status, headers, body }, false)).toBe(false);
  });

  test.each<Case>([
    ['a 404', 'object', 404, TEXT],
    ['an empty 200', 'other', 200, {}, ''],
    ['a static text', 'object', 200, { ...TEXT, etag: '"e"' }],
  ])('that is %s without the headers that this store always sends does not', (...[, asked, status, headers, body]: Case) => {
    expect(isFromStore({ asked, status, headers, body }, true)).toBe(false);
  });
});

describe('a bare error after an upload', () => {
  function headAfter(header: string): () => void {
    const responder = watchResponder();
    responder.requireStore({ asked: 'other', status: 200, headers: { etag: '"e"', [header]: '1' }, body: '' });
    return () => responder.requireStore({ asked: 'object', status: 404, headers: TEXT, body: undefined });
  }

  test.each(['x-amz-version-id', 'x-amz-checksum-crc32', 'x-request-id'])('with only %s comes from the store', (header) => {
    expect(headAfter(header)).not.toThrow();
  });

  test.each(['x-amz-request-id', 'x-ms-request-id', 'x-guploader-uploadid'])('with %s comes from a proxy', (header) => {
    expect(headAfter(header)).toThrow(ProxyResponse);
  });
});

function reported(status: number, headers: RawResponse['headers'], body: string, env: NodeJS.ProcessEnv = {}): string {
  const error = new ProxyResponse({ asked: 'other', status, headers, body });
  const route = routeOf({ proxy: undefined }, new URL('http://s3.example.test:9000'), false, env);
  const { message, hint } = faultError(diagnoseProxy(error)!, 'LIST', 1, error, () => ({}), route);
  return `${message}; ${hint}`;
}

describe('the error for a response of a proxy', () => {
  test('quotes no query string and no control character', () => {
    expect(reported(403, TEXT, 'Blocked\u001B /backups?sig=secret\nmore')).toContain('403 Forbidden, "Blocked /backups"; ');
  });

  test('names the proxy of the environment without its password, unless NO_PROXY exempts the store', () => {
    pretendNodeVersion('24.5.0');
    const env = { HTTP_PROXY: 'warden:secret@proxy:3128' };
    expect(reported(403, HTML, PAGE, env)).toMatch(/failed: the proxy http:\/\/proxy:3128, .* add s3.example.test to NO_PROXY$/);
    expect(reported(403, HTML, PAGE, { ...env, NO_PROXY: 'example.test' })).toContain('a proxy at http://s3.example.test:9000');
  });

  test('advises TLS only if the server asks for it', () => {
    const page = '<html><title>400 The plain HTTP request was sent to HTTPS port</title></html>';
    expect(reported(400, HTML, page)).toContain('set the endpoint to https://s3.example.test:9000');
    expect(reported(301, { location: 'https://s3.example.test/backups' }, '')).toMatch(/set the endpoint to https:\/\/s3.example.test$/);
    expect(reported(502, HTML, PAGE)).not.toContain('TLS');
  });
});
