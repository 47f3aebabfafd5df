/** Replaces a member in a loop: probe, derive the next step, and execute it. */
import { moveData } from '../../data-dir/data-dir.ts';
import { stampOf } from '../../data-dir/moved-away.ts';
import { findStayingNames, neededPathsOf } from '../../data-dir/other-files.ts';
import { asError, refused, WardenError } from '../../errors.ts';
import { interruption } from '../../etcd/client/call-errors.ts';
import { compareHashes } from '../../etcd/hashkv/hash-comparison.ts';
import { hex } from '../../etcd/ids.ts';
import type { Member } from '../../etcd/types.ts';
import { serviceCommands } from '../../platform/platform-table.ts';
import { USUAL_DATA_DIR } from '../../platform/platform.ts';
import { applyEdits, keepBeside, tryEdits } from '../../platform/service/edits.ts';
import { joinChanges, membershipChanges } from '../../platform/service/settings-text.ts';
import { startWatched } from '../../platform/service/start.ts';
import { Block, type Command, lineOf, type Note, screenLinesOf } from '../../step.ts';
import { pushAll } from '../../util/values.ts';
import { AGAIN, poll, type PollOptions } from '../../util/waiting.ts';
import { command } from '../../util/quote.ts';
import { crashPoint } from '../../util/runtime/crash-points.ts';
import { formatDurationShort } from '../../util/units.ts';
import { joinInstructions, joinProgress, joinSettings, type JoinSettings } from '../join.ts';
import { type DueStep, type ProcedureOutcome, runProcedure, type StepDone, type StepNote } from '../procedure.ts';
import { addMember, otherEndpointsOf, promoteMember, removeMember, transferLeadershipFrom } from '../requests.ts';
import { stopIfRefused } from '../rules.ts';
import { isRunning, nameOf, nextStep, subjectOf } from './next-step.ts';
import { settingsProblems, startConfig } from './start-config.ts';
import type { LocalService, StepContext } from './step-context.ts';
import { doneText, moveDataCommand } from './step-text.ts';
import type { ReplaceState, Step, StepKind } from './types.ts';

export interface ReplaceOutcome extends ProcedureOutcome<StepKind> {
  readonly state: ReplaceState;
}

/** @throws WardenError the error of a step; the same command resumes from that step */
export async function runReplace(run: StepContext, onStep: (step: StepDone<StepKind>) => void): Promise<ReplaceOutcome> {
  const { signal } = run.context;
  let last: ReplaceState | undefined;
  async function next(): Promise<DueStep<StepKind> | undefined> {
    const state = (last = await run.probe(signal));
    const step = nextStep(state);
    const member = nameOf(state);
    const gates = run.gates(state);
    if (step === undefined) {
      stopIfRefused(gates);
      throw new WardenError('member-missing', `the peer URLs of ${member} are unknown`, { hint: 'add --peer-urls to `member replace`' });
    }
    if (step.kind === 'done') return undefined;
    // After the removal, the remaining steps only repair the cluster.
    const changesList = step.kind === 'move-leader' || step.kind === 'remove' || step.kind === 'add';
    stopIfRefused(gates.filter(({ rule }) => changesList || rule === 'wrong-data'));
    return { kind: step.kind, member, run: async () => [doneText(step, member), ...(await executeStep(step, state, run))] };
  }
  const outcome = await runProcedure({ name: 'replacement', next }, { ...run.context, logger: run.logger }, onStep);
  await run.recordStore.clear(signal);
  return { ...outcome, state: last! };
}

// Executes single steps. A step may be interrupted at any point, because the next step is derived from a fresh probe.

/** etcd may briefly report a learner as behind while clients are writing. */
const PROMOTION_TIMEOUT_MS = 120_000;
/** How long a service manager may take to show that etcd has exited. */
const EXIT_GRACE_MS = 20_000;

/**
 * @returns notes for the operator
 * @throws WardenError
 */
async function executeStep(step: Exclude<Step, { kind: 'done' }>, state: ReplaceState, run: StepContext): Promise<StepNote[]> {
  const name = nameOf(state);
  switch (step.kind) {
    case 'move-leader':
      await transferLeadershipFrom(state.view, step.from, run);
      return [];
    case 'remove':
      return remove(step.member, state, run);
    case 'stop':
      return stop(step, name, run);
    case 'move-data':
      return moveDataAside(step, name, run);
    case 'add':
      await changeUnderLock('add', `addition of ${name}`, run, ({ view }) =>
        addMember(view, { peerUrls: step.peerUrls, learner: step.as === 'learner' }, run),
      );
      crashPoint('after-add');
      return [];
    case 'start':
      return start(step, name, state, run);
    case 'catch-up':
      const memberIn = ({ view }: ReplaceState): Member | undefined => view.members.find(({ id }) => id === step.member.id);
      return waitForNextStep(step, name, run, (state) => joinProgress(name, memberIn(state)).message);
    case 'promote':
      await run.lock(`promotion of ${name}`, () => promoteMember(state.view, step.member.id, { ...run, timeoutMs: PROMOTION_TIMEOUT_MS }));
      crashPoint('after-promote');
      return [];
    case 'check':
      return check(step.member, name, state, run);
  }
}

