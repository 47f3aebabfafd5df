import dns from 'node:dns';
import { expect, onTestFinished, test, vi } from 'vitest';
import { findFamilyMismatch } from './address-family.ts';

test.each([
  { ofName: 4, ofHost: 6, sentence: 's3.test has only an IPv4 address, and this host has only IPv6' },
  { ofName: 6, ofHost: 4, sentence: 's3.test has only an IPv6 address, and this host has only IPv4' },
  { ofName: 4, ofHost: 4, sentence: undefined },
  { ofName: undefined, ofHost: 6, sentence: undefined },
])('a name of family $ofName on a host of family $ofHost is explained as: $sentence', async ({ ofName, ofHost, sentence }) => {
  const lookup = vi.spyOn(dns.promises, 'lookup').mockImplementation(async (_, options?: dns.LookupOptions) => {
    const isFiltered = options?.hints === dns.ADDRCONFIG && ofName !== ofHost;
    if (ofName === undefined || isFiltered) throw new Error('not found');
    return { address: '', family: ofName };
  });
  onTestFinished(() => lookup.mockRestore());
  expect(await findFamilyMismatch('getaddrinfo ENOTFOUND s3.test', new AbortController().signal)).toBe(sentence);
});
