import { WardenError } from '../errors.ts';

const HINT = { hint: 'use an intact copy of this data' };

/** @param reason what is wrong, without the bytes of keys or values: they may be secrets */
export function notEtcd(reason: string): WardenError {
  return new WardenError('not-etcd', `not an etcd database, or a damaged one: ${reason}`, HINT);
}

/** @param reason what is wrong, without the bytes of keys or values */
export function historyBroken(reason: string): WardenError {
  return new WardenError('history-broken', `the change history of the database is inconsistent: ${reason}`, HINT);
}
