/** Starts the helper pods of a recovery, and runs tasks in them. */
import { randomBytes } from 'node:crypto';
import { createInterface } from 'node:readline';
import type { JobContext } from '../../context.ts';
import { asError, WardenError } from '../../errors.ts';
import { listOf, partOf, textOf } from '../../kubernetes/manifest-draft.ts';
import type { JsonObject } from '../../kubernetes/types.ts';
import type { Kubectl } from '../../platform/statefulset/kubectl.ts';
import { refused } from '../../restore/errors.ts';
import { etcdAccessOf, NODE } from '../../restore/plan/statefulset/jobs.ts';
import type { JobInput, PodMember } from '../../restore/plan/statefulset/types.ts';
import { version } from '../../version.ts';
import { Refusal } from '../decide/refusal.ts';
import { HELPER_LABEL, helperManifestOf } from './helper-manifest.ts';
import { conditionOf } from './pod-state.ts';
import { poll, recreatePod } from './pods.ts';
import { HELPER_DIRECTORY, type HelpedMember, RECEIVED_DATABASE, type TaskEvent, type TaskRequest } from './protocol.ts';
import { databaseOf, type TASKS } from './tasks.ts';

type Tasks = typeof TASKS;

/** A member in its own helper pod, or without its volume in the spare one. */
export interface Helper {
  readonly member: PodMember;
  readonly pod: string;
}

/** The volume cannot be mounted. The message is the reason. */
export class MountError extends WardenError {}

/** This covers pulling two images and attaching a disk. */
const START_TIMEOUT_MS = 180_000;
/** A cluster autoscaler may still add a node. */
const UNSCHEDULABLE_MS = 30_000;
/** No task outlasts its pod. */
const TASK_TIMEOUT_MS = 6 * 3_600_000;
const IMAGE_FAILURES = new Set(['ImagePullBackOff', 'ErrImageNeverPull', 'InvalidImageName', 'CreateContainerConfigError']);
const IMAGE_HINT = `name the image of etcd-warden ${version} with --image; docs/kubernetes.md explains how to build it`;
const SPARE = '';
/**
 * busybox cannot do this: a runtime may make the streams non-blocking. The sender stays until its input ends, because
 * the last output of a process that has exited can be dropped.
 */
const SEND = 'fs.createReadStream(process.argv[1]).pipe(process.stdout); process.stdin.resume()';
const RECEIVE = `const file = fs.openSync(process.argv[1], 'w'); let left = Number(process.argv[2]);
  process.stdin.on('data', (chunk) => { fs.writeFileSync(file, chunk); if ((left -= chunk.length) <= 0) process.exit(); })`;

export class Helpers {
  readonly #kubectl: Kubectl;
  readonly #input: JobInput;
  readonly #request: Pick<TaskRequest, 'initialCluster' | 'arguments' | 'options'>;
  readonly #context: Pick<JobContext, 'signal' | 'progress'>;
  /** By member. */
  readonly #pods = new Map<string, { readonly name: string; readonly started: Promise<void> }>();

