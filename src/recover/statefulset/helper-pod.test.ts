import { expect, test, vi } from 'vitest';
import { mountErrorOf, withinQuota } from './helper-pod.ts';

const assigned = { spec: { nodeName: 'n2' }, status: { phase: 'Pending' } } as const;
const admitted = { ...assigned, status: { ...assigned.status, startTime: '2026-11-22T10:00:00Z' } };

test.each([
  ['its node does not report', assigned, [], false],
  ['it still waits for a volume or an image; the kubelet log on n2', admitted, [], true],
  ['wrong fs type', admitted, [{ message: 'wrong fs type' }], true],
  ['was deleted', undefined, [], false],
])('a helper pod that does not start is blamed on its node only if the kubelet is silent: %s', (reason, pod, warnings, isNodeUp) => {
  expect(mountErrorOf('helper', pod, warnings)).toMatchObject({ message: expect.stringContaining(reason), isNodeUp });
});

test('the creation of a pod is retried for a full quota, and for nothing else', async () => {
  const create = vi
    .fn<() => Promise<string>>()
    .mockRejectedValueOnce(new Error('exceeded quota: compute'))
    .mockRejectedValue(new Error('violates PodSecurity'));
  await expect(withinQuota(create, new AbortController().signal)).rejects.toThrow('violates PodSecurity');
  expect(create).toHaveBeenCalledTimes(2);
});
