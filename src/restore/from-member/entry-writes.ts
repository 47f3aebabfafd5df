/**
 * Reads what a raft log entry may write to the keys.
 *
 * Sources: raft/raftpb (Entry), api/etcdserverpb/raft_internal.proto and rpc.proto, 3.4 to 3.7.
 */
import type { KeyValue } from '../../mvcc/key-value.ts';
import { Message } from '../../mvcc/protobuf.ts';
import { pushAll } from '../../util/values.ts';

export interface Put {
  readonly key: Buffer;
  /** Undefined if the put keeps the value. */
  readonly value: Buffer | undefined;
  /** Undefined if the put keeps the lease. 0n means none. */
  readonly lease: bigint | undefined;
}

export interface Deletion {
  readonly key: Buffer;
  readonly end: Buffer;
}

/** A comparison of a transaction, with the numbers of etcdserverpb.Compare. */
export interface Comparison {
  readonly key: Buffer;
  readonly target: number;
  readonly result: number;
  readonly operand: bigint | Buffer;
}

export interface Operations {
  readonly puts: readonly Put[];
  readonly deletions: readonly Deletion[];
}

/** A put or a deletion is a transaction without comparisons. */
export interface Transaction {
  readonly comparisons: readonly Comparison[];
  readonly success: Operations;
  readonly failure: Operations;
}

export interface EntryWrites {
  readonly term: number;
  /** Both lists have the operations of all branches of a transaction. */
  readonly puts: Put[];
  readonly deletions: Deletion[];
  readonly revokedLease: bigint | undefined;
  readonly compactedTo: bigint | undefined;
  readonly grantedLease: { readonly id: bigint; readonly ttl: bigint } | undefined;
  /** The entry changes an alarm, a user, a role or authentication, and with that which writes etcd accepts. */
  readonly changesAccess: boolean;
  /** The entry is a put that only an alarm or authentication can reject. */
  readonly isPlainPut: boolean;
  /** The entry clears an alarm or disables authentication, so etcd may have rejected earlier puts. */
  readonly liftsRestriction: boolean;
}

const ENTRY = { type: 1, term: 2, data: 4 } as const;
const REQUEST = { put: 4, deleteRange: 5, txn: 6, compaction: 7, leaseGrant: 8, leaseRevoke: 9, alarm: 10, authDisable: 1011 } as const;
const PUT = { key: 1, value: 2, lease: 3, ignoreValue: 5, ignoreLease: 6 } as const;
const TXN = { compare: 1, success: 2, failure: 3 } as const;
const OPERATION = { put: 2, deleteRange: 3, txn: 4 } as const;
const RANGE = { operation: 1, revision: 4 } as const;
/** The operand follows in field `operand` + target. */
const COMPARE = { result: 1, target: 2, key: 3, operand: 4, rangeEnd: 64 } as const;
const VALUE_TARGET = 3;
/** The requests that enable or disable authentication, or change users and roles. */
const AUTH_CHANGES = [1000, 1011, 1100, 1101, 1103, 1104, 1105, 1200, 1201, 1203, 1204];
/** Only a v2 request has this field. Its other fields have different meanings. */
const V2_METHOD = 2;
const DEACTIVATE_ALARM = 2n;
const EMPTY: Buffer = Buffer.alloc(0);

export function requestOf(entry: Message): Message {
  // Other types change the membership.
  const data = new Message(entry.number(ENTRY.type) === 0n ? entry.bytes(ENTRY.data) : EMPTY);
  return data.all(V2_METHOD).length === 0 ? data : new Message(EMPTY);
}