  constructor(
    kubectl: Kubectl,
    input: JobInput,
    request: Pick<TaskRequest, 'initialCluster' | 'arguments' | 'options'>,
    context: Pick<JobContext, 'signal' | 'progress'>,
  ) {
    [this.#kubectl, this.#input, this.#request, this.#context] = [kubectl, input, request, context];
  }

  /** Ends the helpers of earlier runs, and with them any task that still writes to a volume. */
  async removeEarlier(): Promise<void> {
    const selector = `${HELPER_LABEL}=${this.#input.set.name}`;
    // One on an unreachable node never ends. Its volume then counts as unknown.
    const remove = (type: string): Promise<unknown> =>
      this.#kubectl.run(['delete', type, '-l', selector, '--timeout=20s'], this.#context).catch(asError);
    await Promise.all([remove('pod'), remove('secret')]);
  }

  /** @throws MountError, or WardenError `refused` if no helper could run anywhere */
  async open(member: PodMember, node?: string): Promise<Helper> {
    return { member, pod: await this.#start(member, node) };
  }

  /** For work that needs no volume. */
  async spare(member = this.#input.members[0]!): Promise<Helper> {
    return { member, pod: await this.#start(undefined, undefined) };
  }

  /** Frees volumes, which may have to move to another node. */
  async close(members: readonly Pick<PodMember, 'name'>[], signal = this.#context.signal, ...flags: readonly string[]): Promise<void> {
    const names = members.flatMap(({ name }) => this.#pods.get(name)?.name ?? []);
    for (const { name } of members) this.#pods.delete(name);
    if (names.length > 0) await this.#kubectl.run(['delete', 'pod', ...names, '--ignore-not-found', ...flags], { signal });
  }

  closeAll(signal: AbortSignal): Promise<void> {
    return this.close([...this.#input.members, { name: SPARE }], signal, '--wait=false');
  }

  run<Name extends keyof Tasks>(helper: Helper, task: Name, input: Parameters<Tasks[Name]>[0]): Promise<Awaited<ReturnType<Tasks[Name]>>> {
    return this.call(helper, task, input);
  }

  /** @throws WardenError the error of the task */
  async call<Result>({ member, pod }: Helper, task: string, input: unknown): Promise<Result> {
    const { signal, progress } = this.#context;
    const { flags, image, members, set } = this.#input;
    const access = flags.includes('--config') ? this.#input.access : etcdAccessOf(this.#input).flags;
    const argv = [NODE, 'bin/etcd-warden', 'recover', '--quiet', ...flags, ...access];
    const { child, failure } = this.#exec(pod, argv);
    const helped = helpedOf(member, set.release, pod === this.#pods.get(SPARE)?.name);
    const request: TaskRequest = { ...this.#request, task, input, member: helped, endpoints: members.map(clientUrlOf) };
    child.stdin.write(`${JSON.stringify(request)}\n`);
    let isStarted = false;
    try {
      for await (const line of createInterface({ input: child.stdout })) {
        const event = line.startsWith('{"event":') ? (JSON.parse(line) as TaskEvent) : undefined;
        isStarted ||= event !== undefined;
        if (event?.event === 'result') return event.result as Result;
        if (event?.event === 'hello' && event.version !== version)
          throw refused(`the image ${image} has version ${event.version}, and this command has ${version}`, IMAGE_HINT);
        if (event?.event === 'progress') progress(event.progress);
        if (event?.event === 'restart') await recreatePod(this.#kubectl, member, signal).then(() => child.stdin.write('\n'));
        if (event?.event !== 'error') continue;
        const { code, message, hint } = event.error;
        throw event.rule === undefined ? new WardenError(code, message, { hint }) : new Refusal(event.rule, message, hint ?? '', code);
      }
    } finally {
      child.stdin.end();
    }
    signal.throwIfAborted();
    const reason = (await failure)?.message ?? 'it has exited';
    if (isStarted) throw new WardenError('job-crashed', `the helper pod ${pod} has no result: ${reason}`);
    throw refused(`\`recover\` does not start in the helper pod ${pod}: ${reason}`, `if ${image} is an earlier release, ${IMAGE_HINT}`);
  }

  /** Streams the database through the API server, so the pods need not reach each other, and this host stores nothing. */
  async sendDatabase(from: Helper, to: Helper, bytes: number): Promise<void> {
    const sender = this.#exec(from.pod, [NODE, '-e', SEND, databaseOf(from.member)]);
    const receiver = this.#exec(to.pod, [NODE, '-e', RECEIVE, RECEIVED_DATABASE, String(bytes)]);
    sender.child.stdout.pipe(receiver.child.stdin);
    receiver.child.stdout.resume();
    const failure = await Promise.race([receiver.failure, sender.failure]);
    for (const { child } of [sender, receiver]) child.kill();
    this.#context.signal.throwIfAborted();
    if (failure !== undefined) throw failure;
  }

  #exec(pod: string, argv: readonly string[]): ReturnType<Kubectl['spawn']> {
    const signal = AbortSignal.any([this.#context.signal, AbortSignal.timeout(TASK_TIMEOUT_MS)]);
    return this.#kubectl.spawn(['exec', pod, '-i', '-c', 'etcd-warden', '--', ...argv], signal);
  }

  async #start(member: PodMember | undefined, node: string | undefined): Promise<string> {
    const key = member?.name ?? SPARE;
    if (!this.#pods.has(key)) {
      const name = `${member?.pod.name ?? this.#input.set.name}-recover-${randomBytes(3).toString('hex')}`;
      this.#pods.set(key, { name, started: this.#create(name, helperManifestOf(this.#input, name, member, node)) });
    }
    const { name, started } = this.#pods.get(key)!;
    await started;
    return name;
  }

  async #create(name: string, manifest: JsonObject): Promise<void> {
    const { signal } = this.#context;
    const kubectl = this.#kubectl;
    await kubectl.run(['create', '--validate=false', '-f', '-'], { signal, input: manifest });
    const startedMs = performance.now();
    const isRunning = async (): Promise<boolean> => {
      const [pod] = await kubectl.get([`pod/${name}`], signal);
      const containers = ['initContainerStatuses', 'containerStatuses'].flatMap((field) => listOf(partOf(pod, 'status', field)));
      for (const container of containers) {
        const {
          reason,
          message,
          exitCode = 0,
        } = (partOf(container, 'state', 'waiting') ?? partOf(container, 'state', 'terminated') ?? {}) as JsonObject;
        if (IMAGE_FAILURES.has(textOf(reason)) || exitCode !== 0)
          throw refused(
            `a helper pod cannot run the image ${textOf(partOf(container, 'image'))}: ${textOf(message) || textOf(reason)}`,
            partOf(container, 'name') === 'etcd' ? 'the etcd pods need this image too: correct it in the StatefulSet' : IMAGE_HINT,
          );
      }
      const isStuck = conditionOf(pod, 'PodScheduled') === 'False' && performance.now() - startedMs > UNSCHEDULABLE_MS;
      const phase = partOf(pod, 'status', 'phase');
      if (isStuck || phase === 'Failed' || pod === undefined) throw await this.#explain(name, pod);
      return phase === 'Running';
    };
    if (!(await poll(isRunning, START_TIMEOUT_MS, signal))) throw await this.#explain(name, undefined);
  }

  async #explain(name: string, pod: JsonObject | undefined): Promise<MountError> {
    const selector = `--field-selector=involvedObject.name=${name},type=Warning`;
    const events = await this.#kubectl.get(['events', selector], this.#context.signal).catch(() => []);
    const reason = conditionOf(pod, 'PodScheduled', 'message') || textOf(partOf(pod, 'status', 'message') ?? events.at(-1)?.['message']);
    return new MountError('timeout', `the helper pod ${name} does not start (${reason || 'its node does not report'})`);
  }
}

/** A pod may advertise only its IP address, which changes. Its name is in the peer URL. */
function clientUrlOf({ clientUrls: [advertised], peerUrls: [peerUrl], pod }: PodMember): string {
  const { hostname } = new URL(peerUrl!);
  if (advertised !== undefined && new URL(advertised).hostname.split('.')[0] === hostname.split('.')[0]) return advertised;
  const [, scheme = 'http', port = '2379'] = /^(https?):\/\/[^,]*:(\d+)/.exec(pod.setting('listen-client-urls') ?? '') ?? [];
  return `${scheme}://${hostname}:${port}`;
}

function helpedOf(member: PodMember, etcdVersion: string | undefined, isSpare: boolean): HelpedMember {
  const { name, peerUrls, pod, mounts, dataDir, walDir } = member;
  return {
    name,
    claim: mounts[0]!.claim!,
    peerUrls,
    clientUrl: clientUrlOf(member),
    ...(isSpare ? { dataDir: `${HELPER_DIRECTORY}/no-volume`, walDir: undefined } : { dataDir, walDir }),
    quota: pod.setting('quota-backend-bytes'),
    etcdVersion,
  };
}
