/** Resolves names that the host's DNS does not know, such as those of a Docker network, for the duration of some work. */
import { AsyncLocalStorage } from 'node:async_hooks';
import type { LookupFunction } from 'node:net';
import { callbackify } from 'node:util';

export type Alias =
  | { readonly kind: 'address'; readonly ip: string }
  /** The name is known, and nothing runs under it. */
  | { readonly kind: 'down' }
  | { readonly kind: 'unknown' };

type Resolver = (name: string) => Promise<Alias>;

const resolvers = new AsyncLocalStorage<Resolver>();

export function withHostAliases<T>(resolve: Resolver, work: () => Promise<T>): Promise<T> {
  return resolvers.run(resolve, work);
}

/** Returns the option that makes a connection use the aliases. A name that is down refuses the connection. */
export function aliasLookup(): { readonly lookup?: LookupFunction } {
  const resolve = resolvers.getStore();
  if (resolve === undefined) return {};
  const lookup: LookupFunction = (name, options, done) => {
    const { lookup: lookUpInDns } = process.getBuiltinModule('node:dns');
    const respond = (alias: Alias): void => {
      if (alias.kind === 'down')
        done(Object.assign(new Error(`connect ECONNREFUSED ${name}: it is stopped`), { code: 'ECONNREFUSED' }), '');
      else lookUpInDns(alias.kind === 'address' ? alias.ip : name, options, done);
    };
    callbackify(resolve)(name, (error, alias) => (error === null ? respond(alias) : done(error, '')));
  };
  return { lookup };
}
