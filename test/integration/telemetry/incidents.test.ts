// @programs etcd-3.6 versitygw prometheus alertmanager
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test, type TestContext } from 'vitest';
import { variants } from '../../../tools/programs.ts';
import type { DrillResult, Outcome } from '../../support/incidents/outcome.ts';
import { routeIncident } from '../../support/incidents/routing.ts';
import type { ScenarioName } from '../../support/incidents/scenarios.ts';
import { startProcess } from '../../support/processes.ts';
import { temporaryDirectory } from '../../support/watchdog.ts';
import { canMount } from '../store/run-child.ts';

type Incident = readonly [name: ScenarioName, alerts: readonly string[], notifications: readonly string[], pages?: 2];

const DRILL = join(import.meta.dirname, '../../support/incidents/main.ts');
/** Garbage collection would otherwise take a sixth of the time. */
const LARGE_HEAP = ['--min-semi-space-size=16', '--initial-old-space-size=256', '--single-threaded-gc'];
const OPTIONS = { timeout: 15 * 60_000 };
const SILENCE: Outcome = { alerts: [], notifications: [], endedEarly: [], leftOpen: [], noise: [] };

const NO_LEADER = ['EtcdInsufficientMembers', 'EtcdNoLeader'];

const INCIDENTS = variants<Incident>(
  [
    ['the daemon is stopped', ['EtcdWardenGone'], []],
    ['all members are down', [...NO_LEADER, 'EtcdWardenNoQuorum'], ['backup-failed', 'no-quorum'], 2],
  ],
  [
    ['the quorum is lost', [...NO_LEADER, 'EtcdWardenNoQuorum'], ['backup-failed', 'no-quorum'], 2],
    ['a member is down', ['EtcdDoctorNoSpareMember'], ['no-spare-member']],
    ['the bucket is down', ['EtcdWardenBackupTooOld'], ['backup-failed', 'store-unreachable', 'too-old']],
    ['the key of the bucket is wrong', ['EtcdWardenBackupTooOld'], ['backup-failed', 'store-unreachable', 'too-old']],
    ['the disk of the store is full', ['EtcdWardenDiskFull'], ['backup-failed']],
    ['the database is full', ['EtcdNoSpace', 'EtcdWardenQuotaNear'], ['live-data-grows', 'no-space', 'quota-near']],
    ['the cluster is emptied', ['EtcdDoctorWritesLeftBehind'], ['generation-unaccepted', 'writes-left-behind']],
  ],
);

const QUIET_CASES = variants<ScenarioName>(
  [],
  ['the members restart one by one', 'the daemon restarts', 'a standby takes over', 'the schedule is daily'],
);

/** @returns the results, and the log of the affected daemons */
async function runScenario(name: ScenarioName, { skip }: TestContext): Promise<{ readonly results: DrillResult[]; readonly log: string }> {
  const needsMount = name === 'the disk of the store is full';
  if (needsMount && !canMount) skip('this user may not mount file systems');
  const file = join(temporaryDirectory('outcome'), 'outcome.json');
  const args = [...LARGE_HEAP, DRILL, name, file];
  const drill = needsMount ? startProcess('unshare', ['-rm', process.execPath, ...args]) : startProcess(process.execPath, args);
  const { code } = await drill.exited;
  const log = drill.output();
  expect(code, log).toBe(0);
  return { results: JSON.parse(readFileSync(file, 'utf8')) as DrillResult[], log };
}

test.for(INCIDENTS)(
  'if %s, the person on call is paged once or twice, and hears of it until it is repaired',
  OPTIONS,
  async ([name, alerts, notifications, pageCount = 1], context) => {
    const { results, log } = await runScenario(name, context);
    for (const { outcome, batches } of results) {
      expect(outcome, log).toEqual({ ...SILENCE, alerts, notifications });
      const { pages, mutedElsewhere } = await routeIncident(batches);
      expect(pages).toHaveLength(pageCount);
      expect(mutedElsewhere).toEqual([]);
    }
  },
);

test.for(QUIET_CASES)('if %s, nothing is sent', OPTIONS, async (name, context) => {
  const { results, log } = await runScenario(name, context);
  for (const { outcome } of results) expect(outcome, log).toEqual(SILENCE);
});
