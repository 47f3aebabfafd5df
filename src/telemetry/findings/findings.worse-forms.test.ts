import { expect, test } from 'vitest';
import { type FindingCode, FINDINGS, isWorseForm } from './findings.ts';

const CODES = Object.keys(FINDINGS) as FindingCode[];
const PAIRS = CODES.flatMap((milder) => CODES.filter((code) => isWorseForm(code, milder)).map((worse) => ({ milder, worse })));

test('no two findings are worse forms of each other, which would keep both open', () => {
  expect(PAIRS.filter(({ milder, worse }) => isWorseForm(milder, worse))).toEqual([]);
});

test('a worse form has no milder verdict', () => {
  expect(PAIRS.filter(({ milder, worse }) => FINDINGS[milder].verdict === 'bad' && FINDINGS[worse].verdict === 'warn')).toEqual([]);
});

test('a problem can skip a form', () => {
  expect(PAIRS).toContainEqual({ milder: 'certificate-expires-soon', worse: 'certificate-expired' });
});
