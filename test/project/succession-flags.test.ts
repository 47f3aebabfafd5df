import { join } from 'node:path';
import { expect, test } from 'vitest';
import { readSources } from './import-graph.ts';

/** Matches a property access, an index, an `in` test, or a name in an object or a destructuring pattern. */
const FLAG =
  /(?<!\.)\.(?:withdrawn|contested)\b|\['(?:withdrawn|contested)'\]|'(?:withdrawn|contested)' in\b|[{,]\s*(?:withdrawn|contested)\s*[,:=}]/;

/** All other files ask the graph for the state of a link, and mark a record through the codec. */
const ALLOWED = {
  'format/succession-graph.ts': 'turns the flags into the state of a link',
  'format/succession.ts': 'the codec, which also merges and marks records',
  'format/claim.ts': 'the codec of claims, which have a `withdrawn` of their own',
  'recover/waiting.ts': 'withdraws a claim',
  'recover/statefulset/tasks.ts': 'withdraws a claim',
};

test('only the graph, the codecs and the writers use `withdrawn` and `contested`', () => {
  const users = readSources(join(import.meta.dirname, '../../src')).filter(({ text }) => FLAG.test(text));
  expect(users.map(({ path }) => path).sort()).toEqual(Object.keys(ALLOWED).sort());
});

test.each([
  'record.withdrawn === true',
  'link.record?.contested',
  "record['withdrawn']",
  "'contested' in record",
  'records.filter(({ withdrawn }) => withdrawn)',
  'const { contested: _contested, ...rest } = record',
  'const {\n  id,\n  withdrawn = false,\n} = record',
])('the search notices %j', (code) => {
  expect(code).toMatch(FLAG);
});
