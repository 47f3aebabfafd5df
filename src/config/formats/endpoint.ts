/** Parses the client URLs of members, whether configured or advertised. */
import { isIPv6 as matchesIPv6 } from 'node:net';

export interface Endpoint {
  /** `http://host:port` or `https://host:port`. */
  readonly url: string;
  readonly secure: boolean;
  /** An IPv6 address is given without brackets. */
  readonly host: string;
  readonly port: number;
}

export interface BadEndpoint {
  /** Completes a sentence that starts with "the address". Never contains a user name or password. */
  readonly problem: string;
  readonly suggestion?: string;
}

const DEFAULT_PORT = 2379;
const SCHEME = /^([a-z][a-z0-9+.-]*):\/\//i;

/** @param secureByDefault whether an address without a scheme is https */
export function tryParseEndpoint(address: string, secureByDefault: boolean): Endpoint | BadEndpoint {
  const trimmed = address.trim();
  const scheme = SCHEME.exec(trimmed)?.[1]?.toLowerCase();
  if (/[\u2018-\u201f]/u.test(trimmed))
    return { problem: 'contains typographic quotes', suggestion: trimmed.replaceAll(/[\u2018-\u201f]/gu, '') };
  if (/^unixs?:/i.test(trimmed)) return { problem: "is a Unix socket; use the member's TCP address" };
  if (scheme !== undefined && scheme !== 'http' && scheme !== 'https')
    return { problem: `has the scheme ${scheme}://, not http:// or https://` };
  if (trimmed.includes(',')) return { problem: 'contains several addresses; write each one as a separate list item' };
  const rest = scheme === undefined ? trimmed : trimmed.slice(scheme.length + 3);
  if (/^[^/?#]*@/.test(rest)) return { problem: 'contains a user or a password; use the options user and passwordFile' };
  // kubeadm used to write IPv4 addresses in brackets, which URL does not accept.
  const plain = rest.replace(/^\[(\d+\.\d+\.\d+\.\d+)\]/, '$1').replace(/\/+$/, '');
  // `::1:2379` is a valid address too, but its last part is meant as the port.
  const [, bare = '', trailingPort = ''] = /^(.+):(\d{5}|2379)$/.exec(plain) ?? [];
  const bracketed = isIPv6(bare) ? `[${bare}]:${trailingPort}` : isIPv6(plain) ? `[${plain}]:${DEFAULT_PORT}` : undefined;
  if (bracketed !== undefined) return { problem: 'is an IPv6 address without brackets', suggestion: `${prefix(scheme)}${bracketed}` };
  if (/^\[[^\]]*%/.test(plain)) return { problem: 'contains a zone (%), which is not supported; use an address that is not link-local' };
  const url = URL.parse(`${scheme ?? (secureByDefault ? 'https' : 'http')}://${plain}`);
  if (url === null || url.hostname === '') return { problem: plain === '' ? 'has no host' : 'has no valid host and port' };
  const secure = url.protocol === 'https:';
  // URL drops the default ports 80 and 443, so only the text shows whether there was a port.
  const port = url.port !== '' ? Number(url.port) : /^[^/?#]*:0*(?:80|443)(?![^/?#])/.test(plain) ? (secure ? 443 : 80) : DEFAULT_PORT;
  if (port === 0) return { problem: 'has port 0' };
  if ((url.pathname !== '/' && url.pathname !== '') || url.search !== '' || url.hash !== '')
    return { problem: 'must end after the port', suggestion: `${prefix(scheme)}${url.hostname}:${port}` };
  return { url: `${url.protocol}//${url.hostname}:${port}`, secure, host: url.hostname.replace(/^\[|\]$/g, ''), port };
}

/** Node compiles a long regular expression for this, which would delay every command by 5 ms. */
export function isIPv6(text: string): boolean {
  return /:.*:/.test(text) && matchesIPv6(text);
}

export function hasScheme(address: string): boolean {
  return SCHEME.test(address.trim());
}

/** A configured address needs a port, but an advertised one does not. */
export function hasPort(address: string): boolean {
  return /:\d+\/*$/.test(address.trim());
}

function prefix(scheme: string | undefined): string {
  return scheme === undefined ? '' : `${scheme}://`;
}

/** @param address of a listener or a member. A name other than `localhost` may resolve to any address. */
export function isLoopback(address: string): boolean {
  const host = address.replace(/^https?:\/\//, '').replace(/:\d+$/, '');
  return host === 'localhost' || /^127(\.\d{1,3}){3}$/.test(host) || host === '[::1]';
}
