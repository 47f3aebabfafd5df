/** Keeps the helper pods of a recovery, each in the first image that can run this program, and runs tasks in them. */
import { createHash, randomBytes } from 'node:crypto';
import { createInterface } from 'node:readline';
import { isDeepStrictEqual } from 'node:util';
import type { JobContext } from '../../context.ts';
import { asError, refused, WardenError } from '../../errors.ts';
import { textOf } from '../../kubernetes/json.ts';
import { databaseOf } from '../../data-dir/paths.ts';
import type { Kubectl } from '../../platform/statefulset/kubectl.ts';
import { fetchCpuShare } from '../../platform/statefulset/workload.ts';
import { etcdAccessOf, NODE } from '../../restore/plan/statefulset/jobs.ts';
import type { PodMember } from '../../restore/plan/statefulset/types.ts';
import { abortAfter } from '../../util/timeouts.ts';
import { version } from '../../version.ts';
import { Refusal } from '../decide/refusal.ts';
import { assumedOwnerOf, HELPER_LABEL, type HelperImage, type HelperInput, type Placement, runsAsImageUser } from './helper-manifest.ts';
import { startHelperPod, UnfitImage } from './helper-pod.ts';
import { recreatePod } from './pods.ts';
import { DEFAULT_BASE_IMAGE, NODE_ARCHITECTURE, ProgramSender, THIS_PROGRAM } from './program.ts';
import {
  HELPER_DIRECTORY,
  type HelpedMember,
  type PodFile,
  PROTOCOL,
  type TaskEvent,
  type TaskRequest,
  type Transfer,
} from './protocol.ts';
import type { TASKS } from './tasks.ts';

type Tasks = typeof TASKS;
type ResultOf<Name extends keyof Tasks> = Awaited<ReturnType<Tasks[Name]>>;

export interface HelperSettings {
  readonly input: HelperInput;
  /** The values of `--image` and `--base-image`. */
  readonly images: Readonly<Record<'own' | 'base', string | undefined>>;
  readonly request: Pick<TaskRequest, 'initialCluster' | 'arguments' | 'options'>;
}

interface RunningPod {
  readonly pod: string;
  /** The command that starts etcd-warden there. */
  readonly program: readonly string[];
  readonly hasVolume: boolean;
}

/** A member in its own helper pod, or without its volume in the spare one. */
export interface Helper extends RunningPod {
  readonly member: PodMember;
}

/** No task outlasts its pod. */
const TASK_TIMEOUT_MS = 6 * 3_600_000;
const SEND_TIMEOUT_MS = 30 * 60_000;
const SPARE = '';

export class Helpers {
  readonly #kubectl: Kubectl;
  readonly #settings: HelperSettings;
  readonly #context: Pick<JobContext, 'signal' | 'progress'>;
  readonly #filesSecret: string;
  readonly #sender = new ProgramSender(THIS_PROGRAM, HELPER_DIRECTORY);
  /** By member: the helper, and the name of the pod that was last created for it. */
  readonly #started = new Map<string, Promise<RunningPod>>();
  readonly #names = new Map<string, string>();
  /** Whether an image with etcd-warden has this release. One pod shows that for all. */
  #ownImageCheck: Promise<unknown> | undefined;
  /** It is read once, before the first pod counts against the quota. */
  #cpuShare: Promise<number | undefined> | undefined;

  constructor(kubectl: Kubectl, settings: HelperSettings, context: Pick<JobContext, 'signal' | 'progress'>) {
    this.#kubectl = kubectl;
    this.#settings = settings;
    this.#context = context;
    this.#filesSecret = newNameFor(settings.input.set.name);
  }

  /** Ends the helpers of earlier runs, and with them any task that still writes to a volume. */
  async removeEarlier(): Promise<void> {
    const selector = `${HELPER_LABEL}=${this.#settings.input.set.name}`;
    // One on an unreachable node never ends. Its volume then counts as unknown.
    const remove = (type: string): Promise<unknown> =>
      this.#kubectl.run(['delete', type, '-l', selector, '--timeout=20s'], this.#context).catch(asError);
    await Promise.all([remove('pod'), remove('secret')]);
  }

