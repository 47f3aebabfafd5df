import { expect, test } from 'vitest';
import { ABSENT, CONFIRMED, FINISHED, pod, STARTED, withData } from '../../../../test/support/recovery-model/pods/samples.ts';
import { rebuildOrder, undoOrder } from './progress.ts';

const PLAIN = { name: 'etcd', replicas: 3, deletesPvcs: false, hasGitOps: false };
const PODS = [withData(0), pod(1, ABSENT)];

test('a rebuild has only the steps that its StatefulSet needs', () => {
  expect(rebuildOrder(PLAIN, [withData(0)], { ...CONFIRMED, hasStores: false }).join(' ')).toBe(
    'stop-etcd restore start-etcd check record',
  );
  expect(rebuildOrder({ ...PLAIN, deletesPvcs: true, hasGitOps: true }, PODS, CONFIRMED).join(' ')).toBe(
    'pause-gitops keep-claims stop-etcd replace-claims restore copy start-etcd check record publish resume-gitops backup',
  );
});

test('once the new cluster may have served, no step stops it or replaces a PVC', () => {
  expect(rebuildOrder(PLAIN, PODS, STARTED)[0]).toBe('restore');
});

test.each([
  ['a finished run', FINISHED, 3, 'stop-etcd restore withdraw start-etcd'],
  ['a run without stores', { ...FINISHED, hasStores: false }, 3, 'stop-etcd restore start-etcd'],
  ['a run that has only stopped the pods', CONFIRMED, 0, 'stop-etcd restore start-etcd'],
  ['a run whose pods were started again', CONFIRMED, 3, ''],
  ['a run whose data is back', { ...FINISHED, done: ['undo-restore' as const] }, 0, 'withdraw start-etcd'],
  ['a run that is undone except in the stores', { ...FINISHED, state: 'undone' as const }, 0, 'withdraw'],
])('the undo of %s has only the steps that are needed', (_, run, replicas, steps) => {
  expect(
    undoOrder({ ...PLAIN, replicas }, run)
      .join(' ')
      .replaceAll('undo-', ''),
  ).toBe(steps);
});
