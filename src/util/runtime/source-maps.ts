/**
 * Maps the stack trace of an unexpected error to source locations. Releases are bundled: their stack traces name files
 * such as `chunk-2H5M7SCA.js`, each of which has a source map next to it.
 */
import { readFileSync } from 'node:fs';
import { SourceMap } from 'node:module';
import { getRawAsset, isSea } from 'node:sea';
import { fileURLToPath } from 'node:url';
import { zstdDecompressSync } from 'node:zlib';

/** Matches, for example, `(file:///app/dist/cli/main.js:12:34)`. The single executable names its files `./main.js`. */
const STACK_LOCATION = /((?:file:\/\/|\.?\/)[^\s()]+\.js):(\d+):(\d+)/g;

/** Node's own source map option would read the maps for every error, including expected errors. */
export function enableSourceMaps(): void {
  process.on('uncaughtExceptionMonitor', (error: unknown) => {
    if (error instanceof Error && error.stack !== undefined) error.stack = applySourceMaps(error.stack, readMap);
  });
}

/** @param read returns the text of a source map, or undefined if the file has none */
export function applySourceMaps(stack: string, read: (file: string) => string | undefined): string {
  const maps = new Map<string, SourceMap | undefined>();
  const loadMap = (file: string): SourceMap | undefined => {
    if (!maps.has(file)) {
      const text = read(file);
      maps.set(file, text === undefined ? undefined : new SourceMap(JSON.parse(text) as ConstructorParameters<typeof SourceMap>[0]));
    }
    return maps.get(file);
  };
  return stack.replaceAll(STACK_LOCATION, (location, file: string, line: string, column: string) => {
    const entry = loadMap(file)?.findEntry(Number(line) - 1, Number(column) - 1);
    if (entry === undefined || !('originalSource' in entry)) return location;
    return `${entry.originalSource.replace(/^(?:\.\.\/)+/, '')}:${entry.originalLine + 1}:${entry.originalColumn + 1}`;
  });
}

function readMap(file: string): string | undefined {
  try {
    if (isSea()) return zstdDecompressSync(new Uint8Array(getRawAsset(`${file.slice(2)}.map`))).toString();
    return readFileSync(`${file.startsWith('file:') ? fileURLToPath(file) : file}.map`, 'utf8');
  } catch {
    // A checkout has no source maps, and its stack traces already name the source files.
    return undefined;
  }
}