export function writesOf(bytes: Buffer): EntryWrites {
  const entry = new Message(bytes);
  const request = requestOf(entry);
  const [puts, deletions]: [Put[], Deletion[]] = [[], []];
  const collect = (message: Message, fields: Readonly<Record<keyof typeof OPERATION, number>>): void => {
    pushAll(puts, message.messages(fields.put).map(putOf));
    pushAll(deletions, message.messages(fields.deleteRange).map(deletionOf));
    for (const txn of message.messages(fields.txn))
      for (const operation of [...txn.messages(TXN.success), ...txn.messages(TXN.failure)]) collect(operation, OPERATION);
  };
  collect(request, REQUEST);
  const [grant] = request.messages(REQUEST.leaseGrant);
  const alarmAction = request.messages(REQUEST.alarm)[0]?.number(1) ?? 0n;
  return {
    term: Number(entry.number(ENTRY.term)),
    puts,
    deletions,
    revokedLease: request.messages(REQUEST.leaseRevoke)[0]?.number(1),
    compactedTo: request.messages(REQUEST.compaction)[0]?.number(1),
    grantedLease: grant && { id: grant.number(2), ttl: grant.number(1) },
    changesAccess: alarmAction !== 0n || AUTH_CHANGES.some((field) => request.all(field).length > 0),
    isPlainPut: request.all(REQUEST.put).length > 0 && puts[0]!.lease === 0n && puts[0]!.value !== undefined,
    liftsRestriction: request.all(REQUEST.authDisable).length > 0 || alarmAction === DEACTIVATE_ALARM,
  };
}

/** @returns undefined if the outcome depends on more than single keys: nested transactions, ranges, or reads of old revisions */
export function transactionOf(bytes: Buffer): Transaction | undefined {
  const request = requestOf(new Message(bytes));
  const operationsOf = (messages: readonly Message[], fields: typeof REQUEST | typeof OPERATION): Operations => ({
    puts: messages.flatMap((each) => each.messages(fields.put).map(putOf)),
    deletions: messages.flatMap((each) => each.messages(fields.deleteRange).map(deletionOf)),
  });
  const [txn] = request.messages(REQUEST.txn);
  if (txn === undefined) return { comparisons: [], success: operationsOf([request], REQUEST), failure: { puts: [], deletions: [] } };
  const [compares, success, failure] = [txn.messages(TXN.compare), txn.messages(TXN.success), txn.messages(TXN.failure)];
  const isComplex = (operation: Message): boolean =>
    operation.all(OPERATION.txn).length > 0 || operation.messages(RANGE.operation).some((range) => range.number(RANGE.revision) !== 0n);
  if ([...success, ...failure].some(isComplex) || compares.some((each) => each.bytes(COMPARE.rangeEnd).length > 0)) return undefined;
  const comparisons = compares.map((each) => {
    const target = Number(each.number(COMPARE.target));
    const operand = target === VALUE_TARGET ? each.bytes(COMPARE.operand + target) : each.number(COMPARE.operand + target);
    return { key: each.bytes(COMPARE.key), target, result: Number(each.number(COMPARE.result)), operand };
  });
  return { comparisons, success: operationsOf(success, OPERATION), failure: operationsOf(failure, OPERATION) };
}

/** Evaluates a comparison as etcd does (server/etcdserver/txn, `applyCompare`). @param record undefined if the key does not exist */
export function holds({ target, result, operand }: Comparison, record: KeyValue | undefined): boolean {
  if (record === undefined && typeof operand !== 'bigint') return false;
  const number = [record?.version, record?.createRevision, record?.modRevision, undefined, record?.lease][target] ?? 0n;
  const order = typeof operand === 'bigint' ? Number(number - operand) : record!.value.compare(operand);
  return [order === 0, order > 0, order < 0, order !== 0][result] ?? true;
}

function deletionOf(range: Message): Deletion {
  return { key: range.bytes(1), end: range.bytes(2) };
}

/** An empty end means the key alone, and a zero byte means all keys from it. */
export function isDeleted(key: Buffer, { key: from, end }: Deletion): boolean {
  if (end.length === 0) return key.equals(from);
  return key.compare(from) >= 0 && ((end.length === 1 && end[0] === 0) || key.compare(end) < 0);
}

function putOf(put: Message): Put {
  return {
    key: put.bytes(PUT.key),
    value: put.number(PUT.ignoreValue) === 0n ? put.bytes(PUT.value) : undefined,
    lease: put.number(PUT.ignoreLease) === 0n ? put.number(PUT.lease) : undefined,
  };
}