/** Waiting for the lock can take minutes, so the rules are checked again. */
async function changeUnderLock(
  kind: 'add' | 'remove',
  purpose: string,
  run: StepContext,
  change: (state: ReplaceState) => Promise<unknown>,
): Promise<void> {
  await run.lock(purpose, async () => {
    const state = await run.probe(run.context.signal);
    stopIfRefused(run.gates(state));
    if (nextStep(state)?.kind === kind) await change(state);
  });
}

/** Writes the replacement record first, because the cluster no longer knows the member's addresses after the removal. */
async function remove(member: Member, state: ReplaceState, run: StepContext): Promise<StepNote[]> {
  const { context, runState, recordStore, now } = run;
  const { id, peerUrls, clientUrls, learner } = member;
  const name = nameOf(state);
  const { clusterId } = state.view;
  const otherEndpoints = otherEndpointsOf(state.view, member);
  runState.record = { name, clusterId, oldId: id, peerUrls, clientUrls, learner, otherEndpoints, since: now().toISOString() };
  const locations = await recordStore.write(runState.record, context.signal);
  crashPoint('after-note');
  await changeUnderLock('remove', `removal of ${name}`, run, ({ view }) => removeMember(view, id, run));
  crashPoint('after-remove');
  if (locations.includes('etcd')) return [];
  return [
    {
      warning: `etcd currently accepts no writes: to continue on another host after an interruption, add ${command('--peer-urls', peerUrls.join(','))} to \`member replace\``,
    },
  ];
}

async function stop(step: Extract<Step, { kind: 'stop' }>, name: string, run: StepContext): Promise<StepNote[]> {
  const { manager, timing, context, dataPaths } = run;
  if (manager === undefined) {
    const newClusterWarning = `${name} is running as a new cluster and cannot join the other members: it was started with old data, or with initial-cluster-state "new". Stop it, and start it again with "existing" and an empty data directory.\n\n`;
    const data = dataPaths === undefined ? '' : `, then move the old data in ${dataPaths.dataDir} aside`;
    run.print(
      [
        `${step.startedAsNewCluster === true ? newClusterWarning : ''}on the host of ${name}: stop etcd and make sure that nothing restarts it${data}. For example:`,
        '',
        'for a systemd unit:',
        indentedLines(serviceCommands('systemd', 'etcd').stop),
        'or for a static pod:',
        indentedLines(serviceCommands('kubeadm', 'etcd').stop),
        'then:',
        indentedLines(moveDataCommand(dataPaths ?? { dataDir: USUAL_DATA_DIR }, stampOf(run.now()))),
      ].join('\n'),
    );
    return waitForNextStep(step, name, run, ({ data }) => {
      const usedBy = data?.usedBy === undefined ? '' : `: ${data.usedBy}`;
      return `waiting until etcd on ${name} is stopped${usedBy}`;
    });
  }
  context.progress({ step: 'stop', subject: name, message: `stopping ${manager.name}` });
  await manager.stop(context.signal);
  await poll(pollOptions(name, timing.stopMs, run), async ({ isOverdue }) => {
    const state = await run.probe(context.signal);
    if (!isRunning(state)) return;
    if (isOverdue()) {
      const { data, process } = state;
      const what =
        data?.usedBy !== undefined
          ? `${data.dataDir} is still in use (${data.usedBy})`
          : process.peerPort === 'open'
            ? 'a process is still listening at its peer address'
            : 'it is still running';
      throw new WardenError('surprise', `${manager.name} was stopped, but ${what} ${Math.round(timing.stopMs / 1000)} s later`, {
        hint: 'find that process with `ss -ltnp` or `fuser`, then run the same command again to continue',
      });
    }
    return AGAIN;
  });
  crashPoint('after-stop');
  return [`${manager.name} was stopped`];
}

