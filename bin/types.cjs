'use strict';
// npm packs a git repository unchanged, and Node does not run TypeScript under node_modules. This module strips the types.
const fs = require('node:fs');
const nodeModule = require('node:module');
const path = require('node:path');
const url = require('node:url');

const SOURCE = url.pathToFileURL(path.join(__dirname, '../src/')).href;

nodeModule.registerHooks({
  load(address, context, next) {
    if (!address.startsWith(SOURCE) || !address.endsWith('.ts')) return next(address, context);
    const text = fs.readFileSync(url.fileURLToPath(address), 'utf8');
    return { format: 'module', source: nodeModule.stripTypeScriptTypes(text), shortCircuit: true };
  },
});
