/** Prints the process that uses a directory, or null. in-use.test.ts runs this script in a separate mount namespace. */
import { findProcessUsing } from '../../../src/data-dir/in-use.ts';

const using = await findProcessUsing([process.argv[2]!], AbortSignal.timeout(30_000));
process.stdout.write(`${JSON.stringify(using ?? null)}\n`);
