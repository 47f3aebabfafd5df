import { expect, test } from 'vitest';
import { seeded } from '../../test/support/random.ts';
import type { Step } from '../step.ts';
import { FINDINGS, type FindingCode } from '../telemetry/findings/findings.ts';
import { restoreDangerOf } from './assessment/protection.ts';
import { problemsOf } from './problems.ts';
import type { Finding } from './types.ts';

const START: Step = { title: 'start etcd', commands: ['systemctl start etcd'] };
const RECOVER: Step = { title: 'recover', commands: ['etcd-warden recover'], furtherWay: 'if it cannot be started' };
const BACK_UP: Step = { title: 'take a backup', commands: ['etcd-warden backup'] };
const OUTAGE: Finding = { code: 'no-quorum', measured: 'no member responds', steps: [START, RECOVER] };
const OLD: Finding = { code: 'too-old', measured: 'the newest backup is 9h old', steps: [BACK_UP] };
const AWAY: Finding = { code: 'store-unreachable', subject: 's3', measured: 'store s3 cannot be listed' };

const titlesOf = (steps: readonly Step[]): string[] => steps.map(({ title }) => title);

test('a cause on this host has the outage and the old backups as its consequences, and a last resort comes apart', () => {
  const stopped: Finding = { code: 'etcd-stopped', role: 'cause', measured: 'etcd.service is stopped', steps: [START, RECOVER] };
  expect(problemsOf([OLD, { ...OUTAGE, role: 'symptom' }, stopped])).toMatchObject([
    {
      headline: 'etcd is stopped',
      causes: ['etcd.service is stopped'],
      effects: ['the newest backup is 9h old', 'the cluster has no quorum'],
      steps: [START],
      furtherSteps: [RECOVER],
    },
  ]);
});

test('another backup is advised beside a store that is away only if no store has a recent one', () => {
  const stepsOf = (findings: Finding[]): string[] => problemsOf(findings).flatMap(({ steps }) => titlesOf(steps));
  expect(stepsOf([{ ...OLD, hasRecentCopy: true }, AWAY])).toEqual([expect.stringContaining('config check --connect')]);
  const behind: Finding = { code: 'copies-missing', subject: 's3', measured: 'store s3 lacks 9 backups' };
  expect(stepsOf([{ ...OLD, hasRecentCopy: true }, behind])).toEqual([expect.stringContaining('copy --missing')]);
  expect(stepsOf([OLD, AWAY])).toEqual(['take a backup']);
});

test('a problem has no step while a more urgent one is open', () => {
  const rolling: Finding = { code: 'quotas-differ', measured: 'm1 has less', steps: [{ title: 'restart m1', commands: [] }] };
  const down: Finding = { code: 'no-spare-member', subject: 'm2', measured: 'm2 is down', steps: [START] };
  expect(problemsOf([rolling, down]).map(({ steps }) => titlesOf(steps))).toEqual([['start etcd'], []]);
});

test('a full disk keeps its step during an outage, because etcd would exit again', () => {
  const full: Finding = { code: 'member-disk-low', measured: '2 MiB are free', steps: [{ title: 'make room', commands: [] }] };
  const outage: Finding = { code: 'no-quorum', measured: 'no member responds', steps: [START] };
  expect(problemsOf([full, outage]).map(({ steps }) => titlesOf(steps))).toEqual([['start etcd'], ['make room']]);
});

test('the remedy leads a finding that has only further steps', () => {
  const [problem] = problemsOf([{ code: 'quotas-differ', measured: 'm1 has less', steps: [RECOVER] }]);
  expect(titlesOf(problem!.steps)).toEqual(['set the same --quota-backend-bytes on all members']);
});

test('the same warning about two stores is one problem', () => {
  const findings = ['a', 'b'].map((subject): Finding => ({ code: 'shared-device', subject, measured: `${subject} shares it` }));
  expect(problemsOf(findings)).toMatchObject([{ headline: 'backups are on the same disk as etcd (a, b)', lasting: expect.any(String) }]);
});

test('only a warning that endangers no restore is cut to one line', () => {
  const lasting = Object.values(FINDINGS).filter((row) => row.lasting !== undefined);
  expect(lasting.filter(({ verdict, endangersRestore = 'no' }) => verdict !== 'warn' || endangersRestore !== 'no')).toEqual([]);
});

test('every finding appears once, a danger to a restore keeps its values, and the first problem has a step', () => {
  const codes = Object.keys(FINDINGS) as FindingCode[];
  const related: FindingCode[] = ['no-quorum', 'too-old', 'no-space', 'quota-near', 'store-missing', 'store-unreachable', 'store-refuses'];
  for (let seed = 0; seed < 500; seed += 1) {
    const random = seeded(seed);
    const findings = Array.from({ length: 1 + random.below(5) }, (_, index): Finding => {
      const pool = random.below(2) === 0 ? codes : related;
      return { code: pool[random.below(pool.length)]!, subject: [undefined, 'a', 'b'][random.below(3)], measured: `value ${index}` };
    });
    const problems = problemsOf(findings);
    const shown = problems.flatMap((problem) => [...problem.findings, ...problem.consequences]);
    expect(shown.map(({ measured }) => measured).toSorted(), `seed ${seed}`).toEqual(findings.map(({ measured }) => measured));

    const dangers = findings.filter((finding) => restoreDangerOf(finding) !== 'no' && finding.code !== 'backups-unknown');
    const sentences = problems.flatMap(({ causes, effects }) => [...causes, ...effects]);
    expect(sentences, `seed ${seed}`).toEqual(expect.arrayContaining(dangers.map(({ measured }) => measured)));
    expect(problems[0]!.steps, `seed ${seed}`).not.toEqual([]);
  }
});
