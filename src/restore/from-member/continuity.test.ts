import { expect, test } from 'vitest';
import { bytesField, numberField } from '../build/directory/encoding.ts';
import { compareWrites, type DatabaseState, digestOf } from './continuity.ts';
import { writesOf } from './entry-writes.ts';

const pair = (text: string): Buffer[] => text.split('=').map((part) => Buffer.from(part));
const putRequest = (text: string): Buffer => Buffer.concat(pair(text).map((part, index) => bytesField(index + 1, part)));

/** `a=1` is a put, `?a=1` a transaction, `-a` a deletion, `disarm` clears an alarm, and `elect` starts a new term. */
function requestOf(word: string): Buffer {
  if (word === 'elect') return Buffer.alloc(0);
  if (word === 'disarm') return bytesField(10, numberField(1, 2));
  if (word.startsWith('-')) return bytesField(5, putRequest(word.slice(1)));
  return word.startsWith('?') ? bytesField(6, bytesField(2, bytesField(2, putRequest(word.slice(1))))) : bytesField(4, putRequest(word));
}

/** Both lists are oldest first. The first record has revision 2, and `_` is a compacted revision. */
async function compare(log: string, records: string, state: Partial<DatabaseState> = {}): Promise<string> {
  let term = 2;
  const entries = (log.match(/\S+/g) ?? []).map((word) =>
    writesOf(Buffer.concat([numberField(2, word === 'elect' ? ++term : term), bytesField(4, requestOf(word))])),
  );
  const revisions = (records.match(/\S+/g) ?? []).flatMap((word, index) => {
    const [key, value] = pair(word.replace('-', ''));
    return word === '_' ? [] : { revision: BigInt(index + 2), writes: [{ key: key!, digest: value && digestOf(value), lease: 0n }] };
  });
  const database = { revisions: revisions.toReversed(), isComplete: true, compactRevision: 0n, term: undefined, mayRejectPuts: false };
  return (await compareWrites(entries.toReversed(), { ...database, ...state })).kind;
}

test.each<[string, string, string, Partial<DatabaseState>?]>([
  ['has the same writes', 'a=1 ?b=1 -a', 'a=1 b=1 -a'],
  ['starts after the oldest records', 'c=1 d=1', 'a=1 b=1 c=1 d=1'],
  ['has transactions that failed', '?x=1 a=1 ?a=2 b=1 -y ?b=2', 'z=1 a=1 b=1'],
  ['has a failed transaction that repeats a put', 'a=1 ?a=1', 'a=1'],
  ['has puts that were compacted', 'a=1 b=1 a=2 -b c=1', '_ _ a=2 _ c=1', { compactRevision: 6n }],
  ['has a put that an alarm rejected', 'a=1 b=1 disarm c=1', 'a=1 c=1'],
  ['has a put that was denied', 'a=1 b=1', 'a=1', { mayRejectPuts: true }],
  ['has no writes, like the database', 'elect', ''],
])('a log continues a database if it %s', async (_, log, records, state) => {
  expect(await compare(log, records, state)).toBe('same');
});

test.each<[string, string, string, string, Partial<DatabaseState>?]>([
  ['other keys', 'other', 'x=1 y=1', 'a=1 b=1'],
  ['other values', 'other', 'a=1 b=2', 'a=1 b=1'],
  ['the same last write, but other writes before', 'other', 'x=1 beat=1', 'a=1 beat=1'],
  ['one more put', 'other', 'a=1 a=1', 'a=1'],
  ['a live key that the compacted database lacks', 'other', 'x=1 b=1', '_ b=1', { compactRevision: 3n }],
  ['another term', 'other', 'a=1 elect', 'a=1', { term: 2n }],
  ['other transactions', 'unknown', '?x=1 ?y=1', 'a=1 b=1'],
  ['mostly other transactions', 'unknown', '?x=1 ?y=1 ?beat=1', 'a=1 b=1 beat=1'],
  ['transactions after an election that the database lacks', 'unknown', 'a=1 elect ?x=1', 'a=1'],
  ['none of the writes', 'unknown', 'elect', 'a=1'],
  ['no earlier entries', 'unknown', '', 'a=1'],
])('a log with %s is not accepted: the history is %s', async (_, kind, log, records, state) => {
  expect(await compare(log, records, state)).toBe(kind);
});
