import { describe, expect, test } from 'vitest';
import { defragOf, memberState, NOW_MS, planOf, roundOf, sightOf } from '../../../test/support/plans.ts';
import { recordedOutput, type RecordedOutput } from '../../../test/support/recorded-output.ts';
import { loadConfig } from '../../config/load.ts';
import { WardenError } from '../../errors.ts';
import type { MaintainRequest } from '../../maintenance/maintain.ts';
import type { Plan } from '../../maintenance/planner/types.ts';
import { CURE, type HandWork } from '../../maintenance/planner/way-out.ts';
import type { RoundResult, Sight } from '../../maintenance/types.ts';
import { silentLogger } from '../../telemetry/logger.ts';
import { render } from '../output/text.ts';
import type { Answer, Invocation } from '../verb.ts';
import { verb as compact } from '../verbs/compact.ts';
import { verb as defrag } from '../verbs/defrag.ts';
import { maintainByHand, type MaintenanceJobs } from './by-hand.ts';

interface Case {
  readonly plan?: Plan;
  readonly sight?: Sight;
  readonly round?: RoundResult | ((request: MaintainRequest, invocation: Invocation) => Promise<RoundResult>);
  readonly options?: Readonly<Record<string, unknown>>;
  /** The response to the prompt. Undefined means that there is no terminal. */
  readonly says?: boolean | WardenError;
  readonly json?: boolean;
  readonly signal?: AbortSignal;
}

type TextAnswer = Answer & { readonly text: string };

interface Ran {
  readonly answer: TextAnswer | WardenError;
  readonly output: RecordedOutput;
  readonly asked: string[];
  readonly maintained: MaintainRequest[];
}

async function ran(given: Case, work: HandWork = CURE): Promise<Ran> {
  const output = recordedOutput();
  const asked: string[] = [];
  const maintained: MaintainRequest[] = [];
  const loaded = loadConfig({ flags: {}, env: { HOME: '/home/user' }, uses: ['etcd'] });
  const invocation: Invocation = {
    arguments: [],
    options: given.options ?? {},
    loaded,
    output,
    json: given.json === true,
    ask:
      given.says === undefined
        ? undefined
        : (question) => {
            asked.push(question);
            return given.says instanceof WardenError ? Promise.reject(given.says) : Promise.resolve(given.says === true);
          },
    context: {
      config: loaded.config,
      logger: silentLogger,
      signal: given.signal ?? new AbortController().signal,
      progress: () => undefined,
      now: () => new Date(NOW_MS),
    },
  };
  const jobs: MaintenanceJobs = {
    preview: () => Promise.resolve({ sight: given.sight ?? sightOf(['m1', 'm2', 'm3']), plan: given.plan ?? planOf([defragOf('m2')]) }),
    maintain: (request, context) => {
      maintained.push(request);
      const round = given.round ?? roundOf('done');
      return typeof round === 'function' ? round(request, { ...invocation, context }) : Promise.resolve(round);
    },
  };
  try {
    const answer = await maintainByHand(invocation, work, jobs);
    return { answer: { ...answer, text: render(answer.text, Infinity) }, output, asked, maintained };
  } catch (error) {
    if (error instanceof WardenError) return { answer: error, output, asked, maintained };
    throw error;
  }
}