  /** Makes the files that the flags name available to the pods. */
  async createFilesSecret(): Promise<void> {
    const { signal } = this.#context;
    const { files, set } = this.#settings.input;
    if (files.length === 0) return;
    const flags = files.map(({ key, path }) => `--from-file=${key}=${path}`);
    const secret = await this.#kubectl.json(['create', 'secret', 'generic', this.#filesSecret, ...flags, '--dry-run=client'], { signal });
    const metadata = { name: this.#filesSecret, labels: { [HELPER_LABEL]: set.name } };
    await this.#kubectl.run(['create', '-f', '-'], { signal, input: { ...secret, metadata } });
  }

  /** @throws MountError, or WardenError `refused` if no helper could run anywhere */
  async open(member: PodMember, { node, isNewVolume = false }: Placement): Promise<Helper> {
    return { ...(await this.#start(member, { node, isNewVolume })), member };
  }

  /** For work that needs no volume. */
  async spare(member = this.#firstMember): Promise<Helper> {
    return { ...(await this.#start(undefined, { node: undefined })), member };
  }

  /** Frees volumes, which may have to move to another node. */
  async close(members: readonly Pick<PodMember, 'name'>[], signal = this.#context.signal, ...flags: readonly string[]): Promise<void> {
    const keys = members.map(({ name }) => name);
    for (const key of keys) this.#started.delete(key);
    await this.#deletePods(keys, signal, flags);
  }

  async closeAll(signal: AbortSignal): Promise<void> {
    const removals: Promise<unknown>[] = [this.#deletePods([...this.#names.keys()], signal, ['--wait=false'])];
    if (this.#settings.input.files.length > 0)
      removals.push(this.#kubectl.run(['delete', 'secret', this.#filesSecret, '--ignore-not-found', '--wait=false'], { signal }));
    await Promise.all(removals);
  }

  /** @throws WardenError the error of the task */
  async run<Name extends keyof Tasks>(
    helper: Helper,
    task: Name,
    input: Parameters<Tasks[Name]>[0],
    signal = this.#context.signal,
  ): Promise<ResultOf<Name>> {
    const { child, failure } = this.#execRecover(helper, [], signal);
    child.stdin.write(`${JSON.stringify(this.#requestOf(helper, task, input))}\n`);
    let isStarted = false;
    try {
      for await (const line of createInterface({ input: child.stdout })) {
        if (!line.startsWith('{"event":')) continue;
        isStarted = true;
        const event = JSON.parse(line) as TaskEvent;
        if (event.event === 'result') return event.result as ResultOf<Name>;
        if (event.event === 'error') throw errorOf(event);
        if (event.event === 'hello') requireThisRelease(event);
        if (event.event === 'progress') this.#context.progress(event.progress);
        if (event.event === 'restart') {
          await recreatePod(this.#kubectl, helper.member, signal);
          child.stdin.write('\n');
        }
      }
    } finally {
      child.stdin.end();
    }
    signal.throwIfAborted();
    const reason = (await failure)?.message ?? 'it has exited';
    if (isStarted) throw new WardenError('job-crashed', `the helper pod ${helper.pod} has no result: ${reason}`);
    throw new UnfitImage(`\`recover\` does not start in the helper pod ${helper.pod}: ${reason}`);
  }

  /** Streams the database through the API server, so the pods need not reach each other, and this host stores nothing. */
  async sendDatabase(from: Helper, to: Helper, bytes: number): Promise<void> {
    const { signal } = this.#context;
    const start = (helper: Helper, transfer: Transfer): ReturnType<Kubectl['spawn']> =>
      this.#execRecover(helper, [JSON.stringify(transfer)], signal);
    const sender = start(from, { send: databaseOf(from.member) });
    const receiver = start(to, { receive: bytes });
    sender.child.stdout.pipe(receiver.child.stdin);
    receiver.child.stdout.resume();
    const failure = await Promise.race([receiver.failure, sender.failure]);
    for (const { child } of [sender, receiver]) child.kill();
    signal.throwIfAborted();
    if (failure !== undefined) throw failure;
  }

  /** @throws WardenError if the bytes that were written are not those of the file */
  async fetchFile(from: Helper, file: PodFile, write: (block: Buffer) => Promise<void>): Promise<void> {
    const { signal, progress } = this.#context;
    const transfer: Transfer = { send: file.path };
    const { child, failure } = this.#execRecover(from, [JSON.stringify(transfer)], signal);
    const hash = createHash('sha256');
    let bytes = 0;
    try {
      for await (const block of child.stdout as AsyncIterable<Buffer>) {
        await write(block);
        hash.update(block);
        bytes += block.length;
        progress({ step: 'copy', message: 'fetching the snapshot', bytes, totalBytes: file.bytes });
        if (bytes >= file.bytes) break;
      }
    } finally {
      child.kill();
    }
    signal.throwIfAborted();
    if (hash.digest('hex') === file.sha256) return;
    const reason = bytes < file.bytes ? (await failure)?.message : undefined;
    throw new WardenError('failed', `the snapshot did not arrive intact from ${from.pod}: ${reason ?? 'its SHA-256 differs'}`, {
      hint: 'run the same command again',
    });
  }

  get #firstMember(): PodMember {
    return this.#settings.input.members[0]!;
  }

  #requestOf({ member, hasVolume }: Helper, task: string, input: unknown): TaskRequest {
    const { set, members } = this.#settings.input;
    const helped = helpedOf(member, set.release, !hasVolume);
    const volumePath = member.mounts[0]!.path;
    const timeZone = process.env['TZ'] ?? new Intl.DateTimeFormat().resolvedOptions().timeZone;
    return { ...this.#settings.request, timeZone, task, input, member: helped, volumePath, endpoints: members.map(clientUrlOf) };
  }

  #execRecover({ pod, program }: RunningPod, args: readonly string[], signal: AbortSignal): ReturnType<Kubectl['spawn']> {
    const { input } = this.#settings;
    const access = input.flags.includes('--config') ? input.access : etcdAccessOf(input).flags;
    return this.#exec(pod, [...program, 'recover', ...args, '--quiet', ...input.flags, ...access], signal, TASK_TIMEOUT_MS);
  }

  #exec(pod: string, argv: readonly string[], signal: AbortSignal, timeoutMs: number): ReturnType<Kubectl['spawn']> {
    const limited = abortAfter(timeoutMs, signal);
    return this.#kubectl.spawn(['exec', pod, '-i', '-c', 'etcd-warden', '--', ...argv], limited);
  }

  async #deletePods(keys: readonly string[], signal: AbortSignal, flags: readonly string[] = []): Promise<void> {
    const names = keys.flatMap((key) => this.#names.get(key) ?? []);
    if (names.length > 0) await this.#kubectl.run(['delete', 'pod', ...names, '--ignore-not-found', ...flags], { signal });
    for (const key of keys) this.#names.delete(key);
  }

  #start(member: PodMember | undefined, placement: Placement): Promise<RunningPod> {
    const key = member?.name ?? SPARE;
    const started = this.#started.get(key) ?? this.#startInAnyImage(member, placement);
    this.#started.set(key, started);
    return started;
  }

  async #startInAnyImage(member: PodMember | undefined, placement: Placement): Promise<RunningPod> {
    const failures: string[] = [];
    for (const image of imagesOf(this.#settings)) {
      try {
        return await this.#startIn(image, member, placement);
      } catch (error) {
        this.#context.signal.throwIfAborted();
        if (!(error instanceof UnfitImage)) throw error;
        failures.push(`the image ${image.name}: ${error.message}`);
      }
    }
    const hint =
      this.#settings.images.own === undefined
        ? `name a copy of ${DEFAULT_BASE_IMAGE} that the nodes can pull with --base-image, or an image of etcd-warden ${version} with --image`
        : `name an image of etcd-warden ${version}, or omit --image: this program is then sent into the pods`;
    throw refused(`a helper pod cannot run ${failures.join('; nor ')}`, hint);
  }

  async #startIn(image: HelperImage, member: PodMember | undefined, placement: Placement): Promise<RunningPod> {
    const { signal, progress } = this.#context;
    const pod = await this.#createAsEtcdUser(image, member, placement);
    const helper = { pod, hasVolume: member !== undefined, member: member ?? this.#firstMember };
    if (image.kind === 'own') {
      const program = [NODE, 'bin/etcd-warden'];
      this.#ownImageCheck ??= this.run({ ...helper, program }, 'ping', undefined);
      await this.#ownImageCheck;
      return { ...helper, program };
    }
    progress({ step: 'look', message: `sending etcd-warden into the helper pods, which run ${image.name}` });
    const program = await this.#sender.send((argv) => this.#exec(pod, argv, signal, SEND_TIMEOUT_MS));
    await this.run({ ...helper, program }, 'ping', undefined);
    return { ...helper, program };
  }

  /** Only a pod shows the user of etcd's image. If that is not the assumed one, the pod is created again. @returns its name */
  async #createAsEtcdUser(image: HelperImage, member: PodMember | undefined, placement: Placement): Promise<string> {
    const { signal } = this.#context;
    const key = member?.name ?? SPARE;
    const architecture = image.kind === 'own' ? undefined : NODE_ARCHITECTURE;
    let input = { ...this.#settings.input, filesSecret: this.#filesSecret };
    this.#cpuShare ??= fetchCpuShare(this.#kubectl, input.members.length + 1, signal);
    const cpuShare = await this.#cpuShare;
    for (;;) {
      await this.#deletePods([key], signal);
      const name = newNameFor(member?.pod.name ?? input.set.name);
      this.#names.set(key, name);
      const owner = await startHelperPod(this.#kubectl, input, { ...placement, name, image, member, architecture, cpuShare }, signal);
      const isOtherUser = runsAsImageUser(input) && owner !== undefined && !isDeepStrictEqual(owner, assumedOwnerOf(input));
      if (!isOtherUser) return name;
      input = { ...input, owner };
    }
  }
}

/** Returns the images to try. Those that are on the nodes already come first. */
function imagesOf({ images, input: { set, warden } }: HelperSettings): HelperImage[] {
  if (images.own !== undefined) return [{ kind: 'own', name: images.own }];
  const installed: HelperImage[] = warden === undefined ? [] : [{ kind: 'own', name: warden.image }];
  return [...installed, { kind: 'etcd', name: textOf(set.container.image) }, { kind: 'base', name: images.base ?? DEFAULT_BASE_IMAGE }];
}

function newNameFor(owner: string): string {
  return `${owner}-recover-${randomBytes(3).toString('hex')}`;
}

function requireThisRelease(hello: Extract<TaskEvent, { event: 'hello' }>): void {
  if (hello.version !== version) throw new UnfitImage(`it has version ${hello.version}, and this command has ${version}`);
  if (hello.protocol !== PROTOCOL) throw new UnfitImage(`it has another build of version ${version}`);
}

function errorOf({ error: { code, message, hint }, rule }: Extract<TaskEvent, { event: 'error' }>): WardenError {
  return rule === undefined ? new WardenError(code, message, { hint }) : new Refusal(rule, message, hint ?? '', code);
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
