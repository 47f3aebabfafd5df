/** Extracts the host of a URL. `URL.hostname` keeps the brackets of an IPv6 address, which ssh, `isIP` and certificates reject. Pure. */

/** Returns the host as the URL spells it, in the form that ssh accepts. The URL has no path, and may lack its scheme or port. */
export function hostOf(url: string): string {
  return withoutBrackets(url.replace(/^[a-z]+:\/\//u, '').replace(/:\d+$/u, ''));
}

/**
 * Like {@link hostOf}, but in lower case and with the shortest form of an IPv6 address, as the operating system reports it.
 * @throws TypeError if the URL is invalid
 */
export function canonicalHostOf(url: string): string {
  return withoutBrackets(new URL(url).hostname);
}

export function withoutBrackets(hostname: string): string {
  return hostname.replace(/^\[(.*)\]$/u, '$1');
}
