/** Notices etcd pods that fail to start, and reads why. The kubelet would restart them forever. */
import { WardenError } from '../../errors.ts';
import { textOf } from '../../kubernetes/json.ts';
import type { Pod } from '../../kubernetes/objects.ts';
import type { PodMember } from '../../restore/plan/statefulset/types.ts';
import { wait } from '../../util/waiting.ts';
import { conditionOf, containerOf, findStartError, readLastExit } from './pod-state.ts';
import { listPods, waitUntil } from './pods.ts';
import type { Session } from './session.ts';
import { nameOf } from '../../platform/statefulset/kubectl.ts';

const POLL_MS = 1_000;
/** A new pod can exit until DNS has its name. The kubelet makes this many attempts within about 15 seconds. */
const MAX_EXITS = 3;
/** A chart may delay the first readiness probe by a minute. */
const READY_TIMEOUT_MS = 120_000;

interface StartFailure {
  readonly message: string;
  readonly hint: string;
}

/** Judges only the exits after its first poll of a pod. An earlier one may be from the old data, or from a held volume. */
class StartWatch {
  readonly #session: Session;
  /** By the UID of the pod. */
  readonly #earlierExits = new Map<string, number>();

  constructor(session: Session) {
    this.#session = session;
  }

  async findFailures(pods: readonly Pod[]): Promise<StartFailure[]> {
    const found = await Promise.all(pods.map((pod) => this.#findFailure(pod)));
    return found.filter((failure) => failure !== undefined);
  }

  async #findFailure(pod: Pod): Promise<StartFailure | undefined> {
    const { kubectl, set, signal } = this.#session;
    const name = nameOf(pod);
    const container = containerOf(pod, set);
    const startError = findStartError(container);
    if (startError !== undefined) return { message: `${name} does not start: ${startError}`, hint: 'correct the StatefulSet' };

    const isRunning = container?.state?.running !== undefined;
    const hasExited = [container?.state, container?.lastState].some((state) => state?.terminated !== undefined);
    const isDown = !isRunning && hasExited;
    const exits = Number(container?.restartCount ?? 0) + Number(isDown);
    const uid = textOf(pod.metadata?.uid);
    const earlier = this.#earlierExits.get(uid) ?? exits;
    this.#earlierExits.set(uid, earlier);
    if (!isDown || exits === earlier) return undefined;

    const exit = await readLastExit(kubectl, name, container, signal);
    if (exit.fix === undefined && exits - earlier < MAX_EXITS) return undefined;
    const logs = kubectl.line('logs', name, '-c', textOf(set.container.name));
    return { message: `${name} does not start: ${exit.message}`, hint: exit.fix ?? `\`${logs}\` shows more` };
  }
}

/**
 * Does work that waits for these members, and ends it as soon as no majority of them can start.
 * @throws WardenError with the last error of etcd
 */
export async function whileStarting<T>(
  session: Session,
  members: readonly PodMember[],
  work: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const ended = new AbortController();
  const signal = AbortSignal.any([session.signal, ended.signal]);
  try {
    return await Promise.race([work(signal), watchForFailure({ ...session, signal }, members)]);
  } finally {
    ended.abort();
  }
}

async function watchForFailure(session: Session, members: readonly PodMember[]): Promise<never> {
  const { kubectl, signal, progress } = session;
  const watch = new StartWatch(session);
  const reported = new Set<string>();
  for (;;) {
    // The work does not need the API server, so a failed poll does not end it.
    const pods = await listPods(kubectl, members, signal).catch(() => []);
    const failures = await watch.findFailures(pods);
    // With OrderedReady, the pods after a failing one are never created.
    const isOrdered = session.set.object.spec?.podManagementPolicy !== 'Parallel';
    const possible = (isOrdered ? pods.length : members.length) - failures.length;
    for (const { message, hint } of failures) {
      if (possible * 2 <= members.length) throw new WardenError('failed', message, { hint });
      if (!reported.has(message)) progress({ step: 'check', message, finished: true });
      reported.add(message);
    }
    await wait(POLL_MS, signal);
  }
}

/** Waits until every pod is ready or has failed. */
export async function waitUntilReady(session: Session): Promise<{ readonly ready: number; readonly warnings: readonly string[] }> {
  const { kubectl, members, signal, progress } = session;
  progress({ step: 'ready', message: 'waiting until the pods are ready' });
  const watch = new StartWatch(session);
  let ready = 0;
  let failures: StartFailure[] = [];
  const isSettled = async (): Promise<boolean> => {
    const pods = await listPods(kubectl, members, signal);
    const unready = pods.filter((pod) => conditionOf(pod, 'Ready') !== 'True');
    ready = pods.length - unready.length;
    failures = await watch.findFailures(unready);
    return ready + failures.length === members.length;
  };
  await waitUntil(isSettled, READY_TIMEOUT_MS, signal);
  return { ready, warnings: failures.map(({ message, hint }) => `${message}; ${hint}`) };
}
