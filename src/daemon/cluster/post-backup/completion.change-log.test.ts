import { expect, test } from 'vitest';
import { clusterConfig, fakeContext } from '../../../../test/support/daemon-fakes.ts';
import { ChangeLogTask } from './completion.ts';
import { taskContextOf } from './context.ts';

test('one join runs at a time, and its note about a store is logged once', async () => {
  const { context, jobs, lines } = fakeContext(0, () => [{ remark: { code: 'versioned', message: 'old versions stay' } }]);
  const config = clusterConfig({ changes: { ...clusterConfig().changes, keepMs: 60_000 } });
  const changeLog = new ChangeLogTask(taskContextOf(context, () => config));
  for (let run = 0; run < 2; run += 1) {
    changeLog.startJoin();
    changeLog.startJoin();
    await changeLog.running;
  }
  expect(jobs.kinds()).toEqual(['join', 'join']);
  expect(lines.map(({ message }) => message)).toEqual(['old versions stay']);
});
