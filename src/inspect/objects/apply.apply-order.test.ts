import { describe, expect, test } from 'vitest';
import type { JsonObject, StoredObject } from '../../kubernetes/types.ts';
import { isSkippedOnApply, rankOf } from './apply.ts';

test('dependencies come first, and kinds that can reject other objects come last', () => {
  const kinds = [
    'ValidatingWebhookConfiguration',
    'Discount',
    'Deployment',
    'ConfigMap',
    'CustomResourceDefinition',
    'Namespace',
    'Service',
  ];
  expect(kinds.toSorted((a, b) => rankOf(a) - rankOf(b))).toEqual([
    'Namespace',
    'CustomResourceDefinition',
    'ConfigMap',
    'Service',
    'Deployment',
    'Discount',
    'ValidatingWebhookConfiguration',
  ]);
});

describe('objects that Kubernetes recreates or that have finished', () => {
  const object = (kind: string, data: JsonObject = {}, apiVersion = 'v1'): StoredObject => ({
    apiVersion,
    kind,
    namespace: 'shop',
    name: 'web',
    encoding: 'protobuf',
    unknown: [],
    data,
  });
  const ownedBy = (apiVersion: string, kind = 'X'): JsonObject => ({
    metadata: { ownerReferences: [{ apiVersion, kind, name: 'x', controller: true }] },
  });

  test.each([
    object('Event'),
    object('PersistentVolumeClaim', ownedBy('v1', 'Pod')),
    object('ReplicaSet', ownedBy('apps/v1'), 'apps/v1'),
    object('Job', { status: { conditions: [{ type: 'Complete', status: 'True' }] } }, 'batch/v1'),
    object('Pod', { status: { phase: 'Succeeded' } }),
    { ...object('ConfigMap'), name: 'kube-root-ca.crt' },
    object('EndpointSlice', { metadata: { labels: { 'endpointslice.kubernetes.io/managed-by': 'endpointslice-controller.k8s.io' } } }),
  ])('include a $kind', (each) => expect(isSkippedOnApply(each)).toBe(true));

  test.each([
    object('Pod', { status: { phase: 'Running' } }),
    object('Job', {}, 'batch/v1'),
    object('Secret', ownedBy('cert-manager.io/v1')),
    object('Secret', ownedBy('apps/v1', 'Deployment')),
    object('Secret', ownedBy('v1', 'Pod')),
    object('ConfigMap', ownedBy('apps/v1', 'Deployment')),
    object('PersistentVolumeClaim', ownedBy('apps/v1', 'StatefulSet')),
    object('Node', {}, 'longhorn.io/v1beta2'),
    object('EndpointSlice'),
    object('Endpoints'),
  ])('do not include every $kind', (each) => expect(isSkippedOnApply(each)).toBe(false));
});
