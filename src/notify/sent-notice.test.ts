import { hostname } from 'node:os';
import { expect, test } from 'vitest';
import { clusterConfig, daemonConfig } from '../../test/support/daemon-fakes.ts';
import { detectHost, withHost } from './sent-notice.ts';

const POD = { KUBERNETES_SERVICE_HOST: '10.96.0.1' };

test('a pod is named by its node, and a host by its name', () => {
  expect(detectHost({ ...POD, NODE_NAME: 'n1' })).toEqual({ label: 'node n1', isStable: true });
  expect(detectHost(POD)).toEqual({ label: `host ${hostname()}`, isStable: false });
  expect(detectHost({ NODE_NAME: 'n1' })).toEqual({ label: `host ${hostname()}`, isStable: true });
});

test('a problem names the host only if hosts can differ in it', () => {
  const codes = ['too-old', 'cluster-unreachable', 'no-space', 'backup-failed'];
  const conditions = codes.map((code) => ({ cluster: 'prod', code, severity: 'critical' as const, text: code }));
  const textsWith = (stores: string[]): string[] => {
    const config = daemonConfig('/state', [clusterConfig({ backup: { stores } })]);
    return withHost(conditions, { label: 'node n1', isStable: true }, config).map(({ text }) => text);
  };
  expect(textsWith(['local'])).toEqual(['on node n1: too-old', 'on node n1: cluster-unreachable', 'no-space', 'on node n1: backup-failed']);
  expect(textsWith(['bucket'])).toEqual(['too-old', 'on node n1: cluster-unreachable', 'no-space', 'on node n1: backup-failed']);
});
