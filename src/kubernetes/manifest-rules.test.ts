import { expect, test } from 'vitest';
import { convertCrd } from './manifest-rules.ts';
import { Draft } from './manifest-draft.ts';
import type { JsonObject } from './types.ts';

const names = { plural: 'discounts', kind: 'Discount' };
const schema = { openAPIV3Schema: { type: 'object' } };

function converted(spec: JsonObject): unknown {
  const draft = new Draft({ apiVersion: 'apiextensions.k8s.io/v1beta1', kind: 'CustomResourceDefinition', spec });
  convertCrd(draft);
  expect(draft.data['apiVersion']).toBe('apiextensions.k8s.io/v1');
  return draft.data['spec'];
}

test('the shared settings of a stored CRD are copied to each version', () => {
  const versions = ['v1', 'v2'].map((name) => ({ name, served: true, storage: name === 'v1' }));
  const column = { name: 'Percent', type: 'number' };
  expect(
    converted({
      group: 'example.com',
      version: 'v1',
      names,
      scope: 'Namespaced',
      validation: schema,
      subresources: { status: {} },
      versions,
      additionalPrinterColumns: [{ ...column, JSONPath: '.spec.percent' }],
      conversion: { strategy: 'Webhook', webhookClientConfig: { url: 'https://127.0.0.1' }, conversionReviewVersions: ['v1'] },
      preserveUnknownFields: false,
    }),
  ).toEqual({
    group: 'example.com',
    names,
    scope: 'Namespaced',
    versions: versions.map((version) => ({
      ...version,
      schema,
      subresources: { status: {} },
      additionalPrinterColumns: [{ ...column, jsonPath: '.spec.percent' }],
    })),
    conversion: { strategy: 'Webhook', webhook: { clientConfig: { url: 'https://127.0.0.1' }, conversionReviewVersions: ['v1'] } },
  });
});

test('per-version schemas are kept, and a CRD without a schema gets one that allows everything', () => {
  const version = { name: 'v1', served: true, storage: true };
  expect(converted({ names, versions: [{ ...version, schema }] })).toEqual({ names, versions: [{ ...version, schema }] });
  const open = { openAPIV3Schema: { type: 'object', 'x-kubernetes-preserve-unknown-fields': true } };
  expect(converted({ names, version: 'v1' })).toEqual({ names, versions: [{ ...version, schema: open }] });
});
