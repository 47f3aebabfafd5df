import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { decodeStored } from './decode.ts';
import type { Json } from './types.ts';

const SAMPLES = join(import.meta.dirname, '../../../shared/kubernetes-samples');

test('every sample of a stored object equals its JSON', ({ skip }) => {
  if (!existsSync(SAMPLES)) {
    process.stderr.write('skipped: the Kubernetes object samples are not in ../shared/kubernetes-samples\n');
    skip('the samples are missing');
  }
  const names = readdirSync(SAMPLES).filter((name) => name.endsWith('.pb'));
  expect(names.length).toBeGreaterThan(100);
  for (const name of names) {
    const stored = decodeStored(readFileSync(join(SAMPLES, name)));
    const expected = JSON.parse(readFileSync(join(SAMPLES, name.replace(/pb$/, 'json')), 'utf8')) as Json;
    expect(stored, name).toMatchObject({ encoding: 'protobuf', unknown: [] });
    expect(stored, name).toHaveProperty('data', expected);
  }
});
