/**
 * Streams a snapshot into a file as a backup does: hashed, compressed and synced. It inspects no records, requests no
 * proof and publishes nothing, so the difference from a backup is the cost of those steps.
 */
import { createClient, load } from './compiled.ts';

const { createArchiveWriter } = await load<typeof import('../src/archive/archive-writer.ts')>('archive/archive-writer.js');
const { writeSnapshotStream } = await load<typeof import('../src/archive/snapshot-receiver.ts')>('archive/snapshot-receiver.js');

const [endpoint, spoolPath, maxPlainBytes] = process.argv.slice(2) as [string, string, string];
const { signal } = new AbortController();
const client = await createClient(endpoint);
const writer = await createArchiveWriter({ spoolPath, maxPlainBytes: Number(maxPlainBytes), recipients: [], signal });
await writeSnapshotStream(client.snapshot({ signal }), writer, { signal });
await writer.finish();
client.close();