describe('before the first step', () => {
  test('shows the plan, and acts only after confirmation', async () => {
    const yes = await ran({ says: true });
    expect(yes.output.said.join('\n')).toMatch(/STEP +ACTION +MEMBER +PAUSE +GAIN +REASON\n +1 +defrag +m2 +1\.6s +600 MiB/);
    expect(yes.asked).toEqual(['defrag m2, pausing m2?']);
    expect(yes.maintained).toEqual([{ cluster: 'default', work: CURE, elected: false, byHand: true }]);
    const no = await ran({ says: false });
    expect(no.answer).toMatchObject({ code: 'refused', message: 'not confirmed; nothing was changed' });
    expect(no.maintained).toEqual([]);
  });

  test('refuses without a terminal, and with --json', async () => {
    for (const given of [{}, { says: true, json: true }]) {
      const { answer, maintained, asked } = await ran(given);
      expect(answer).toMatchObject({ code: 'refused', hint: 'check the plan with --dry-run, then add --yes' });
      expect({ maintained, asked }).toEqual({ maintained: [], asked: [] });
    }
  });

  test('with --yes, shows the plan without a prompt; with --quiet, shows nothing', async () => {
    const told = await ran({ options: { yes: true }, says: false });
    expect(told).toMatchObject({ asked: [], answer: { exitCode: 0 } });
    expect(told.output.said.join('\n')).toContain('defrag');
    expect((await ran({ options: { yes: true, quiet: true } })).output.said).toEqual([]);
  });

  test('under NOSPACE and with --yes, waits for an election to finish', async () => {
    const election = { rule: 'leader-unclear', member: undefined, message: 'voters name m1, m2 as leader' } as const;
    const plan = planOf([], { complete: false, noSpace: true, refusals: [election] });
    expect((await ran({ plan, options: { yes: true } })).maintained).toHaveLength(1);
    const down = { ...plan, refusals: [{ ...election, rule: 'member-down' as const }] };
    for (const given of [{ plan }, { plan: down, options: { yes: true } }, { plan: { ...plan, noSpace: false }, options: { yes: true } }]) {
      const { answer, maintained } = await ran(given);
      expect({ maintained, answer }).toMatchObject({ maintained: [], answer: { exitCode: 14 } });
    }
  });

  test('warns that pausing the only voter makes the cluster unavailable', async () => {
    const { output, asked } = await ran({ sight: sightOf(['m1']), plan: planOf([defragOf('m1', { leads: true })]), says: true });
    expect(output.said.join('\n').replaceAll('\n', ' ')).toContain(
      'warning: the whole cluster is unavailable for about 1.6s (m1): no writes, no reads, no lease renewals, because it has only one voter',
    );
    expect(asked).toEqual(['THE WHOLE CLUSTER WILL BE UNAVAILABLE (see above). defrag m1, pausing m1?']);
  });

  test('reports the outage even without a terminal', async () => {
    const { answer } = await ran({ sight: sightOf(['m1', 'm2']), plan: planOf([defragOf('m2'), defragOf('m1')]) });
    expect((answer as WardenError).message).toBe(
      'not confirmed: defrag m2 and 1 more step; the whole cluster is unavailable for about 1.6s (m2), then about 1.6s (m1): ' +
        'no writes, no reads, no lease renewals, because it needs 2 of 2 voters, and 2 are reachable',
    );
  });

  test('warns if a voter is down and a pause would break quorum', async () => {
    const sight = sightOf(['m1', 'm2', 'm3']);
    const members = sight.state.members.map((member) => (member.name === 'm3' ? memberState('m3', { reachable: false }) : member));
    const { output } = await ran({ sight: { ...sight, state: { ...sight.state, members } }, says: true });
    expect(output.said.join('\n').replaceAll('\n', ' ')).toContain('it needs 2 of 3 voters, and 2 are reachable');
  });

  test('warns that a paused leader blocks writes', async () => {
    const { output } = await ran({ plan: planOf([defragOf('m1', { leads: true })]), says: true });
    expect(output.said.join(' ').replaceAll('\n', ' ')).toContain(
      'the leader is defragmented, because no other voter can take over leadership',
    );
  });

  test('under NOSPACE, other commands suggest the recovery command, which also works while a daemon runs', async () => {
    const sight = sightOf(['m1', 'm2', 'm3'], { alarms: [{ type: 'NOSPACE', memberId: '2a' }] });
    const text = async (given: Case, work: HandWork): Promise<string> => ((await ran({ ...given, sight }, work)).answer as TextAnswer).text;
    const told =
      'This command does not clear the alarm\nhint: run `etcd-warden defrag --all --yes --no-coordinate`, which compacts, defragments and disarms';
    const worthwhile: HandWork = { kind: 'defrag', members: 'all', worthwhile: true, degraded: false, yes: true };
    for (const work of [worthwhile, { ...worthwhile, members: ['m1'], worthwhile: false }, { kind: 'compact', yes: true } as const]) {
      expect(await text({ plan: planOf([]) }, work)).toContain(told);
      expect(await text({ plan: planOf([]), options: { dryRun: true } }, work)).toContain(told);
      expect(await text({ options: { yes: true } }, work)).toContain(told);
    }
    expect(await text({ plan: planOf([]) }, CURE)).not.toContain(told);
  });

  test('warns before the prompt if NOSPACE will remain active', async () => {
    const sight = sightOf(['m1', 'm2', 'm3'], { alarms: [{ type: 'NOSPACE', memberId: '2a' }] });
    const told = 'warning: NOSPACE remains active after these steps';
    const half = planOf([defragOf('m2')]);
    expect((await ran({ sight, plan: half, says: true })).output.said.join('\n')).toContain(told);
    expect(((await ran({ sight, plan: half, options: { dryRun: true } })).answer as TextAnswer).text).toContain(told);
    const whole = planOf([defragOf('m2'), { kind: 'disarm', members: ['2a'], orphans: false, why: 'every member is below 80 %' }]);
    expect((await ran({ sight, plan: whole, says: true })).output.said.join('\n')).not.toContain(told);
    expect((await ran({ plan: half, says: true })).output.said.join('\n')).not.toContain(told);
  });

  test('notes that --degraded has no effect without NOSPACE', async () => {
    const degraded: HandWork = { kind: 'defrag', members: 'all', worthwhile: false, degraded: true, yes: true };
    const told = 'note: --degraded has no effect';
    expect((await ran({ says: true }, degraded)).output.said.join('\n')).toContain(told);
    expect(((await ran({ options: { dryRun: true } }, degraded)).answer as TextAnswer).text).toContain(told);
    const sight = sightOf(['m1', 'm2', 'm3'], { alarms: [{ type: 'NOSPACE', memberId: '2a' }] });
    expect((await ran({ sight, says: true }, degraded)).output.said.join('\n')).not.toContain(told);
  });

  test('warns if very little history is kept', async () => {
    const plan = planOf([{ kind: 'compact', revision: '4000', why: 'asked' }]);
    const told = async (revisions: number): Promise<string> =>
      (await ran({ plan, says: true }, { kind: 'compact', keep: { revisions }, yes: true })).output.said.join(' ').replaceAll('\n', ' ');
    expect(await told(999)).toContain('slow watches and paginated lists will have to restart');
    expect(await told(1000)).not.toContain('have to restart');
  });

  test('an interrupted prompt reports that no step was started', async () => {
    const stopped = new WardenError('interrupted', 'stopped by SIGINT', { hint: 'of a backup' });
    const { answer, maintained } = await ran({ says: stopped, signal: AbortSignal.abort(stopped) });
    expect(answer).toMatchObject({ code: 'interrupted', message: 'stopped by SIGINT; no further step was started' });
    expect(maintained).toEqual([]);
  });

  test('does not report an alarm that it has just disarmed', async () => {
    const disarmed = planOf([], {
      refusals: [{ rule: 'not-armed', member: undefined, message: 'no NOSPACE alarm is active' }],
    });
    const text = async (round: RoundResult): Promise<string> => ((await ran({ round, options: { yes: true } })).answer as TextAnswer).text;
    expect(await text({ ...roundOf('done'), plan: disarmed })).not.toContain('skipped');
    expect(await text({ ...roundOf('nothing'), plan: disarmed })).toContain('skipped (not-armed)');
  });

  test('exits with code 0 if nothing is due, 14 after a refusal, and 11 if another process holds the lock', async () => {
    const nothing = await ran({ plan: planOf([]) });
    expect(nothing.answer).toMatchObject({ exitCode: 0, json: { outcome: 'nothing', actions: [] } });
    expect((nothing.answer as TextAnswer).text).toBe('cluster default: nothing to do\nskipped (not-needed): no threshold is crossed');
    const refusal = { rule: 'member-down' as const, member: 'm3', message: 'm3 does not respond', hint: 'replace it, or --degraded' };
    const down = await ran({ plan: planOf([], { complete: false, refusals: [refusal, { ...refusal, rule: 'no-quorum', member: 'm2' }] }) });
    expect((down.answer as TextAnswer).exitCode).toBe(14);
    expect((down.answer as TextAnswer).text.split('\n')).toEqual([
      'cluster default: REFUSED',
      'refused (member-down): m3 does not respond',
      'refused (no-quorum): m2: m3 does not respond',
      'hint: replace it, or --degraded',
    ]);
    const many = ['m10', 'm2'].map((member) => ({ ...refusal, rule: 'member-slow' as const, member, message: `${member} is slow` }));
    const sorted = await ran({ plan: planOf([], { complete: false, refusals: [many[0]!, refusal, many[1]!] }) });
    expect((sorted.answer as TextAnswer).text.match(/m\d+ (is slow|does)/g)).toEqual(['m2 is slow', 'm10 is slow', 'm3 does']);
    const locked = await ran({ plan: planOf([], { complete: false, refusals: [{ ...refusal, rule: 'lock-elsewhere' }] }) });
    expect((locked.answer as TextAnswer).exitCode).toBe(11);
  });
});

