/** Compares the users and roles of a source with those that it replaces, and describes the difference. Pure. */
import type { Logins, Role, User } from '../../mvcc/login-types.ts';
import { ROOT } from '../../mvcc/logins.ts';
import { nameText } from '../../util/names.ts';
import { compareNames } from '../../util/values.ts';
import { plural, shortList } from '../../util/words.ts';
import type { Omission } from '../loss/account/types.ts';

/** As in a preview: `back` was deleted and returns, `gone` exists now and vanishes, and `changed` gets its older state. */
export interface NameChanges {
  readonly back: readonly string[];
  readonly gone: readonly string[];
  readonly changed: readonly string[];
}

/** Commands put it into their JSON as `logins`, and `recover` into its journal. */
export interface LoginChanges {
  readonly authentication: 'turned-off' | 'turned-on' | 'unchanged';
  /** `changed`: in their roles. */
  readonly users: NameChanges & { readonly otherPassword: readonly string[] };
  readonly roles: NameChanges;
  /** What could not be compared, as a sentence. */
  readonly unknown: string | null;
}

/** One copy of the data that a restore replaces. */
export interface LoginCopy {
  readonly name: string;
  readonly isEnabled: boolean;
  /** Undefined if a running member does not show them. */
  readonly logins: Logins | undefined;
  /** Why it does not. */
  readonly reason?: string;
}

export interface SourceLogins {
  readonly logins: Logins;
  /** Each member of etcd 3.4 hashes a password with a salt of its own. */
  readonly hasOwnSalts: boolean;
}

const NO_NAMES: NameChanges = { back: [], gone: [], changed: [] };
const MAX_SHOWN_NAMES = 10;

/** @returns undefined if there is no copy, or nothing differs */
export function loginChangesOf(source: SourceLogins, copies: readonly LoginCopy[]): LoginChanges | undefined {
  if (copies.length === 0) return undefined;
  const wasEnabled = copies.some(({ isEnabled }) => isEnabled);
  const { isEnabled } = source.logins;
  const switched = isEnabled ? 'turned-on' : 'turned-off';
  const authentication = isEnabled === wasEnabled ? 'unchanged' : switched;
  const current = newestOf(copies.flatMap(({ logins }) => logins ?? []));
  const changes: LoginChanges = { authentication, ...(current === undefined ? uncompared(copies) : compare(source, current)) };
  return loginOmissionsOf(changes).length === 0 ? undefined : changes;
}

/** A disk may lag, but only a disk shows passwords. So a running member counts only if it is ahead. */
function newestOf(copies: readonly Logins[]): Logins | undefined {
  const byAge = copies.toSorted((a, b) => (b.revision ?? 0) - (a.revision ?? 0) || Number(showsPasswords(b)) - Number(showsPasswords(a)));
  const [newest] = byAge;
  // A member without a revision is ahead if it shows anything else.
  return copies.find((each) => each.revision === undefined && newest !== undefined && !haveSameGrants(each, newest)) ?? newest;
}

function showsPasswords({ users }: Logins): boolean {
  return users.every(({ password }) => password !== undefined);
}

function haveSameGrants(one: Logins, other: Logins): boolean {
  const changes = [namesOf(one.users, other.users, rolesText), namesOf(one.roles, other.roles, permissionsText)];
  return changes.every(({ back, gone, changed }) => back.length + gone.length + changed.length === 0);
}

function uncompared(copies: readonly LoginCopy[]): Omit<LoginChanges, 'authentication'> {
  const silent = copies.find(({ reason }) => reason !== undefined);
  const unknown = silent && `unknown whether users and roles change, because ${silent.name} does not list them: ${silent.reason}`;
  return { users: { ...NO_NAMES, otherPassword: [] }, roles: NO_NAMES, unknown: unknown ?? null };
}

function compare({ logins: restored, hasOwnSalts }: SourceLogins, current: Logins): Omit<LoginChanges, 'authentication'> {
  const users = namesOf(restored.users, current.users, rolesText);
  const roles = namesOf(restored.roles, current.roles, permissionsText);
  const differing = namesOf(restored.users, current.users, ({ password }) => password).changed;
  const isProof = showsPasswords(current) && !hasOwnSalts;
  if (isProof) return { users: { ...users, otherPassword: differing }, roles, unknown: null };

  const mayDiffer = differing.length > 0 && restored.revision !== current.revision;
  const reason = showsPasswords(current) ? 'each member of etcd 3.4 has its own hashes' : 'a running etcd does not show passwords';
  const unknown = mayDiffer ? `unknown whether an old password returns for ${listOf('user', differing)}, because ${reason}` : null;
  return { users: { ...users, otherPassword: [] }, roles, unknown };
}

function namesOf<T extends User | Role>(restored: readonly T[], current: readonly T[], stateOf: (each: T) => unknown): NameChanges {
  const statesOf = (all: readonly T[]): Map<string, unknown> => new Map(all.map((each) => [each.name, stateOf(each)]));
  const [after, now] = [statesOf(restored), statesOf(current)];
  const names = [...new Set([...after.keys(), ...now.keys()])].toSorted(compareNames);
  return {
    back: names.filter((name) => !now.has(name)),
    gone: names.filter((name) => !after.has(name)),
    changed: names.filter((name) => now.has(name) && after.has(name) && now.get(name) !== after.get(name)),
  };
}

function rolesText({ roles }: User): string {
  return JSON.stringify(roles.toSorted());
}

/** The root role may do everything, whatever is stored for it. */
function permissionsText({ name, permissions }: Role): string {
  if (name === ROOT) return '';
  const texts = permissions.map(({ range, type }) => `${range}:${type}`);
  return [...new Set(texts)].toSorted().join();
}

export const AUTHENTICATION_TEXT = {
  'turned-off': [
    // The raft log of such data starts at 1, so old tokens hang as soon as etcd checks them again.
    'AUTHENTICATION IS TURNED OFF: every client can read and write, until you add the users and run `etcdctl auth enable`. Then restart each client that logs in with a password, Patroni too',
  ],
  'turned-on': ['authentication is turned on again: clients need a login'],
  unchanged: [],
};

/** Returns the lines of the `lost` row. A preview and a result have the same. */
export function loginOmissionsOf(changes: LoginChanges | undefined): Omission[] {
  if (changes === undefined) return [];
  const { authentication, users, roles, unknown } = changes;
  const lines = [
    ...AUTHENTICATION_TEXT[authentication],
    ...lineOf('the old password returns for', 'user', users.otherPassword),
    ...lineOf('the old roles return for', 'user', users.changed),
    ...lineOf('the old permissions return for', 'role', roles.changed),
    ...lineOf('the restore brings back the deleted', 'user', users.back),
    ...lineOf('the restore brings back the deleted', 'role', roles.back),
    ...lineOf('the restore removes', 'user', users.gone),
    ...lineOf('the restore removes', 'role', roles.gone),
  ];
  const certain = lines.map((message): Omission => ({ certainty: 'lost', message }));
  return unknown === null ? certain : [...certain, { certainty: 'unknown', message: unknown }];
}

export function loginLines(changes: LoginChanges | undefined): string[] {
  return loginOmissionsOf(changes).map(({ message }) => message);
}

function lineOf(effect: string, kind: 'user' | 'role', names: readonly string[]): string[] {
  return names.length === 0 ? [] : [`${effect} ${listOf(kind, names)}`];
}

function listOf(kind: 'user' | 'role', names: readonly string[]): string {
  return `${plural(names.length, kind)} ${shortList(names.map(nameText), MAX_SHOWN_NAMES)}`;
}
