/** Converts parsed flags back to command-line arguments. */
import { resolve } from 'node:path';
import { isKeyText } from '../config/formats/signing-keys.ts';
import { flagOptions, type FlagScope } from '../config/options/flags.ts';
import type { Config } from '../config/types.ts';
import type { Store } from '../store/types.ts';
import { withQueryPlaceholders } from '../util/net/mask-query.ts';

export const BACKUP_READ_FLAGS = ['identity-file', 'signing-trusted'];
export const ETCD_ACCESS_FLAGS = ['cacert', 'cert', 'key', 'tls-server-name', 'insecure-skip-tls-verify', 'user', 'password-file'];

/**
 * Paths become absolute, so that the commands work from any directory. The query values of URLs become placeholders.
 * @param names defaults to all flags of the scope
 */
export function givenFlags(
  options: Readonly<Record<string, unknown>>,
  scope: FlagScope,
  names: readonly string[] | undefined,
  { directory, stores }: { readonly directory: string; readonly stores: readonly Pick<Store, 'name' | 'kind' | 'location'>[] },
): string[] {
  const absolute = (flags: string, text: string): string => {
    const path = resolve(directory, text);
    if (flags.endsWith('<path>')) return path;
    if (flags.endsWith('<paths>')) return absoluteItemsOf(text, directory, isHostFilePath);
    if (flags.startsWith('--signing-trusted ')) return absoluteItemsOf(text, directory, isKeyFilePath);
    // The name of a configured store takes precedence over a directory name.
    const isDirectory =
      !stores.some(({ name }) => name === text) && stores.some(({ kind, location }) => kind === 'local' && location === path);
    return flags.endsWith('<store>') && isDirectory ? path : text;
  };
  const args = flagOptions(scope).flatMap(({ name, key, flags }) => {
    const value = options[key];
    if (names?.includes(name) === false || value === undefined) return [];
    if (name.endsWith('-proxy') && hasPassword(value)) return [];
    if (typeof value === 'boolean') return value === (flags === `--${name}`) ? [flags] : [];
    return (Array.isArray(value) ? value : [value]).flatMap((each) => [`--${name}`, absolute(flags, String(each))]);
  });
  return withQueryPlaceholders(args);
}

/** Returns the stores that `givenFlags()` needs, whether the command has opened them or not. */
export function configuredStoresOf({ stores }: Pick<Config, 'stores'>): Pick<Store, 'name' | 'kind' | 'location'>[] {
  return Object.values(stores).map((store) => ({ name: store.name, kind: store.type, location: store.type === 'local' ? store.path : '' }));
}

function absoluteItemsOf(list: string, directory: string, isPath: (item: string) => boolean): string {
  const items = list.split(',').map((item) => item.trim());
  return items.map((item) => (isPath(item) ? resolve(directory, item) : item)).join(',');
}

/** An item without a slash is a preset, such as `kubeadm`. */
function isHostFilePath(item: string): boolean {
  return item.includes('/');
}

function isKeyFilePath(item: string): boolean {
  return item !== '' && !item.startsWith('credential:') && !isKeyText(item);
}

/** Such a proxy is never printed. The operator must provide it again, for example in HTTPS_PROXY. */
function hasPassword(proxy: unknown): boolean {
  return typeof proxy === 'string' && proxy.includes('@');
}