describe('--dry-run', () => {
  test('shows the settle time between members, unless the cluster accepts no writes', async () => {
    const steps = ['m1', 'm2', 'm3'].map((name) => defragOf(name));
    const text = async (plan: Plan): Promise<string> => ((await ran({ plan, options: { dryRun: true } })).answer as TextAnswer).text;
    expect(await text(planOf(steps))).toContain(
      'note: the command waits between members for the cluster to settle, 1m in total (--settle)',
    );
    expect(await text(planOf(steps.slice(0, 1)))).not.toContain('to settle');
    expect(await text(planOf(steps, { noSpace: true }))).not.toContain('to settle');
  });

  test('shows every step and every rule, and changes nothing', async () => {
    const plan = planOf(
      [
        { kind: 'compact', revision: '4000', why: 'keeps 1000 revisions' },
        { kind: 'await-compaction', members: ['2a', '3a'] },
        defragOf('m2'),
        { kind: 'move-leader', from: '1a', to: '2a', why: 'm1 is next' },
        { kind: 'disarm', members: ['1a', '99'], orphans: true, why: 'every member is below 80 %' },
      ],
      {
        noSpace: true,
        gates: [
          { rule: 'foreign-snapshot', member: 'm2', verdict: 'unchecked', message: 'no metrics' },
          { rule: 'single-member', member: undefined, verdict: 'passed', message: 'three voters' },
        ],
        refusals: [{ rule: 'learner', member: 'm4', message: 'etcd refuses it', hint: 'promote it' }],
        againMs: NOW_MS,
      },
    );
    const sight = sightOf(['m1', 'm2', 'm3']);
    const blind = {
      ...memberState('m2'),
      gauges: undefined,
      gaugesError: 'connection refused',
      rate: { bytesPerSecond: 200e6, learned: false },
    };
    const members = sight.state.members.map((member) => (member.name === 'm2' ? blind : member));
    const { answer, maintained, asked } = await ran({
      plan,
      sight: { notes: ['a note', 'the metrics of m2 cannot be read: connection refused'], state: { ...sight.state, members } },
      options: { dryRun: true },
      says: true,
    });
    expect({ maintained, asked }).toEqual({ maintained: [], asked: [] });
    expect((answer as TextAnswer).text.split('\n')).toEqual([
      'cluster default (abcd): NOSPACE is active; this command would do the following',
      'STEP  ACTION            MEMBER    PAUSE     GAIN  REASON',
      '   1  compact           -             -        -  to revision 4000: keeps 1000 revisions',
      '   2  await-compaction  m2, m3        -        -  a compaction is still running',
      '   3  defrag            m2         1.6s  600 MiB  67 % of it is free',
      '   4  move-leader       m1 -> m2      -        -  m1 is next',
      '   5  disarm            m1, 99        -        -  every member is below 80 %',
      'note: the predicted pause of m2 assumes 191 MiB/s: no defragmentation of 8.00 MiB or more has been measured yet',
      'note: some rules were not checked, because the metrics of m2 cannot be read: connection refused',
      'note: a note',
      'skipped (learner): m4: etcd refuses it',
      'hint: promote it',
      '',
      'VERDICT    RULE              MEMBER  REASON',
      'unchecked  foreign-snapshot  m2      no metrics',
      'passed     single-member     -       three voters',
    ]);
    expect(answer).toMatchObject({
      exitCode: 0,
      json: {
        cluster: 'default',
        clusterId: 'abcd',
        dryRun: true,
        outcome: 'planned',
        plan: {
          noSpace: true,
          complete: false,
          again: '2026-11-22T12:00:00.000Z',
          steps: [
            { action: 'compact', members: [], revision: '4000', predictedMs: null },
            { action: 'await-compaction', members: ['m2', 'm3'] },
            { action: 'defrag', members: ['m2'], predictedMs: 1573, gainBytes: 629_145_600, leads: false },
            { action: 'move-leader', members: ['m1', 'm2'] },
            { action: 'disarm', members: ['m1', '99'] },
          ],
        },
        members: [
          { name: 'm1', leader: true },
          { name: 'm2', metricsError: 'connection refused' },
          { name: 'm3', leader: false },
        ],
      },
    });
  });

  test('warns about rules that confirmation overrides', async () => {
    const plan = planOf([defragOf('m2')], {
      gates: [
        { rule: 'kubernetes-compacts', member: undefined, verdict: 'overridden', message: 'Kubernetes compacts it' },
        { rule: 'version-hazard', member: 'm2', verdict: 'warned', message: 'etcd 3.5.13 loses events' },
      ],
    });
    const warnings = /warning: kubernetes-compacts: Kubernetes compacts it\nwarning: version-hazard: m2: etcd 3.5.13 loses events/;
    const { answer } = await ran({ plan, options: { dryRun: true } });
    expect((answer as TextAnswer).text).toMatch(warnings);
    expect((answer as TextAnswer).text).toMatch(/\n\nrules marked `overridden` need your confirmation, or --yes$/);
    const said = await ran({ plan, options: { dryRun: true, yes: true } });
    expect((said.answer as TextAnswer).text).not.toContain('need your confirmation');
    expect((await ran({ plan, says: true })).output.said.join('\n')).toMatch(warnings);
  });

  test('exits with code 0 if nothing is due, and 14 after a refusal', async () => {
    const options = { dryRun: true };
    expect((await ran({ options, plan: planOf([]) })).answer).toMatchObject({ exitCode: 0, json: { outcome: 'nothing' } });
    expect((await ran({ options, plan: planOf([], { complete: false }) })).answer).toMatchObject({
      exitCode: 14,
      json: { outcome: 'refused' },
    });
  });
});

