import { describe, expect, test } from 'vitest';
import { fullCluster, TIDY } from '../../../test/support/maintenance/planner.ts';
import { defragOf, memberState, NOW_MS, planOf, roundOf, observationOf } from '../../../test/support/maintenance/plans.ts';
import { recordedOutput, type RecordedOutput } from '../../../test/support/recorded-output.ts';
import { loadConfig } from '../../config/load/load.ts';
import { WardenError } from '../../errors.ts';
import type { Plan } from '../../maintenance/planner/types.ts';
import { RECOVERY, type ManualWork } from '../../maintenance/planner/plan.ts';
import type { MaintainRequest, Observation, RoundResult } from '../../maintenance/types.ts';
import { silentLogger } from '../../telemetry/logger.ts';
import { render } from '../output/text.ts';
import type { CommandResult, Invocation } from '../command.ts';
import { definition as compact } from '../commands/cluster/compact.ts';
import { definition as defrag } from '../commands/cluster/defrag.ts';
import { runManualMaintenance, type MaintenanceJobs } from './manual-maintenance.ts';

interface Case {
  readonly plan?: Plan;
  readonly observation?: Observation;
  readonly round?: RoundResult | ((request: MaintainRequest, invocation: Invocation) => Promise<RoundResult>);
  readonly options?: Readonly<Record<string, unknown>>;
  /** The response to the prompt. Undefined means that there is no terminal. */
  readonly response?: boolean | WardenError;
  readonly json?: boolean;
  readonly signal?: AbortSignal;
}

type TextResult = CommandResult & { readonly text: string };

interface RunResult {
  readonly result: TextResult | WardenError;
  readonly output: RecordedOutput;
  readonly prompts: string[];
  readonly maintained: MaintainRequest[];
}

