/** Writes the bundle into a directory, for the container image: `node tools/package/program.ts DIRECTORY`. */
import { writeRelease } from './bundle-files.ts';

const [directory] = process.argv.slice(2);
if (directory === undefined) throw new Error('usage: node tools/package/program.ts DIRECTORY');
await writeRelease(directory);
