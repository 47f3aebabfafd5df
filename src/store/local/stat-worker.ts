/** The thread that stat-thread.ts starts. */
import { lstatSync, readdirSync, type Stats } from 'node:fs';
import { parentPort } from 'node:worker_threads';
import type { FileStat, StatRequest, StatResult } from './stat-thread.ts';

/** The checks of one backup fit into this. Larger directories are left to the caller, so that a response stays small. */
const MAX_DIRECTORY_ENTRIES = 64;

function fileStatOf(stat: Stats): FileStat {
  if (!stat.isFile()) throw new Error('not a file');
  return [stat.size, Math.round(stat.mtimeMs), Math.trunc(stat.ctimeMs)];
}

function readEntry(path: string): StatResult {
  try {
    const stat = lstatSync(path);
    if (!stat.isDirectory()) return fileStatOf(stat);
    const names = readdirSync(path);
    if (names.length > MAX_DIRECTORY_ENTRIES) return null;
    return { files: names.map((name) => [name, fileStatOf(lstatSync(`${path}/${name}`))]) };
  } catch {
    return null;
  }
}

// JSON is faster than the structured clone of many small objects.
parentPort!.on('message', ({ directory, names }: StatRequest) => {
  parentPort!.postMessage(JSON.stringify(names.split('/').map((name) => readEntry(`${directory}/${name}`))));
});
