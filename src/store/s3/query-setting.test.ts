import { expect, test } from 'vitest';
import { findElements, parseXml } from './xml.ts';

const DOCUMENT = '<?xml version="1.0"?>\n<Rules><Rule><Prefix>r&amp;d/&#252;&#xFC; &amp;lt;</Prefix><Days>30</Days></Rule><Rule/></Rules>';

test('character references are decoded once, and spaces stay', async () => {
  expect(findElements(await parseXml(`${DOCUMENT}\n`), 'Prefix')).toMatchObject([{ text: 'r&d/üü &lt;' }]);
});

test('a document that is cut anywhere is refused, because the rest may have had a rule', async () => {
  for (let length = 1; length < DOCUMENT.length; length += 1)
    await expect(parseXml(DOCUMENT.slice(0, length)), `${length}`).rejects.toMatchObject({ code: 'store-unavailable' });
});

test('a bucket without the document has no elements', async () => {
  expect((await parseXml('')).children).toEqual([]);
});
