/** Builds the single executable: a Node binary with the bundle injected. */
import { execFile } from 'node:child_process';
import { chmodSync, copyFileSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { zstdCompressSync } from 'node:zlib';
import { manifestOf, type Bundle } from './bundle.ts';
import { buildCodeCache } from './code-cache.ts';
import { EXECUTABLE_FLAGS, SNAPSHOT_FLAGS, snapshotScriptOf } from './snapshot.ts';

const execute = promisify(execFile);
const POSTJECT = createRequire(import.meta.url).resolve('postject/dist/cli.js');

/** These names come from the Node documentation on single executable applications. */
const RESOURCE = 'NODE_SEA_BLOB';
const FUSE = 'NODE_SEA_FUSE_fce680ab2cc467b6e072b8b5df1996b2';

export interface ExecutableOptions {
  readonly bundle: Pick<Bundle, 'modules' | 'maps'>;
  /** The Node binary to inject the bundle into. */
  readonly node: string;
  /** True if the binary runs on this host, so that a start-up snapshot and a code cache can be built. */
  readonly runs: boolean;
  /** The directory for intermediate files. */
  readonly work: string;
  readonly file: string;
}

export async function makeExecutable({ bundle: { modules, maps }, node, runs, work, file }: ExecutableOptions): Promise<void> {
  mkdirSync(work, { recursive: true });
  const write = (name: string, content: string | Buffer): string => {
    writeFileSync(join(work, name), content);
    return join(work, name);
  };
  // The assets are compressed, because Node keeps the pages of the blob in memory.
  const assets = Object.fromEntries([...modules, ...maps].map(([name, text]) => [name, write(name, zstdCompressSync(text))]));
  write('package.json', manifestOf(modules));
  const compiled = runs ? { compiled: await buildCodeCache(node, work) } : {};
  const blob = join(work, 'executable.blob');
  // Node writes this path into the blob. It is relative, so that builds in different directories are identical.
  const main = 'load.cjs';
  write(main, runs ? snapshotScriptOf(main) : readFileSync(join(import.meta.dirname, main)));
  const config = {
    main,
    output: blob,
    useSnapshot: runs,
    disableExperimentalSEAWarning: true,
    // The flags apply to all commands, because choosing them per command would require a re-execution.
    execArgv: EXECUTABLE_FLAGS,
    assets: { ...assets, 'package.json': join(work, 'package.json'), ...compiled },
  };
  const args = ['--experimental-sea-config', write('sea.json', JSON.stringify(config))];
  await (runs ? execute(node, [...SNAPSHOT_FLAGS, ...args], { cwd: work, env: {} }) : execute(process.execPath, args, { cwd: work }));
  copyFileSync(node, file);
  chmodSync(file, 0o755);
  await execute(process.execPath, [POSTJECT, file, RESOURCE, blob, '--sentinel-fuse', FUSE]);
}
