import { WardenError } from '../errors.ts';
import type { Store, Versions } from './types.ts';

/** Presents the objects below a prefix as a read-only store. It shares the connections of `store`, and does not close it. */
export function prefixView(store: Store, prefix: string): Store {
  const root = `${prefix}/`;
  const location = `${store.location.replace(/\/$/, '')}/${prefix}`;
  const refuse = (): Promise<never> => Promise.reject(new WardenError('refused', `${location} was opened only for reading`));
  return {
    name: store.name,
    kind: store.kind,
    location,
    spoolDirectory: undefined,
    versions: store.versions && versionsBelow(store.versions, root),
    check: refuse,
    put: refuse,
    upload: refuse,
    delete: refuse,
    sweep: refuse,
    identifyDirectory: async (path, options) => store.identifyDirectory?.(root + path, options),
    get: (key, options) => store.get(root + key, options),
    stream: (key, options) => store.stream(root + key, options),
    async head(key, options) {
      const info = await store.head(root + key, options);
      return info && { ...info, key };
    },
    async *list(start, options) {
      for await (const info of store.list(root + start, { ...options, startAfter: options.startAfter && root + options.startAfter }))
        yield { ...info, key: info.key.slice(root.length) };
    },
    forget: async (key) => store.forget?.(root + key),
    close: async () => {},
  };
}

function versionsBelow(versions: Versions, root: string): Versions {
  const undeleteCommand = versions.undeleteCommand?.bind(versions);
  return {
    async *list(start, options) {
      for await (const version of versions.list(root + start, options)) yield { ...version, key: version.key.slice(root.length) };
    },
    isLocked: (version, options) => versions.isLocked({ ...version, key: root + version.key }, options),
    ...(undeleteCommand === undefined ? {} : { undeleteCommand: (key: string) => undeleteCommand(root + key) }),
  };
}
