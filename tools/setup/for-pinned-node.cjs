'use strict';
// This file is preloaded into npm during installation. npm silently skips optional packages that do not support its own
// Node version, such as the native parts of the linter and Vitest on Node 18. They will run on the pinned Node, but npm
// has no option to specify that.
const { version } = require('../node/package.json');

Object.defineProperty(process, 'version', { value: `v${version}` });
