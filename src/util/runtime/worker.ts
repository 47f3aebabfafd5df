import { extname } from 'node:path';
import { getAsset, isSea } from 'node:sea';
import { Worker } from 'node:worker_threads';
import { zstdDecompressSync } from 'node:zlib';

/** The threads need hardly any heap, and the default young generation would cost 10 MiB. */
const WORKER_LIMITS = { maxYoungGenerationSizeMb: 1, maxOldGenerationSizeMb: 16 };

/**
 * Starts a script that is an entry point in tools/package/bundle.ts. Its extension is .ts in a checkout and .js in dist.
 * The single executable embeds it as a compressed asset instead.
 * @param beside the `import.meta.url` of a module in the directory of the script
 */
export function startWorker(name: string, beside: string): Worker {
  if (isSea()) return new Worker(zstdDecompressSync(getAsset(`${name}.js`)).toString(), { eval: true, resourceLimits: WORKER_LIMITS });
  return new Worker(new URL(`./${name}${extname(beside)}`, beside), { resourceLimits: WORKER_LIMITS });
}
