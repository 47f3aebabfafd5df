/** This file stays next to child-main.ts, because the npm package has all modules in one directory. */
import { extname } from 'node:path';
import { isSea } from 'node:sea';
import { fileURLToPath } from 'node:url';

/**
 * The extension is .ts in a checkout and .js in dist. The single executable starts itself with this argument (see
 * cli/executable.ts). A running daemon uses it even after an upgrade: do not change it.
 */
export const CHILD_MAIN = isSea() ? 'child-main' : fileURLToPath(new URL(`./child-main${extname(import.meta.url)}`, import.meta.url));
