/**
 * Streams a snapshot into a file as a backup does: hashed, compressed and synced. It inspects no records, requests no
 * proof and publishes nothing, so the difference from a backup is the cost of those steps.
 */
import { clientOf, load } from './compiled.ts';

const { createSealer } = await load<typeof import('../src/archive/sealer.ts')>('archive/sealer.js');
const { takeSnapshot } = await load<typeof import('../src/archive/intake.ts')>('archive/intake.js');

const [endpoint, spoolPath, maxPlainBytes] = process.argv.slice(2) as [string, string, string];
const { signal } = new AbortController();
const client = await clientOf(endpoint);
const sealer = await createSealer({ spoolPath, maxPlainBytes: Number(maxPlainBytes), recipients: [], signal });
await takeSnapshot(client.snapshot({ signal }), sealer, { signal });
await sealer.finish();
client.close();
