/** The version comes from package.json, which is next to both src and dist, and is embedded in the single executable. */
import { readFileSync } from 'node:fs';
import { getAsset, isSea } from 'node:sea';

const text = isSea() ? getAsset('package.json', 'utf8') : readFileSync(new URL('../package.json', import.meta.url), 'utf8');
const manifest = JSON.parse(text) as { readonly version: string; readonly bundleHash?: string };

export const version: string = manifest.version;

/** Only packages have it (tools/package/bundle.ts). */
export const bundleHash: string | undefined = manifest.bundleHash;

export const toolName = `etcd-warden ${version}`;
