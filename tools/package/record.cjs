'use strict';
// Lets load.cjs run without an executable, from the directory in RECORD, and saves the V8 code cache there.
const { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } = require('node:fs');
const path = require('node:path');
const sea = require('node:sea');
const vm = require('node:vm');

/** This exit code means that V8 rejected the code cache from the previous command. etcd-warden itself never uses it. */
const CACHE_REJECTED_EXIT_CODE = 113;

const directory = process.env.RECORD;
const compiled = path.join(directory, 'compiled');
mkdirSync(compiled, { recursive: true });

const read = (name) => Uint8Array.from(readFileSync(path.join(directory, name))).buffer;
sea.isSea = () => true;
sea.getAssetKeys = () => readdirSync(compiled).map((name) => `compiled/${name}`);
sea.getRawAsset = read;
sea.getAsset = (name, encoding) => (encoding === undefined ? read(name) : readFileSync(path.join(directory, name), encoding));

const scripts = [];
vm.Script = class extends vm.Script {
  constructor(code, options) {
    super(code, options);
    scripts.push([options.filename, this]);
    if (this.cachedDataRejected === true) process.exit(CACHE_REJECTED_EXIT_CODE);
  }
};

// Save the cache on exit, because V8 compiles a function only when it is first called.
process.on('exit', () => {
  for (const [name, script] of scripts)
    if (existsSync(path.join(directory, name))) writeFileSync(path.join(compiled, name), script.createCachedData());
});
