import { expect, test } from 'vitest';
import { DAY_MS } from '../../../util/units.ts';
import { parseXml } from '../xml.ts';
import { deleteRulesOf, expiryOf, removesOldVersions } from './settings.ts';

const NOW = Date.parse('2026-06-01');
const rule = (condition: string, action = '<Delete/>'): string =>
  `<Rule>\n  <Action>${action}</Action>\n  <Condition>${condition}</Condition>\n</Rule>`;
const daysOf = async (xml: string): Promise<number> =>
  (expiryOf(deleteRulesOf(await parseXml(xml)), [{ key: 'r&d/ü/1.zst', size: 100 }], NOW).afterMs ?? NaN) / DAY_MS;

test.each([
  '',
  '<IsLive>true</IsLive>',
  '<MatchesPrefix>other/</MatchesPrefix><MatchesPrefix>r&amp;d/&#xFC;</MatchesPrefix>',
  '<MatchesSuffix>.zst</MatchesSuffix>',
  '<MatchesPrefix><![CDATA[r&d/]]></MatchesPrefix><!-- <IsLive>false</IsLive> -->',
  '<MatchesPrefix><Prefix>other/</Prefix><Prefix>r</Prefix></MatchesPrefix><MatchesSuffix><Suffix>.zst</Suffix></MatchesSuffix>',
  '<SizeAboveBytes>99</SizeAboveBytes><SizeBelowBytes>101</SizeBelowBytes>',
  '<CreatedBefore>2027-01-01</CreatedBefore>',
])('a rule with an age and %j expires a backup', async (condition) => {
  expect(await daysOf(rule(`<Age>30</Age>${condition}`))).toBe(30);
});

test.each([
  '<IsLive>false</IsLive>',
  '<NumberOfNewerVersions>1</NumberOfNewerVersions>',
  '<DaysSinceNoncurrentTime>1</DaysSinceNoncurrentTime>',
  '<DaysSinceCustomTime>1</DaysSinceCustomTime>',
  '<MatchesPrefix>other/</MatchesPrefix>',
  '<MatchesSuffix>.log</MatchesSuffix>',
  '<MatchesStorageClass>NEARLINE</MatchesStorageClass>',
  '<SizeAboveBytes>100</SizeAboveBytes>',
  '<CreatedBefore>2026-01-01</CreatedBefore>',
  '<NewCondition>1</NewCondition>',
  '<NewCondition/>',
  '<MatchesPrefix> r</MatchesPrefix>',
  '<MatchesPrefix>r&amp;amp;d</MatchesPrefix>',
])('a rule with %s explains no missing backup', async (condition) => {
  expect(await daysOf(rule(`<Age>30</Age>${condition}`))).toBeNaN();
});

test('the shortest age counts, but only of rules that delete', async () => {
  const others =
    rule('<Age>1</Age>', '<SetStorageClass>ARCHIVE</SetStorageClass>') + rule('<Age>2</Age>', '<AbortIncompleteMultipartUpload/>');
  expect(await daysOf(others + rule('<Age>90</Age>') + rule('<Age>60</Age>'))).toBe(60);
});

test.each([
  ['<Age>30</Age>', true],
  ['<IsLive>false</IsLive>', true],
  ['<DaysSinceNoncurrentTime>7</DaysSinceNoncurrentTime><MatchesPrefix>etcd</MatchesPrefix>', true],
  ['<DaysSinceNoncurrentTime>7</DaysSinceNoncurrentTime><MatchesPrefix>etcd/other</MatchesPrefix>', false],
  ['<Age>30</Age><IsLive>true</IsLive>', false],
  ['<IsLive>false</IsLive><NumberOfNewerVersions>2</NumberOfNewerVersions>', false],
])('a rule with %s removes the old versions of pruned backups: %s', async (condition, removes) => {
  expect(removesOldVersions(deleteRulesOf(await parseXml(rule(condition)))[0]!, 'etcd/')).toBe(removes);
});
