import { expect, test } from 'vitest';
import { memberLocation, memberNameOf, locationSuffix, WHERE_PHRASES } from './step.ts';

test('a host gets a preposition, and a complete phrase gets none', () => {
  const suffix = (where: string): string => locationSuffix({ title: 'stop', where, commands: [] });
  expect(suffix('wherever-1 (10.0.0.1)')).toBe(', on wherever-1 (10.0.0.1)');
  for (const phrase of Object.values(WHERE_PHRASES)) expect(suffix(phrase)).toBe(`, ${phrase}`);
});

test('the location of a member yields its name, with or without a host', () => {
  expect(['10.0.0.2', ''].map((host) => memberNameOf(memberLocation('m2', host)))).toEqual(['m2', 'm2']);
});
