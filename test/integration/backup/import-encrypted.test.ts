// @programs etcd-3.6 age
import { execFileSync } from 'node:child_process';
import { readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { generateIdentity, identityToRecipient } from 'age-encryption';
import { beforeAll, expect, test } from 'vitest';
import { program } from '../../../tools/programs.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { runInProcess } from '../../support/run-in-process.ts';
import { temporaryDirectory } from '../../support/watchdog.ts';

const directory = temporaryDirectory('import-encrypted');
const path = (name: string): string => join(directory, name);

beforeAll(async () => {
  await using cluster = await startCluster({ minor: '3.6' });
  await cluster.etcdctl(['put', 'key', 'confidential']);
  await cluster.etcdctl(['snapshot', 'save', path('plain.db')]);
  const [own, other] = [await generateIdentity(), await generateIdentity()];
  for (const [name, text] of Object.entries({ own, other, both: `${other}\n${own}` })) writeFileSync(path(name), text, { mode: 0o600 });
  execFileSync(program('age'), ['--recipient', await identityToRecipient(own), '--output', path('snapshot.age'), path('plain.db')]);
});

const importTo = (store: string, file: string) =>
  runInProcess(['import', path(file), '--to', path(store), '--identity-file', path('both')]);

test('without recipients, an encrypted snapshot stays encrypted for the identity that decrypted it, and for no other', async () => {
  expect(await importTo('store', 'snapshot.age')).toMatchObject({ code: 0, stdout: expect.stringContaining('no recipients are set') });
  const objects = readdirSync(path('store/default')).filter((name) => name.includes('.zst'));
  expect(objects.filter((name) => !name.endsWith('.age'))).toEqual([]);
  const data = path(`store/default/${objects.find((name) => name.includes('.db.'))}`);
  expect((await runInProcess(['get', data, 'key', '--identity-file', path('own')])).stdout).toContain('confidential');
  expect(await runInProcess(['get', data, 'key', '--identity-file', path('other')])).toMatchObject({ code: 12 });
});

test('import says if the store already has an encrypted snapshot in plain text', async () => {
  await runInProcess(['import', path('plain.db'), '--to', path('exposed')]);
  expect((await importTo('exposed', 'snapshot.age')).stdout).toContain('that backup is not encrypted');
});
