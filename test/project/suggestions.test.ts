import { join } from 'node:path';
import { expect, test } from 'vitest';
import { findSuggestionFaults } from '../support/suggestions/follow.ts';
import { suggestionsIn } from '../support/suggestions/printed.ts';
import { lostProtectionOf } from '../support/suggestions/protection.ts';
import { readSources } from './import-graph.ts';

test('each command that a message spells out reaches the same cluster and stores in every installation', { timeout: 180_000 }, async () => {
  const sources = readSources(join(import.meta.dirname, '../../src'));
  const spelledOut = sources.flatMap(({ text }) => text.match(/(?<=`)etcd-warden [\w ./-]+(?=\\?`)/g) ?? []);
  const suggestions = [...new Set(spelledOut)].flatMap(suggestionsIn);
  expect(suggestions.length).toBeGreaterThan(50);
  expect((await Promise.all(suggestions.map(findSuggestionFaults))).flat()).toEqual([]);
});

test('a suggestion with a flag that its command lacks is a fault', async () => {
  expect(await findSuggestionFaults(['list', '--yes'])).toEqual([expect.stringContaining("unknown option '--yes'")]);
});

test.each([
  ['backup --to /a', ['--signing-key-file', '--recipients']],
  ['accept-cluster --from /a', ['--signing-key-file']],
  ['backup --to /a --recipients age1 --signing-key-file /key', []],
  ['list --from /a', []],
])('after a plan with keys, a printed `%s` has lost %j', (printed, lost) => {
  const typed = 'restore --plan --from /a --recipients age1 --signing-key-file=/key';
  expect(lostProtectionOf(typed.split(' '), printed.split(' '))).toEqual(lost);
});

test.each([
  ['run `etcd-warden member list`, or `etcd-warden doctor`', ['member list', 'doctor']],
  ['  1. back up:\n     sudo etcd-warden backup \\\n       --to /a', ['backup --to /a']],
  ['hint: etcd-warden export b1 - > snapshot.db', ['export b1 -']],
  ['journalctl -u etcd | etcd-warden doctor --log -', ['doctor --log -']],
  ['{\n  "steps": [{"commands": ["etcd-warden disarm"]}]\n}', ['disarm']],
  ['{"msg":"started"}\n{"msg":"run `etcd-warden prune`"}', ['prune']],
  ['a newer etcd-warden wrote it', []],
])('the suggestions in %j are found', (output, expected) => {
  expect(suggestionsIn(output).map((args) => args.join(' '))).toEqual(expected);
});