async function runCase(given: Case, work: ManualWork = RECOVERY): Promise<RunResult> {
  const output = recordedOutput();
  const prompts: string[] = [];
  const maintained: MaintainRequest[] = [];
  const loaded = loadConfig({ flags: {}, env: { HOME: '/home/user' }, uses: ['etcd'] });
  const invocation: Invocation = {
    arguments: [],
    options: given.options ?? {},
    loaded,
    output,
    json: given.json === true,
    prompt:
      given.response === undefined
        ? undefined
        : (question) => {
            prompts.push(question);
            return given.response instanceof WardenError ? Promise.reject(given.response) : Promise.resolve(given.response === true);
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
    preview: () =>
      Promise.resolve({
        observation: given.observation ?? observationOf(['m1', 'm2', 'm3']),
        plan: given.plan ?? planOf([defragOf('m2')]),
      }),
    maintain: (request, context) => {
      maintained.push(request);
      const round = given.round ?? roundOf('done');
      return typeof round === 'function' ? round(request, { ...invocation, context }) : Promise.resolve(round);
    },
  };
  try {
    const result = await runManualMaintenance(invocation, work, jobs);
    return { result: { ...result, text: render(result.text, Infinity) }, output, prompts, maintained };
  } catch (error) {
    if (error instanceof WardenError) return { result: error, output, prompts, maintained };
    throw error;
  }
}

describe('before the first step', () => {
  test("says that --data-dir is not etcdutl's offline form, also with --yes", async () => {
    const options = { dataDir: '/var/lib/etcd' };
    expect((await runCase({ options, response: false })).prompts).toEqual([
      'Despite --data-dir, this changes the RUNNING CLUSTER, not the files in /var/lib/etcd. defrag m2, pausing m2?',
    ]);
    const { output } = await runCase({ options: { ...options, yes: true, quiet: true } });
    expect(output.errLines.join('\n')).toContain('etcdutl defrag --data-dir /var/lib/etcd');
  });

  test('shows the plan, and acts only after confirmation', async () => {
    const yes = await runCase({ response: true });
    expect(yes.output.errLines.join('\n')).toMatch(/STEP +ACTION +MEMBER +PAUSE +GAIN +REASON\n +1 +defrag +m2 +1\.6s +600 MiB/);
    expect(yes.prompts).toEqual(['defrag m2, pausing m2?']);
    expect(yes.maintained).toEqual([{ cluster: 'default', work: RECOVERY, elected: false, manual: true }]);
    const no = await runCase({ response: false });
    expect(no.result).toMatchObject({ code: 'refused', message: 'not confirmed; nothing was changed' });
    expect(no.maintained).toEqual([]);
  });

  test('refuses without a terminal, and with --json', async () => {
    for (const given of [{}, { response: true, json: true }]) {
      const { result, maintained, prompts } = await runCase(given);
      expect(result).toMatchObject({ code: 'refused', hint: 'check the plan with --dry-run, then add --yes' });
      expect({ maintained, asked: prompts }).toEqual({ maintained: [], asked: [] });
    }
  });

  test('with --yes, shows the plan without a prompt; with --quiet, shows nothing', async () => {
    const message = await runCase({ options: { yes: true }, response: false });
    expect(message).toMatchObject({ prompts: [], result: { exitCode: 0 } });
    expect(message.output.errLines.join('\n')).toContain('defrag');
    expect((await runCase({ options: { yes: true, quiet: true } })).output.errLines).toEqual([]);
  });

  test('under NOSPACE and with --yes, waits for an election to finish', async () => {
    const election = { rule: 'leader-unclear', member: undefined, message: 'voters name m1, m2 as leader' } as const;
    const plan = planOf([], { complete: false, noSpace: true, refusals: [election] });
    expect((await runCase({ plan, options: { yes: true } })).maintained).toHaveLength(1);
    const down = { ...plan, refusals: [{ ...election, rule: 'member-down' as const }] };
    for (const given of [{ plan }, { plan: down, options: { yes: true } }, { plan: { ...plan, noSpace: false }, options: { yes: true } }]) {
      const { result, maintained } = await runCase(given);
      expect({ maintained, result }).toMatchObject({ maintained: [], result: { exitCode: 14 } });
    }
  });

  test('warns that pausing the only voter makes the cluster unavailable', async () => {
    const { output, prompts } = await runCase({
      observation: observationOf(['m1']),
      plan: planOf([defragOf('m1', { leads: true })]),
      response: true,
    });
    expect(output.errLines.join('\n').replaceAll('\n', ' ')).toContain(
      'warning: the whole cluster is unavailable for about 1.6s (m1): no writes, no reads, no lease renewals, because it has only one voter',
    );
    expect(prompts).toEqual(['THE WHOLE CLUSTER WILL BE UNAVAILABLE (see above). defrag m1, pausing m1?']);
  });

  test('reports the outage even without a terminal', async () => {
    const { result } = await runCase({ observation: observationOf(['m1', 'm2']), plan: planOf([defragOf('m2'), defragOf('m1')]) });
    expect((result as WardenError).message).toBe(
      'confirmation required: defrag m2 and 1 more step; the whole cluster is unavailable for about 1.6s (m2), then about 1.6s (m1): ' +
        'no writes, no reads, no lease renewals, because it needs 2 of 2 voters, and 2 are reachable',
    );
  });

  test('warns if a voter is down and a pause would break quorum', async () => {
    const observation = observationOf(['m1', 'm2', 'm3']);
    const members = observation.state.members.map((member) => (member.name === 'm3' ? memberState('m3', { reachable: false }) : member));
    const { output } = await runCase({ observation: { ...observation, state: { ...observation.state, members } }, response: true });
    expect(output.errLines.join('\n').replaceAll('\n', ' ')).toContain('it needs 2 of 3 voters, and 2 are reachable');
  });

  test('warns that a paused leader blocks writes', async () => {
    const { output } = await runCase({ plan: planOf([defragOf('m1', { leads: true })]), response: true });
    expect(output.errLines.join(' ').replaceAll('\n', ' ')).toContain(
      'the leader is defragmented, because no other voter can take over leadership',
    );
  });

  test('under NOSPACE, other commands suggest the recovery command, which also works while a daemon runs', async () => {
    const observation = { state: fullCluster(3), notes: [] };
    const text = async (given: Case, work: ManualWork): Promise<string> =>
      ((await runCase({ ...given, observation }, work)).result as TextResult).text;
    const message =
      'This command does not clear the alarm\nhint: run `etcd-warden defrag --all --yes --no-coordinate`, which compacts, defragments and disarms';
    const worthwhile: ManualWork = { kind: 'defrag', members: 'all', worthwhile: true, degraded: false, yes: true };
    for (const work of [worthwhile, { ...worthwhile, members: ['m1'], worthwhile: false }, { kind: 'compact', yes: true } as const]) {
      expect(await text({ plan: planOf([]) }, work)).toContain(message);
      expect(await text({ plan: planOf([]), options: { dryRun: true } }, work)).toContain(message);
      expect(await text({ options: { yes: true } }, work)).toContain(message);
    }
    expect(await text({ plan: planOf([]) }, RECOVERY)).not.toContain(message);
    const freed = { state: fullCluster(3, { each: () => TIDY }), notes: [] };
    expect(((await runCase({ plan: planOf([]), observation: freed }, worthwhile)).result as TextResult).text).toContain(
      'run `etcd-warden disarm --yes --no-coordinate`, which only disarms, because enough space is free',
    );
    const asked = await runCase({ observation, response: false }, worthwhile);
    expect(asked.output.errLines[0]).toMatch(/^warning: NOSPACE is active/);
    for (const options of [{}, { dryRun: true }]) {
      const idle = await text({ plan: planOf([]), options }, worthwhile);
      expect(idle).toMatch(/^warning: NOSPACE is active/);
      expect(idle).not.toMatch(/nothing to do|skipped|not done/);
    }
  });

  test('says that deleted keys stay in the file until a compaction, and who compacts', async () => {
    const base = observationOf(['m1']);
    const members = [memberState('m1', { dbSize: 130 << 20, dbSizeInUse: 120 << 20 })];
    const text = async (liveMib: number, kubernetes: boolean, given: Case): Promise<string> => {
      const live = { keys: 10, bytes: liveMib << 20, whole: true };
      const state = { ...base.state, members, revision: 90n, compactRevision: 2n, kubernetes, live };
      return ((await runCase({ ...given, observation: { ...base, state } })).result as TextResult).text.replaceAll('\n', ' ');
    };
    const round = {
      ...roundOf('done'),
      actions: [{ action: 'defrag', member: 'm1', tookMs: 1, afterBytes: 116 << 20, message: '' }],
    } as const;
    expect(await text(1, true, { round, options: { yes: true } })).toMatch(
      /about 115 MiB of the database is history.*Kubernetes compacts it/,
    );
    expect(await text(1, false, { plan: planOf([]) })).toMatch(/up to 119 MiB.*compact first.*`etcd-warden compact --keep 1 --yes`/);
    expect(await text(110, false, { plan: planOf([]) })).not.toContain('history');
  });

  test('warns before the prompt if NOSPACE will remain active', async () => {
    const observation = observationOf(['m1', 'm2', 'm3'], { alarms: [{ type: 'NOSPACE', memberId: '2a' }] });
    const message = 'warning: NOSPACE remains active after these steps';
    const partialPlan = planOf([defragOf('m2')]);
    expect((await runCase({ observation, plan: partialPlan, response: true })).output.errLines.join('\n')).toContain(message);
    expect(((await runCase({ observation, plan: partialPlan, options: { dryRun: true } })).result as TextResult).text).toContain(message);
    const fullPlan = planOf([defragOf('m2'), { kind: 'disarm', members: ['2a'], orphans: false, why: 'every member is below 80 %' }]);
    expect((await runCase({ observation, plan: fullPlan, response: true })).output.errLines.join('\n')).not.toContain(message);
    expect((await runCase({ plan: partialPlan, response: true })).output.errLines.join('\n')).not.toContain(message);
  });

  test('notes that --degraded has no effect without NOSPACE', async () => {
    const degraded: ManualWork = { kind: 'defrag', members: 'all', worthwhile: false, degraded: true, yes: true };
    const message = 'note: --degraded has no effect';
    expect((await runCase({ response: true }, degraded)).output.errLines.join('\n')).toContain(message);
    expect(((await runCase({ options: { dryRun: true } }, degraded)).result as TextResult).text).toContain(message);
    const observation = observationOf(['m1', 'm2', 'm3'], { alarms: [{ type: 'NOSPACE', memberId: '2a' }] });
    expect((await runCase({ observation, response: true }, degraded)).output.errLines.join('\n')).not.toContain(message);
  });

  test('warns if very little history is kept', async () => {
    const plan = planOf([{ kind: 'compact', revision: '4000', why: 'asked' }]);
    const message = async (revisions: number): Promise<string> =>
      (await runCase({ plan, response: true }, { kind: 'compact', keep: { revisions }, yes: true })).output.errLines
        .join(' ')
        .replaceAll('\n', ' ');
    expect(await message(999)).toContain('slow watches and paginated lists will have to restart');
    expect(await message(1000)).not.toContain('have to restart');
  });

  test('an interrupted prompt reports that no step was started', async () => {
    const stopped = new WardenError('interrupted', 'stopped by SIGINT', { hint: 'of a backup' });
    const { result, maintained } = await runCase({ response: stopped, signal: AbortSignal.abort(stopped) });
    expect(result).toMatchObject({ code: 'interrupted', message: 'stopped by SIGINT; no further step was started' });
    expect(maintained).toEqual([]);
  });

  test('does not report an alarm that it has just disarmed', async () => {
    const disarmed = planOf([], {
      refusals: [{ rule: 'not-armed', member: undefined, message: 'no NOSPACE alarm is active' }],
    });
    const text = async (round: RoundResult): Promise<string> =>
      ((await runCase({ round, options: { yes: true } })).result as TextResult).text;
    expect(await text({ ...roundOf('done'), plan: disarmed })).not.toContain('skipped');
    expect(await text({ ...roundOf('nothing'), plan: disarmed })).toContain('skipped: ');
  });

  test('exits with code 0 if nothing is due, 14 after a refusal, and 11 if another process holds the lock', async () => {
    const nothing = await runCase({ plan: planOf([]) });
    expect(nothing.result).toMatchObject({ exitCode: 0, json: { outcome: 'nothing', actions: [] } });
    expect((nothing.result as TextResult).text).toBe('cluster default: nothing to do\nskipped: no threshold is crossed');
    const refusal = { rule: 'member-down' as const, member: 'm3', message: 'm3 does not respond', hint: 'replace it, or --degraded' };
    const down = await runCase({
      plan: planOf([], { complete: false, refusals: [refusal, { ...refusal, rule: 'no-quorum', member: 'm2' }] }),
    });
    expect((down.result as TextResult).exitCode).toBe(14);
    expect((down.result as TextResult).text.split('\n')).toEqual([
      'cluster default: REFUSED',
      'refused (member-down): m3 does not respond',
      'refused (no-quorum): m2: m3 does not respond',
      'hint: replace it, or --degraded',
    ]);
    const many = ['m10', 'm2'].map((member) => ({ ...refusal, rule: 'member-slow' as const, member, message: `${member} is slow` }));
    const sorted = await runCase({ plan: planOf([], { complete: false, refusals: [many[0]!, refusal, many[1]!] }) });
    expect((sorted.result as TextResult).text.match(/m\d+ (is slow|does)/g)).toEqual(['m2 is slow', 'm10 is slow', 'm3 does']);
    const locked = await runCase({ plan: planOf([], { complete: false, refusals: [{ ...refusal, rule: 'lock-elsewhere' }] }) });
    expect((locked.result as TextResult).exitCode).toBe(11);
  });
});

describe('--dry-run', () => {
  test('shows the settle time between members, unless the cluster accepts no writes', async () => {
    const steps = ['m1', 'm2', 'm3'].map((name) => defragOf(name));
    const text = async (plan: Plan): Promise<string> => ((await runCase({ plan, options: { dryRun: true } })).result as TextResult).text;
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
    const observation = observationOf(['m1', 'm2', 'm3']);
    const withoutMetrics = {
      ...memberState('m2'),
      gauges: undefined,
      gaugesError: 'connection refused',
      rate: { bytesPerSecond: 200e6, learned: false },
    };
    const members = observation.state.members.map((member) => (member.name === 'm2' ? withoutMetrics : member));
    const { result, maintained, prompts } = await runCase({
      plan,
      observation: { notes: ['a note', 'the metrics of m2 cannot be read: connection refused'], state: { ...observation.state, members } },
      options: { dryRun: true },
      response: true,
    });
    expect({ maintained, asked: prompts }).toEqual({ maintained: [], asked: [] });
    expect((result as TextResult).text.split('\n')).toEqual([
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
    expect(result).toMatchObject({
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

  test('leaves known bugs of etcd out of a NOSPACE recovery, and to the table of its dry run', async () => {
    const gates = [{ rule: 'version-hazard', member: 'm2', verdict: 'warned', message: 'etcd 3.5.13 loses events' }] as const;
    const plan = planOf([defragOf('m2')], { noSpace: true, gates });
    expect((await runCase({ plan, response: true })).output.errLines.join('\n')).not.toMatch(/bug|loses events|version-hazard/);
    expect(((await runCase({ plan, options: { dryRun: true } })).result as TextResult).text).toContain('loses events');
  });

  test('warns about rules that confirmation overrides', async () => {
    const plan = planOf([defragOf('m2')], {
      gates: [
        { rule: 'kubernetes-compacts', member: undefined, verdict: 'overridden', message: 'Kubernetes compacts it' },
        { rule: 'version-hazard', member: 'm2', verdict: 'warned', message: 'etcd 3.5.13 loses events' },
      ],
    });
    const warnings = /warning: Kubernetes compacts it\n(?:.*\n)*note: etcd [\d.]+ has 1 known bug related to maintenance/;
    const { result } = await runCase({ plan, options: { dryRun: true } });
    expect((result as TextResult).text).toMatch(warnings);
    expect((result as TextResult).text).toMatch(/\n\nrules marked `overridden` need your confirmation, or --yes$/);
    const confirmed = await runCase({ plan, options: { dryRun: true, yes: true } });
    expect((confirmed.result as TextResult).text).not.toContain('need your confirmation');
    expect((await runCase({ plan, response: true })).output.errLines.join('\n')).toMatch(warnings);
  });

  test('exits with code 0 if nothing is due, and 14 after a refusal', async () => {
    const options = { dryRun: true };
    expect((await runCase({ options, plan: planOf([]) })).result).toMatchObject({ exitCode: 0, json: { outcome: 'nothing' } });
    expect((await runCase({ options, plan: planOf([], { complete: false }) })).result).toMatchObject({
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
    const { result } = await runCase({
      options: yes,
      round: roundOf('done', { actions, plan: planOf([], { refusals: [{ rule: 'done', member: undefined, message: 'all done' }] }) }),
    });
    expect((result as TextResult).text.split('\n')).toEqual([
      'ACTION   MEMBER  TOOK  PREDICTED   BEFORE    AFTER    FREED  RESULT',
      'compact  -       1.2s          -        -        -        -  history up to revision 4000 is gone',
      'defrag   m2      2.0s       1.6s  858 MiB  286 MiB  572 MiB',
      'cluster prod: done; 1 member defragmented, 572 MiB freed',
    ]);
    expect(result).toMatchObject({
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
    const { result } = await runCase({
      options: yes,
      round: roundOf('done', { actions: [...actions, disarm], plan: planOf([], { refusals }) }),
    });
    const { text } = result as TextResult;
    expect(text).toContain('cluster prod: done; 1 member defragmented, 572 MiB freed; NOSPACE disarmed\n');
    expect(text).toMatch(/skipped.*m3 is below 80 % of its quota already/);
  });

  test('a failure exits with the code of its error', async () => {
    const failure = { code: 'no-quorum', message: 'the leader was lost', hint: 'look at status' };
    const { result } = await runCase({ options: yes, round: roundOf('failed', { actions, failure }) });
    expect((result as TextResult).text.split('\n').slice(-3)).toEqual([
      'cluster prod: STOPPED after an unexpected result; 1 member defragmented, 572 MiB freed',
      'no-quorum: the leader was lost',
      'hint: look at status',
    ]);
    expect(result).toMatchObject({ exitCode: 1, json: { failure } });
    const code = async (name: string): Promise<unknown> =>
      (
        (await runCase({ options: yes, round: roundOf('failed', { failure: { code: name, message: 'x', hint: undefined } }) }))
          .result as TextResult
      ).exitCode;
    expect([await code('locked'), await code('interrupted'), await code('surprise')]).toEqual([11, 130, 1]);
  });

  test('a refusal during the round exits with code 14', async () => {
    const plan = planOf([], { complete: false, refusals: [{ rule: 'member-lagging', member: 'm3', message: 'behind by 9000' }] });
    const { result } = await runCase({ options: yes, round: roundOf('refused', { actions, plan }) });
    expect((result as TextResult).exitCode).toBe(14);
    expect((result as TextResult).text).toMatch(/cluster prod: REFUSED; .*\nrefused \(member-lagging\): m3: behind by 9000$/);
  });

  test('an interruption names the paused member', async () => {
    const stopped = new WardenError('interrupted', 'stopped by SIGINT');
    async function interruptedAt(step: string): Promise<CommandResult | WardenError> {
      const controller = new AbortController();
      return (
        await runCase({
          options: yes,
          signal: controller.signal,
          round: (_request, { context }) => {
            context.progress({ step: 'look' });
            context.progress({ step, subject: 'm2' });
            controller.abort(stopped);
            return Promise.reject(stopped);
          },
        })
      ).result;
    }
    expect(await interruptedAt('defrag')).toMatchObject({
      exitCode: 130,
      message: 'stopped by SIGINT during the defragmentation of m2, which may still be unresponsive',
    });
    expect(await interruptedAt('settle')).toMatchObject({ exitCode: 130, message: 'stopped by SIGINT; no further step was started' });
  });

  test('other errors are passed through', async () => {
    const round = (): Promise<RoundResult> => Promise.reject(new WardenError('permission-denied', 'root is needed'));
    expect((await runCase({ options: yes, round })).result).toMatchObject({ code: 'permission-denied' });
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
