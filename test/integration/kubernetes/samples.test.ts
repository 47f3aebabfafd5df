// @programs kubernetes-samples
/** Compares our decoder and our YAML with those of the pinned Kubernetes release. */
import { expect, test } from 'vitest';
import { decodeStored } from '../../../src/kubernetes/decode.ts';
import { yamlOf } from '../../../src/kubernetes/yaml.ts';
import { readSamples } from '../../support/kubernetes/samples.ts';

const samples = await readSamples();

test('a stored object of every kind equals its JSON', () => {
  expect(samples.length).toBeGreaterThan(100);
  for (const { name, stored, json } of samples) {
    const decoded = decodeStored(stored);
    expect(decoded, name).toMatchObject({ encoding: 'protobuf', unknown: [] });
    expect(decoded, name).toHaveProperty('data', json);
  }
});

test('an object of every kind is printed as kubectl prints it', () => {
  expect(samples.length).toBeGreaterThan(100);
  for (const { name, json, yaml } of samples) expect(yamlOf(json), name).toBe(yaml);
});
