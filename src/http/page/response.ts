/** Serves the status page at `GET /`. */
import { createHash } from 'node:crypto';
import { promisify } from 'node:util';
import { gzip } from 'node:zlib';
import type { HttpResponse } from '../response.ts';
import type { Request } from '../listener.ts';
import type { PageModel } from './model.ts';
import { renderPage } from './page.ts';
import { SCRIPT } from './script.ts';
import { STYLES } from './styles.ts';

/** The page, both uncompressed and gzipped. */
export interface RenderedPage {
  readonly plain: Buffer;
  readonly zipped: Buffer;
}

/** Higher levels take twice as long and barely reduce the size. */
const GZIP_LEVEL = 4;

export async function render(model: PageModel): Promise<RenderedPage> {
  const plain = Buffer.from(renderPage(model));
  return { plain, zipped: await promisify(gzip)(plain, { level: GZIP_LEVEL }) };
}

export function pageResponse({ plain, zipped }: RenderedPage, { headers }: Pick<Request, 'headers'>): HttpResponse {
  const useGzip = acceptsGzip(headers['accept-encoding']);
  return {
    status: 200,
    contentType: 'text/html; charset=utf-8',
    body: useGzip ? zipped : plain,
    headers: { ...SECURITY_HEADERS, Vary: 'Accept-Encoding', ...(useGzip ? { 'Content-Encoding': 'gzip' } : {}) },
  };
}

function acceptsGzip(header: string | string[] = ''): boolean {
  return /(?:^|[,\s])(?:x-)?gzip\s*(?:$|,|;(?!\s*q=0(?:\.0*)?\s*(?:$|,)))/i.test(String(header));
}

/** The page cannot load resources, send data or be framed. Its script may only fetch from the same origin. */
const SECURITY_HEADERS: Readonly<Record<string, string>> = {
  'Content-Security-Policy': [
    "default-src 'none'",
    `style-src '${hashOf(STYLES)}'`,
    `script-src '${hashOf(SCRIPT)}'`,
    "connect-src 'self'",
    'img-src data:',
    "base-uri 'none'",
    "form-action 'none'",
    "frame-ancestors 'none'",
  ].join('; '),
  'Referrer-Policy': 'no-referrer',
  'Cross-Origin-Resource-Policy': 'same-origin',
};

function hashOf(text: string): string {
  return `sha256-${createHash('sha256').update(text).digest('base64')}`;
}
