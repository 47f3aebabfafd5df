'use strict';
// Lets load.cjs run without an executable, from the directory in RECORD, and saves the V8 code cache there.
const { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } = require('node:fs');
const path = require('node:path');
const sea = require('node:sea');
const vm = require('node:vm');

/** This exit code means that V8 rejected the code cache from the previous command. etcd-warden itself never uses it. */
const CACHE_REJECTED_EXIT_CODE = 113;

const directory = process.env.RECORD;
/** The source and the code cache of each module that this or an earlier command has loaded. */
const recorded = path.join(directory, 'recorded');
mkdirSync(recorded, { recursive: true });

const read = (name) => Uint8Array.from(readFileSync(path.join(directory, name))).buffer;
sea.isSea = () => true;
sea.getAssetKeys = () => readdirSync(directory);
sea.getRawAsset = read;
sea.getAsset = (name, encoding) => (encoding === undefined ? read(name) : readFileSync(path.join(directory, name), encoding));

const scripts = [];
vm.Script = class extends vm.Script {
  constructor(code, options) {
    super(code, options);
    scripts.push([options.filename, code, this]);
    if (this.cachedDataRejected === true) process.exit(CACHE_REJECTED_EXIT_CODE);
  }
};

// Save the cache on exit, because V8 compiles a function only when it is first called.
process.on('exit', () => {
  for (const [name, code, script] of scripts) {
    if (!existsSync(path.join(directory, name))) continue;
    writeFileSync(path.join(recorded, name), code);
    writeFileSync(path.join(recorded, `${name}.cache`), script.createCachedData());
  }
  writeFileSync(path.join(directory, 'compiled'), pack());
});

/** The format that load.cjs reads: the length of a JSON table as u32, the table, and the data that its offsets refer to. */
function pack() {
  const offsets = {};
  const parts = [];
  let at = 0;
  for (const name of readdirSync(recorded).filter((file) => file.endsWith('.js'))) {
    const [source, cache] = [name, `${name}.cache`].map((file) => readFileSync(path.join(recorded, file)));
    offsets[`./${name}`] = [at, at + source.length, at + source.length + cache.length];
    parts.push(source, cache);
    at += source.length + cache.length;
  }
  const table = Buffer.from(JSON.stringify(offsets));
  const length = Buffer.alloc(4);
  length.writeUInt32LE(table.length);
  return Buffer.concat([length, table, ...parts]);
}