async function moveDataAside(step: Step, name: string, run: StepContext): Promise<StepNote[]> {
  const { manager, dataPaths, runState } = run;
  if (dataPaths !== undefined && manager !== undefined) {
    // A unit that had failed was not stopped, and would start at the next boot.
    await manager.hold?.(run.context.signal);
    const needed = neededPathsOf(run.context.config);
    const moved = await moveData(dataPaths, stampOf(run.now()), run.context.signal, needed);
    crashPoint('after-move-data');
    const stayed = await findStayingNames(dataPaths.dataDir, needed);
    return [
      ...moved.map((path) => `the old data is in ${path}`),
      ...(stayed.length === 0 ? [] : [`left in ${dataPaths.dataDir}: ${stayed.join(', ')}`]),
    ];
  }
  if (dataPaths !== undefined) {
    const move = indentedLines(moveDataCommand(dataPaths, stampOf(run.now())));
    run.print(`move the old data of ${name} aside, and do not delete anything:\n\n${move}`);
    return waitForNextStep(step, name, run, () => `waiting until ${dataPaths.dataDir} contains no data`);
  }
  const question = `has etcd been permanently stopped on the host of ${name}, and has its old data been moved aside?`;
  if (run.confirm === undefined || !(await run.confirm(question)))
    throw new WardenError(
      'refused',
      `${name} was removed from the cluster, but it is not confirmed that its old data on another host was moved aside`,
      { hint: moveElsewhereHint(moveDataCommand({ dataDir: 'DATA_DIR' }, stampOf(run.now()))) },
    );
  runState.dataMoved = true;
  return [];
}

function moveElsewhereHint(move: Command): Note {
  const before = 'on its host, stop etcd and move the data directory aside, along with any separate WAL directory:';
  const after = 'Then run the same command with --data-moved. Or run it on that host with --data-dir, and --unit or --static-pod';
  return new Block(`${before} \`${lineOf(move)}\`. ${after}`, [before, ...screenLinesOf(move).map(indent), after]);
}

function indentedLines(printed: Command): string {
  return screenLinesOf(printed).map(indent).join('\n');
}

function indent(line: string): string {
  return `  ${line}`;
}

async function start(step: Extract<Step, { member: Member }>, name: string, state: ReplaceState, run: StepContext): Promise<StepNote[]> {
  const { manager, context } = run;
  const { signal } = context;
  const settings = joinSettings(name, step.member.id, state.view.members);
  if (manager === undefined) {
    run.print(joinInstructions(settings));
    return waitForNextStep(step, name, run, () => `waiting until etcd on ${name} is started`);
  }
  const notes: string[] = [];
  const takesSettings = manager.takesSettingsAtStart === true;
  let running = await manager.isStarted(signal);
  // systemd or an operator started etcd too early: with these settings it exits repeatedly and never joins.
  if (running && state.data?.data === 'none' && (await findSettingsProblems(settings, manager, signal)).length > 0) {
    await manager.stop(signal);
    running = false;
  }
  if (!running && !takesSettings) {
    pushAll(notes, await configure(settings, manager, run));
    crashPoint('after-edit');
    await waitUntilConfigured(settings, manager, run);
  }
  context.progress({ step: 'start', subject: name, message: `starting ${manager.name}` });
  if (run.dataPaths !== undefined) await manager.createDirectories?.(run.dataPaths, signal);
  const changes = takesSettings ? joinChanges(settings.peerUrls, settings.initialCluster, await manager.readLaunch(signal)) : undefined;
  run.runState.findStartFailure = await startWatched(manager, signal, changes);
  crashPoint('after-start');
  return [...notes, ...(await waitForNextStep(step, name, run, () => `waiting until ${name} joins`))];
}

/** @returns notes about the changed files */
async function configure(settings: JoinSettings, manager: LocalService, { context: { signal }, now }: StepContext): Promise<string[]> {
  const copies: (string | undefined)[] = [];
  const keep = async (path: string): Promise<unknown> => copies.push(await keepBeside(path, now()));
  try {
    const changes = membershipChanges(settings.peerUrls, settings.initialCluster, await manager.readLaunch(signal));
    await tryEdits(manager, changes, signal);
    const paths = await applyEdits(manager, changes, manager.keepOriginal ?? keep, signal);
    const set = changes.map(({ flag }) => flag).join(', ');
    return paths.length === 0
      ? []
      : [`changed ${set} in ${paths.join(', ')}`, ...copies.filter(Boolean).map((copy) => `the old file is ${copy}`)];
  } catch (error) {
    // The operator is asked next.
    if (manager.allowsManualEdit === true && error instanceof WardenError && error.code === 'refused') return [];
    throw error;
  }
}

function findSettingsProblems(settings: JoinSettings, manager: LocalService, signal: AbortSignal): Promise<string[]> {
  return manager.readLaunch(signal).then(
    (launch) => settingsProblems(startConfig(manager.name, launch), settings),
    (error: unknown) => [asError(error).message],
  );
}

