/** Parses the client URLs of members, whether configured or advertised. */
import { isIPv6 as matchesIPv6 } from 'node:net';
import { withoutBrackets } from '../../util/net/host.ts';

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

export function tryParseEndpoint(address: string, secureByDefault: boolean): Endpoint | BadEndpoint {
  const parts = splitAddress(address);
  const mistake = findSyntaxMistake(parts) ?? findIPv6Mistake(parts);
  if (mistake !== undefined) return mistake;

  const { scheme, rest } = parts;
  if (rest === '') return { problem: 'has no host' };
  const defaultScheme = secureByDefault ? 'https' : 'http';
  const url = URL.parse(`${scheme ?? defaultScheme}://${rest}`);
  if (url === null || url.hostname === '') return { problem: 'has no valid host and port' };

  const port = portOf(url, rest);
  if (port === 0) return { problem: 'has port 0' };
  const endsAfterPort = url.pathname === '/' && url.search === '' && url.hash === '';
  if (!endsAfterPort) return { problem: 'must end after the port', suggestion: `${prefix(scheme)}${url.hostname}:${port}` };

  return {
    url: `${url.protocol}//${url.hostname}:${port}`,
    secure: url.protocol === 'https:',
    host: withoutBrackets(url.hostname),
    port,
  };
}

interface AddressParts {
  readonly text: string;
  readonly scheme: string | undefined;
  /** What follows the scheme, without trailing slashes. */
  readonly rest: string;
}

function splitAddress(address: string): AddressParts {
  const text = address.trim();
  const scheme = SCHEME.exec(text)?.[1]?.toLowerCase();
  const afterScheme = text.slice(prefix(scheme).length);
  // Remove the brackets around an IPv4 address. kubeadm used to write them, and URL does not accept them.
  const unbracketed = afterScheme.replace(/^\[(\d+\.\d+\.\d+\.\d+)\]/, '$1');
  return { text, scheme, rest: unbracketed.replace(/\/+$/, '') };
}

function findSyntaxMistake({ text, scheme = 'http', rest }: AddressParts): BadEndpoint | undefined {
  const unquoted = text.replaceAll(/[\u2018-\u201f]/gu, '');
  if (unquoted !== text) return { problem: 'contains typographic quotes', suggestion: unquoted };
  if (/^unixs?:/i.test(text)) return { problem: "is a Unix socket; use the member's TCP address" };
  if (scheme !== 'http' && scheme !== 'https') return { problem: `has the scheme ${scheme}://, not http:// or https://` };
  if (text.includes(',')) return { problem: 'contains several addresses; write each one as a separate list item' };
  if (/^[^/?#]*@/.test(rest)) return { problem: 'contains a user or a password; use the options user and passwordFile' };
  return undefined;
}

function findIPv6Mistake({ scheme, rest }: AddressParts): BadEndpoint | undefined {
  const problem = 'is an IPv6 address without brackets';
  // Try it with a port first: `::1:2379` is a valid address too, but its last part is meant as the port.
  const [, host = '', port = ''] = /^(.+):(\d{5}|2379)$/.exec(rest) ?? [];
  if (isIPv6(host)) return { problem, suggestion: `${prefix(scheme)}[${host}]:${port}` };
  if (isIPv6(rest)) return { problem, suggestion: `${prefix(scheme)}[${rest}]:${DEFAULT_PORT}` };
  if (/^\[[^\]]*%/.test(rest)) return { problem: 'contains a zone (%), which is not supported; use an address that is not link-local' };
  return undefined;
}

function portOf(url: URL, text: string): number {
  if (url.port !== '') return Number(url.port);
  // URL drops the default ports 80 and 443, so only the text shows whether there was a port.
  const hasDroppedPort = /^[^/?#]*:0*(?:80|443)(?![^/?#])/.test(text);
  if (!hasDroppedPort) return DEFAULT_PORT;
  return url.protocol === 'https:' ? 443 : 80;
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
