/** Lets grpc-js, which has no option for a lookup function, use the host aliases. */
import { experimental, Metadata, status as Code } from '@grpc/grpc-js';
import type { LookupAddress } from 'node:dns';
import { isIP } from 'node:net';
import { aliasLookup } from '../../util/net/host-aliases.ts';
import { type Endpoint, hostAndPort } from './endpoint.ts';

const SCHEME = 'alias';

class AliasResolver implements experimental.Resolver {
  readonly #lookup = aliasLookup().lookup;
  readonly #target: experimental.GrpcUri;
  readonly #listener: experimental.ResolverListener;

  constructor(target: experimental.GrpcUri, listener: experimental.ResolverListener) {
    this.#target = target;
    this.#listener = listener;
  }

  static getDefaultAuthority({ path }: experimental.GrpcUri): string {
    return path;
  }

  /** grpc-js calls it again after each failed connection. */
  updateResolution(): void {
    const { host = '', port = 0 } = experimental.splitHostPort(this.#target.path) ?? {};
    this.#lookup?.(host, { all: true }, (error, found) => {
      if (error !== null) {
        const failure = { code: Code.UNAVAILABLE, details: error.message, metadata: new Metadata() };
        return void this.#listener(experimental.statusOrFromError(failure), {}, null, '');
      }
      const endpoints = (found as LookupAddress[]).map(({ address }) => ({ addresses: [{ host: address, port }] }));
      this.#listener(experimental.statusOrFromValue(endpoints), {}, null, '');
    });
  }

  destroy(): void {}
}

/** Returns the target of a grpc-js client. */
export function grpcTargetOf(endpoint: Endpoint): string {
  if (aliasLookup().lookup === undefined || isIP(endpoint.host) !== 0) return hostAndPort(endpoint);
  experimental.registerResolver(SCHEME, AliasResolver);
  return `${SCHEME}:${hostAndPort(endpoint)}`;
}
