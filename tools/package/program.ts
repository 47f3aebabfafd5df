/** Writes the bundle into a directory, for the container image: `node tools/package/program.ts DIRECTORY`. */
import { writeRelease } from './files.ts';

const [folder] = process.argv.slice(2);
if (folder === undefined) throw new Error('usage: node tools/package/program.ts DIRECTORY');
await writeRelease(folder);
