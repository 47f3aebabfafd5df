'use strict';
// This is the entry point of the single executable. It loads the other modules from the embedded assets.
const { getAsset, getAssetKeys, getRawAsset } = require('node:sea');
const { Script } = require('node:vm');
const { zstdDecompressSync } = require('node:zlib');

const BEFORE = '(function(module,exports,require){';

// The daemon skips the code cache. It has different flags (src/cli/executable.ts), so the pages would only waste memory.
const assets = new Set(process.argv[2] === 'run' ? [] : getAssetKeys());
const loaded = new Map();

function load(name) {
  if (!name.startsWith('./')) return require(name);
  let module = loaded.get(name);
  if (module === undefined) {
    module = { exports: {} };
    // Register the module before it runs, because imports may be circular.
    loaded.set(name, module);
    const code = zstdDecompressSync(getAsset(name.slice(2))).toString();
    // V8 rejects a code cache from a different release, CPU or set of flags, and then compiles the source (code-cache.ts).
    const compiled = `compiled/${name.slice(2)}`;
    const cachedData = assets.has(compiled) ? Buffer.from(getRawAsset(compiled)) : undefined;
    const script = new Script(`${BEFORE}${code}\n})`, { filename: name, columnOffset: -BEFORE.length, cachedData });
    script.runInThisContext()(module, module.exports, load);
  }
  return module.exports;
}

load('./executable.js');
