import { listText, plural } from './plural.ts';

/** Clusters and members are both called `default` unless they are named. In a sentence, that reads like a missing word. */
const UNNAMED = 'default';

/** Returns `prod`, or `cluster default`. */
export function clusterText(name: string): string {
  return name === UNNAMED ? `cluster ${name}` : name;
}

/** Returns `m1`, or `member default`. */
export function memberText(name: string): string {
  return name === UNNAMED ? `member ${name}` : name;
}

/** Returns `the store disk` or `the stores disk and s3`. */
export function storesText(stores: readonly { readonly name: string }[]): string {
  return `the ${plural(stores.length, 'store')} ${listText(stores.map(({ name }) => name))}`;
}
