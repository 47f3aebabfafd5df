'use strict';
// This is the entry point of the single executable. It loads the other modules from the embedded assets.
const { getAsset, getAssetKeys, getRawAsset } = require('node:sea');
const { Script } = require('node:vm');

const BEFORE = '(function(module,exports,require){';

// The asset `compiled` has the source and the code cache of the modules that common commands load (record.cjs). A backup
// loads 200 of them, and each lookup or decompression of an asset would take longer than compiling the module.
// The daemon skips it. It has different flags (src/cli/executable.ts), so the pages would only waste memory.
const pack = process.argv[2] !== 'run' && getAssetKeys().includes('compiled') ? Buffer.from(getRawAsset('compiled')) : undefined;
const dataAt = pack === undefined ? 0 : 4 + pack.readUInt32LE(0);
const offsets = pack === undefined ? {} : JSON.parse(pack.toString('utf8', 4, dataAt));
const loaded = new Map();

function compile(name) {
  const options = { filename: name, columnOffset: -BEFORE.length };
  if (!Object.hasOwn(offsets, name))
    return new Script(
      `${BEFORE}${require('node:zlib')
        .zstdDecompressSync(getAsset(name.slice(2)))
        .toString()}\n})`,
      options,
    );
  const [sourceAt, cacheAt, end] = offsets[name].map((offset) => dataAt + offset);
  // V8 rejects a code cache from a different release, CPU or set of flags, and then compiles the source (code-cache.ts).
  return new Script(pack.toString('utf8', sourceAt, cacheAt), { ...options, cachedData: pack.subarray(cacheAt, end) });
}

function load(name) {
  if (!name.startsWith('./')) return require(name);
  let module = loaded.get(name);
  if (module === undefined) {
    module = { exports: {} };
    // Register the module before it runs, because imports may be circular.
    loaded.set(name, module);
    compile(name).runInThisContext()(module, module.exports, load);
  }
  return module.exports;
}

load('./executable.js');
