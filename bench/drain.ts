/** Reads a member's complete snapshot with the product's own client and discards it. No backup can be faster than this. */
import { createClient } from './compiled.ts';

const [endpoint] = process.argv.slice(2) as [string];
const client = await createClient(endpoint);
let bytes = 0;
for await (const batch of client.snapshot()) for (const { blob } of batch) bytes += blob.length;
client.close();
console.log(bytes);