describe('the result', () => {
  const actions = [
    { action: 'compact' as const, member: undefined, tookMs: 1200, revision: '4000', message: 'history up to revision 4000 is gone' },
    {
      action: 'defrag' as const,
      member: 'm2',
      tookMs: 2000,
      predictedMs: 1573,
      beforeBytes: 900_000_000,
      afterBytes: 300_000_000,
      message: 'x',
    },
  ];
  const yes = { yes: true };

  test('shows each action with its duration and sizes, and the total', async () => {
    const { answer } = await ran({
      options: yes,
      round: roundOf('done', { actions, plan: planOf([], { refusals: [{ rule: 'done', member: undefined, message: 'all done' }] }) }),
    });
    expect((answer as TextAnswer).text.split('\n')).toEqual([
      'ACTION   MEMBER  TOOK  PREDICTED   BEFORE    AFTER    FREED  RESULT',
      'compact  -       1.2s          -        -        -        -  history up to revision 4000 is gone',
      'defrag   m2      2.0s       1.6s  858 MiB  286 MiB  572 MiB',
      'cluster prod: done; 1 member defragmented, 572 MiB freed',
    ]);
    expect(answer).toMatchObject({
      exitCode: 0,
      json: { dryRun: false, outcome: 'done', actions: [{ reclaimedBytes: null }, { reclaimedBytes: 600_000_000, revision: null }] },
    });
  });

  test('reports NOSPACE recovery, and the members that needed no defragmentation', async () => {
    const refusals = [
      { rule: 'done', member: undefined, message: 'NOSPACE was cleared in this round' },
      { rule: 'not-needed', member: 'm3', message: 'm3 is below 80 % of its quota already' },
    ] as const;
    const disarm = { action: 'disarm' as const, member: undefined, tookMs: 10, message: 'disarmed' };
    const { answer } = await ran({
      options: yes,
      round: roundOf('done', { actions: [...actions, disarm], plan: planOf([], { refusals }) }),
    });
    const { text } = answer as TextAnswer;
    expect(text).toContain('cluster prod: done; 1 member defragmented, 572 MiB freed; NOSPACE disarmed\n');
    expect(text).toMatch(/skipped.*m3 is below 80 % of its quota already/);
  });

  test('a failure exits with the code of its error', async () => {
    const failure = { code: 'no-quorum', message: 'the leader was lost', hint: 'look at status' };
    const { answer } = await ran({ options: yes, round: roundOf('failed', { actions, failure }) });
    expect((answer as TextAnswer).text.split('\n').slice(-3)).toEqual([
      'cluster prod: STOPPED after an unexpected result; 1 member defragmented, 572 MiB freed',
      'no-quorum: the leader was lost',
      'hint: look at status',
    ]);
    expect(answer).toMatchObject({ exitCode: 1, json: { failure } });
    const code = async (name: string): Promise<unknown> =>
      (
        (await ran({ options: yes, round: roundOf('failed', { failure: { code: name, message: 'x', hint: undefined } }) }))
          .answer as TextAnswer
      ).exitCode;
    expect([await code('locked'), await code('interrupted'), await code('surprise')]).toEqual([11, 130, 1]);
  });

  test('a refusal during the round exits with code 14', async () => {
    const plan = planOf([], { complete: false, refusals: [{ rule: 'member-lagging', member: 'm3', message: 'behind by 9000' }] });
    const { answer } = await ran({ options: yes, round: roundOf('refused', { actions, plan }) });
    expect((answer as TextAnswer).exitCode).toBe(14);
    expect((answer as TextAnswer).text).toMatch(/cluster prod: REFUSED; .*\nrefused \(member-lagging\): m3: behind by 9000$/);
  });

  test('an interruption names the paused member', async () => {
    const stopped = new WardenError('interrupted', 'stopped by SIGINT');
    async function interruptedAt(step: string): Promise<Answer | WardenError> {
      const controller = new AbortController();
      return (
        await ran({
          options: yes,
          signal: controller.signal,
          round: (_request, { context }) => {
            context.progress({ step: 'look' });
            context.progress({ step, subject: 'm2' });
            controller.abort(stopped);
            return Promise.reject(stopped);
          },
        })
      ).answer;
    }
    expect(await interruptedAt('defrag')).toMatchObject({
      exitCode: 130,
      message: 'stopped by SIGINT during the defragmentation of m2, which may still be unresponsive',
    });
    expect(await interruptedAt('settle')).toMatchObject({ exitCode: 130, message: 'stopped by SIGINT; no further step was started' });
  });

  test('other errors are passed through', async () => {
    const round = (): Promise<RoundResult> => Promise.reject(new WardenError('permission-denied', 'root is needed'));
    expect((await ran({ options: yes, round })).answer).toMatchObject({ code: 'permission-denied' });
  });
});

describe('flags', () => {
  const work = async ({ run }: typeof defrag, options: Record<string, unknown>): Promise<unknown> =>
    run({ options } as unknown as Invocation).catch((error: unknown) => error);

  test('--all does not work with --member', async () => {
    expect(await work(defrag, { all: true, member: ['m1'] })).toMatchObject({ code: 'usage' });
  });

  test.each(['0', 'all', '-5', '10 minutes', ''])('--keep rejects %j', async (keep) => {
    expect(await work(compact, { keep })).toMatchObject({ code: 'usage', message: expect.stringContaining('10000') as unknown });
  });
});
