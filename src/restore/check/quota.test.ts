import { expect, test } from 'vitest';
import { clusterConfig } from '../../../test/support/daemon-fakes.ts';
import { freePorts } from '../../../test/support/network/ports.ts';
import { accessOf } from '../../etcd/client/access.ts';
import { checkQuotas } from './quota.ts';
import type { RestoredCheck, RestoredMember } from './types.ts';

test('a member that stops responding after its data was compared is not taken to fit its quota without a word', async () => {
  const [port] = await freePorts(1);
  const endpoint = `http://127.0.0.1:${port}`;
  const cluster = clusterConfig({ endpoints: [endpoint] });
  const members = [
    { name: 'm1', endpoint },
    { name: 'm2', endpoint: undefined },
  ] as RestoredMember[];
  const compared: RestoredCheck = { outcome: 'waiting', members, reasons: [], notes: [] };
  expect(await checkQuotas(compared, accessOf(cluster), cluster.maintenance.metrics, new AbortController().signal)).toEqual({
    ...compared,
    notes: ['the quota of m1 was not checked, because it has stopped responding'],
  });
});