/** With wrong settings the member would form its own cluster or exit immediately, so it is not started until they are correct. */
async function waitUntilConfigured(settings: JoinSettings, manager: LocalService, run: StepContext): Promise<void> {
  const { context, timing } = run;
  const { name } = settings;
  let last = '';
  return poll(pollOptions(name, timing.waitMs, run), async ({ isOverdue }) => {
    const faults = await findSettingsProblems(settings, manager, context.signal);
    context.signal.throwIfAborted();
    if (faults.length === 0) return;
    const text = faults.join('\n');
    if (text !== last) run.print(`${name} will not be started until you fix these settings, which etcd-warden cannot edit:\n\n${text}`);
    last = text;
    if (isOverdue()) throw refused(`${name} was not started: ${faults.join('; ')}`, 'fix the settings, and run the same command again');
    context.progress({ step: 'start', subject: name, message: `waiting until the settings of ${name} are correct` });
    return AGAIN;
  });
}

async function check(member: Member, name: string, state: ReplaceState, run: StepContext): Promise<StepNote[]> {
  // The step reports the result.
  const progress: typeof run.context.progress = (event) => run.context.progress({ ...event, finished: false });
  const options = { ...run, context: { ...run.context, progress } };
  const { verdict, message } = await run.lock(`comparison of ${name} with the other members`, () => compareHashes(state.view, options));
  if (verdict === 'differ')
    throw new WardenError('surprise', `${name} has rejoined, but the members have different data: ${message}`, {
      hint: 'first determine which members have the correct data; `etcd-warden status` shows the alarms',
    });
  run.runState.checked = true;
  const { clientUrls } = member;
  const before = subjectOf(state).clientUrls;
  return [
    verdict === 'unclear' ? { warning: `warning: ${message}` } : message,
    ...(clientUrls.length === 0
      ? [
          {
            warning: `warning: ${name} (${hex(member.id)}) advertises no client URL, so clients cannot find it; set --advertise-client-urls`,
          },
        ]
      : before.length > 0 && before.toSorted().join() !== clientUrls.toSorted().join()
        ? [{ warning: `warning: the client URLs of ${name} changed from ${before.join(', ')} to ${clientUrls.join(', ')}` }]
        : []),
  ];
}

/** Polls until a different step is due. Fails if an etcd that this run has started exits. */
async function waitForNextStep(
  step: Step,
  name: string,
  run: StepContext,
  messageOf: (state: ReplaceState) => string,
): Promise<StepNote[]> {
  const { context, timing, runState } = run;
  let message = `waiting for ${name}`;
  let exitDeadlineMs = Infinity;
  return poll(pollOptions(name, timing.waitMs, run), async ({ isOverdue }) => {
    // A probe can fail during an election.
    const state = await run.probe(context.signal).catch(asError);
    if (context.signal.aborted) throw interruption(context.signal, `waiting for ${name}`);
    let failure = '';
    if (state instanceof Error) failure = ` (${state.message})`;
    else {
      const next = nextStep(state);
      // An etcd that fails to join leaves a database without a WAL, which looks like old data. Its error tells more.
      const isLeftover = (next?.kind === 'stop' || next?.kind === 'move-data') && state.data?.identity?.kind !== 'known';
      const awaitsExit = step.kind === 'start' && isLeftover && runState.findStartFailure !== undefined;
      exitDeadlineMs = awaitsExit ? Math.min(exitDeadlineMs, performance.now() + EXIT_GRACE_MS) : Infinity;
      const isDue = next !== undefined && keyOf(next) === keyOf(step);
      if (awaitsExit ? performance.now() > exitDeadlineMs : !isDue) return [];
      message = messageOf(state);
      const exit = state.process.peerPort === 'open' ? undefined : await runState.findStartFailure?.(context.signal);
      if (exit !== undefined) throw exit;
    }
    if (isOverdue())
      throw new WardenError('timeout', `${message}: timed out after ${formatDurationShort(timing.waitMs)}${failure}`, {
        hint: 'run the same command again to continue',
      });
    context.progress({ step: step.kind, subject: name, message: `${message}${failure}` });
    return AGAIN;
  });
}

function keyOf(step: Step): string {
  return 'member' in step ? `${step.kind} ${step.member.id}` : step.kind;
}

function pollOptions(name: string, timeoutMs: number, { context: { signal }, timing }: StepContext): PollOptions {
  return { timeoutMs, intervalMs: timing.pollMs, signal, abortError: () => interruption(signal, `waiting for ${name}`) };
}
