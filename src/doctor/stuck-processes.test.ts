import { expect, test } from 'vitest';
import { evaluateStuckProcesses } from './stuck-processes.ts';

const MINUTE = 60_000;

test('a hung disk is reported with the processes blocked on it, and a process whose disk is unknown with all of its stores', () => {
  const probe = { pid: 7, verb: 'probe', cluster: '', stores: ['/mnt/a'], sinceMs: 0 };
  const backup = { pid: 8, verb: 'backup', cluster: 'prod', stores: ['/mnt/a'], sinceMs: MINUTE };
  const other = { pid: 9, verb: 'others', cluster: '', stores: ['/mnt/b', '/mnt/c'], sinceMs: MINUTE };
  expect(evaluateStuckProcesses([probe, backup, other], 5 * MINUTE)).toEqual([
    {
      code: 'store-hangs',
      subject: '/mnt/a',
      measured: 'the disk of /mnt/a has not responded for 5m; process 8 (backup of prod) cannot be killed',
    },
    {
      code: 'store-hangs',
      subject: '/mnt/b or /mnt/c',
      measured: 'process 9 (others) cannot be killed, and may be blocked on /mnt/b or /mnt/c',
    },
  ]);
  expect(evaluateStuckProcesses([], 0)).toEqual([]);
});
