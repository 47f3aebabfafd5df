/** Finds two stores in one value, such as `--to /srv/etcd,s3://bucket`. That is a valid path, but rarely meant. */
import type { Entry } from './schema.ts';

/** A separator before a path or a URL. The value is normalized, so `s3://` has become `s3:/`. */
const BEFORE_ADDRESS = /[,;\s]+(?:\.{0,2}\/|~\/|[a-z][a-z\d]*:\/)/i;
/** A comma before a bare name, as in `disk,offsite`. */
const BEFORE_NAME = /,\s*[\w.-]*$/;

export function joinedStoresWarningsOf(entries: readonly Entry[]): string[] {
  return entries.flatMap(({ option, path, value, origin }) => {
    const isLocation = path.startsWith('stores.') && ['path', 'prefix'].includes(option.path);
    if (!isLocation || typeof value !== 'string') return [];
    const looksLikeList = BEFORE_ADDRESS.test(value) || BEFORE_NAME.test(value);
    if (!looksLikeList) return [];

    // The query of a URL may be a SAS token.
    const shown = JSON.stringify(value.replace(/\?.*/s, ''));
    const kind = option.path === 'path' ? 'directory' : 'prefix';
    const flag = origin.kind === 'flag' ? origin.name : 'to';
    const advice = origin.kind === 'file' ? 'give each store its own entry under `stores`' : `give each store its own --${flag}`;
    return [`${shown} is used as one ${kind}, not as a list of stores: ${advice}`];
  });
}
