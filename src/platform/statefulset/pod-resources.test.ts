import { expect, test } from 'vitest';
import { cpuShareOf, temporaryResourcesOf } from './pod-resources.ts';

const quota = (hard: string, used: string) => ({ status: { hard: { 'limits.cpu': hard }, used: { 'limits.cpu': used } } });
const resources = { requests: { cpu: '500m', memory: '256Mi' }, limits: { cpu: '1', memory: '512Mi' } };

test('the pods share what the tightest quota leaves, down to a minimum', () => {
  expect(cpuShareOf([quota('1k', '2'), quota('3', '1500m')], 4)).toBe(375);
  expect(cpuShareOf([quota('3', '4')], 4)).toBe(100);
});

test('quotas on other resources or for other pods do not count', () => {
  expect(cpuShareOf([{ status: { hard: { pods: '9' } } }, { ...quota('1', '1'), spec: { scopes: ['Terminating'] } }], 4)).toBeUndefined();
});

test('a share lowers the CPU limit and the request, and raises neither', () => {
  expect(temporaryResourcesOf({ resources }, { reservesResources: true, cpuShare: 375 })).toEqual({
    requests: { cpu: '375m', memory: '256Mi' },
    limits: { cpu: '375m', memory: '512Mi' },
  });
  expect(temporaryResourcesOf({ resources }, { reservesResources: true, cpuShare: 4000 })).toEqual(resources);
});
