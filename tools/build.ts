/** Compiles src to JavaScript in dist, for benchmarks that load individual modules. Line numbers are preserved. */
import { cpSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { stripTypeScriptTypes } from 'node:module';
import { dirname, join } from 'node:path';

const root = join(import.meta.dirname, '..');
/** Matches `from './name.ts'`, `import './name.ts'` and `import('./name.ts')`. */
const RELATIVE_IMPORT = /\b(from |import |import\()('\.{1,2}\/[^'\n]+)\.ts'/g;

// Node 22 and 24 warn that stripTypeScriptTypes is experimental.
process.removeAllListeners('warning');
// Start with an empty directory, so that files removed from src do not remain.
rmSync(join(root, 'dist'), { recursive: true, force: true });
for (const path of readdirSync(join(root, 'src'), { recursive: true, encoding: 'utf8' })) {
  if (path.endsWith('.json')) cpSync(join(root, 'src', path), join(root, 'dist', path));
  if (!path.endsWith('.ts') || path.endsWith('.test.ts') || path.endsWith('.d.ts')) continue;
  const code = stripTypeScriptTypes(readFileSync(join(root, 'src', path), 'utf8')).replace(RELATIVE_IMPORT, "$1$2.js'");
  const file = join(root, 'dist', path.replace(/\.ts$/, '.js'));
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, code);
}
