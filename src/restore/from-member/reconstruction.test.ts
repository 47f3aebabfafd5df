import { expect, test } from 'vitest';
import { type DoubtfulKey, type Loss, lossSentences } from './reconstruction.ts';

const sentencesOf = (loss: Partial<Loss>): string[] =>
  lossSentences({
    base: 'salvage',
    damage: '',
    revision: '90',
    skipped: [],
    loss: { holes: [], doubtfulKeys: [], unlistedEstimate: 0, olderVersions: null, ...loss },
  });

const pod = (name: string, namespace: string): DoubtfulKey => ({
  key: `/registry/pods/${namespace}/${name}`,
  keyBase64: '',
  doubt: 'may-be-missing',
  kind: 'pods',
  namespace,
});

test('a few doubtful keys are named, and many are counted by kind and namespace', () => {
  expect(sentencesOf({ doubtfulKeys: [pod('a', 'shop')] })).toEqual(['1 key may be missing: /registry/pods/shop/a']);
  const many = [pod('a', 'default'), ...Array.from({ length: 20 }, (_, i) => pod(String(i), 'shop'))];
  expect(sentencesOf({ doubtfulKeys: many })).toEqual(['21 keys may be missing: 20 pods in shop, /registry/pods/default/a']);
});

test('holes with unknown keys and a lost end are stated, and a hole whose keys are all listed is not', () => {
  const holes = [
    { from: '5', to: '9', unlistedKeys: 'may-be-missing' },
    { from: '70', to: '71', unlistedKeys: 'intact' },
  ] as const;
  expect(sentencesOf({ holes, unlistedEstimate: 4, lostEnd: 'the log is short' })).toEqual([
    'all writes after revision 90 are lost: the log is short',
    'about 4 keys of unknown name may be missing: the records of revisions 5 to 9 are lost',
  ]);
});
