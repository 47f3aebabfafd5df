import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { hashSync } from 'bcryptjs';
import { afterAll, expect, test } from 'vitest';
import { writeCertificates } from '../../test/support/network/certificates.ts';
import { checkLogin } from './assess.ts';

const directory = mkdtempSync(join(tmpdir(), 'login-'));
afterAll(() => rmSync(directory, { recursive: true }));
const { authority, write } = writeCertificates(directory);

const hashes = { root: hashSync('pässword', 4), 'ops, east': '', slow: `$2a$31$${'a'.repeat(53)}` };
const summary = { auth: true, rootUsers: Object.entries(hashes).map(([name, hash]) => ({ name, passwordHash: () => hash })) };
const asUser = (user: string, password: string) => ({ user, password: () => password });
const asHolder = (commonName: string) => ({ tls: write(commonName, authority.issue({ commonName })) });

test.each([
  ['the right password', asUser('root', 'pässword')],
  ['the certificate of a user with the root role', asHolder('ops, east')],
  ['a password beside another certificate, which etcd then ignores', { ...asHolder('app'), ...asUser('root', 'pässword') }],
  ['a certificate that does not exist yet', { tls: { certFile: join(directory, 'later.crt') } }],
  ['a password whose hash would take days to compare', asUser('slow', 'any')],
])('%s is accepted', async (_, login) => {
  expect(await checkLogin(summary, login, { mayChange: false })).toEqual([]);
});

test.each([
  ['no credentials', {}, 'has authentication enabled'],
  ['a different password', asUser('root', 'hunter2'), 'has a different password for user root'],
  ['a user without a password file', { user: 'root' }, 'but none was given'],
  ['a user without the root role', asUser('app', 'hunter2'), 'has no user app with the root role'],
  ['a password in the user name', asUser('root:hunter2', ''), 'has no user root:******** with the root role'],
  ['a password for a user who has none', asUser('ops, east', 'hunter2'), 'has no password for user ops, east'],
  ['the certificate of another user', asHolder('app'), 'whose common name is "app"'],
])('%s is refused, without showing a password or a hash', async (_, login, reason) => {
  const error = await checkLogin(summary, login, { mayChange: false }).catch((thrown: unknown) => thrown);
  expect(error).toMatchObject({ code: 'refused', message: expect.stringContaining(reason) });
  expect(`${String(error)} ${JSON.stringify(error)}`).not.toMatch(/hunter2|\$2/);
});

test('a mismatch is only a warning while the raft log may change the users', async () => {
  expect(await checkLogin(summary, asUser('root', 'new'), { mayChange: true })).toEqual([expect.stringContaining('a different password')]);
});

test('data without authentication needs no credentials', async () => {
  expect(await checkLogin({ auth: false, rootUsers: [] }, {}, { mayChange: false })).toEqual([]);
});
