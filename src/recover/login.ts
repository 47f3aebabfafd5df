/** Checks the credentials against the users in the data. Without the root role, the new member could not be verified. */
import { existsSync } from 'node:fs';
import { readCertificateFile } from '../doctor/certificates/chain.ts';
import { refused } from '../errors.ts';
import { redactUser } from '../etcd/client/etcdctl.ts';
import type { ClusterAccess } from '../etcd/types.ts';
import type { RootUser } from '../mvcc/auth.ts';
import type { SnapshotSummary } from '../restore/build/snapshot-source.ts';
import { command } from '../util/quote.ts';

type Login = Pick<ClusterAccess, 'user' | 'password' | 'tls'>;

interface Mismatch {
  readonly what: string;
  readonly hint: string;
}

/** etcd's default cost is 10. Each step doubles the time, so a hash above 14 is left for etcd to compare. */
const COMPARABLE_HASH = /^\$2[aby]\$(?:0[4-9]|1[0-4])\$[./A-Za-z0-9]{53}$/;
const NAMED_USERS = 5;

/**
 * @param mayChange the new cluster may have other users, for example after the raft log has been applied
 * @returns warnings
 * @throws WardenError `refused`
 */
export async function checkLogin(
  summary: Pick<SnapshotSummary, 'auth' | 'rootUsers'> | undefined,
  login: Login,
  { mayChange, ignoresCommonName = false }: { readonly mayChange: boolean; readonly ignoresCommonName?: boolean | undefined },
): Promise<string[]> {
  if (summary?.auth !== true) return [];
  const mismatch = await compareLogin(summary.rootUsers, login, ignoresCommonName);
  if (mismatch === undefined) return [];
  if (mayChange) return [`the database ${mismatch.what}. Unless the recovered data differs in that, the new member cannot be verified`];
  throw refused(`the data ${mismatch.what}, so the new member could not be verified`, mismatch.hint);
}

async function compareLogin(rootUsers: readonly RootUser[], login: Login, ignoresCommonName: boolean): Promise<Mismatch | undefined> {
  const { user, tls } = login;
  if (user !== undefined) return comparePassword(rootUsers, user, login);
  const hint = 'add --user root and --password-file';
  if (tls?.certFile === undefined) throw refused('the data has authentication enabled, so the new member could not be verified', hint);
  if (ignoresCommonName)
    throw refused(
      'the data has authentication enabled, and without client-cert-auth etcd takes no user from a certificate, so the new member could not be verified',
      hint,
    );
  return compareCertificate(rootUsers, tls.certFile);
}

function compareCertificate(rootUsers: readonly RootUser[], certFile: string): Mismatch | undefined {
  // On a new host, kubeadm creates the file later.
  const [certificate] = existsSync(certFile) ? readCertificateFile(certFile) : [];
  if (certificate === undefined) return undefined;
  // Unlike `subject`, this form has no escapes.
  const name = [certificate.toLegacyObject().subject.CN].flat().at(-1) ?? '';
  if (rootUsers.some((each) => each.name === name)) return undefined;
  return { what: `has no user with the root role for ${certFile}, whose common name is "${name}"`, hint: adviseUsers(rootUsers) };
}

async function comparePassword(rootUsers: readonly RootUser[], user: string, { password }: Login): Promise<Mismatch | undefined> {
  const hash = rootUsers.find(({ name }) => name === user)?.passwordHash();
  if (hash === undefined) return { what: `has no user ${redactUser(user)} with the root role`, hint: adviseUsers(rootUsers) };
  if (hash === '')
    return { what: `has no password for user ${user}`, hint: 'remove --user, and use a client certificate whose common name is this user' };
  if (password === undefined) return { what: `has a password for user ${user}, but none was given`, hint: 'add --password-file' };
  if (!COMPARABLE_HASH.test(hash)) return undefined;
  const { compare } = await import('bcryptjs');
  if (await compare(password(), hash)) return undefined;
  return {
    what: `has a different password for user ${user}`,
    hint: `use the password from the time of this data. If the cluster has a quorum, first set it there too: \`${command('etcdctl', 'user', 'passwd', user)}\``,
  };
}

function adviseUsers(rootUsers: readonly RootUser[]): string {
  const names = rootUsers.slice(0, NAMED_USERS).map(({ name }) => name);
  return `use --user and --password-file, or a client certificate, for one of its users with that role: ${names.join(', ')}`;
}
