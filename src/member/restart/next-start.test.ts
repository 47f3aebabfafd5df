import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { createCa } from '../../../test/support/network/certificates.ts';
import { unknownLaunch } from '../../platform/instances/launch.ts';
import type { Launch } from '../../platform/instances/types.ts';
import { withChange } from '../../platform/service/edits.ts';
import { checkHandshake } from './next-start.ts';

const directory = mkdtempSync(join(tmpdir(), 'warden-rehearsals-'));
afterAll(() => rmSync(directory, { recursive: true }));

function write(name: string, text: string): string {
  writeFileSync(join(directory, name), text, { mode: 0o600 });
  return join(directory, name);
}

const clientCa = createCa('clients');
const server = createCa('servers').issue({ commonName: 'm1', names: ['127.0.0.1'] });
const client = clientCa.issue({ commonName: 'client', names: ['client'] });
const TLS = { certFile: write('client.pem', client.certificate), keyFile: write('client-key.pem', client.key) };
const SERVER_ONLY = [
  { flag: 'advertise-client-urls', value: 'https://127.0.0.1:2379' },
  { flag: 'cert-file', value: write('server.pem', server.certificate) },
  { flag: 'key-file', value: write('server-key.pem', server.key) },
].reduce<Launch>(withChange, unknownLaunch('no directories'));
const MUTUAL = withChange(SERVER_ONLY, { flag: 'trusted-ca-file', value: write('ca.pem', clientCa.certificate) });

test.each([
  ['keeps requiring', MUTUAL],
  ['starts to require', SERVER_ONLY],
])('if etcd %s client certificates, their CA does not replace the CAs of this host', async (_what, running) => {
  const gates = await checkHandshake({ running, next: MUTUAL }, undefined, { tls: TLS, direct: [] }, new AbortController().signal);
  expect(gates).toMatchObject([{ message: expect.stringContaining('is not signed by a CA of this host') }]);
});
