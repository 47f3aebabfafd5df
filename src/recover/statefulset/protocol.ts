/**
 * How `recover` talks to its helper pods: `kubectl exec` starts `recover` there, which reads one request and writes
 * events, each as a line of JSON. The task ends when its input does, so it does not outlive the command that started it.
 */
import { once } from 'node:events';
import { createReadStream } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { createInterface } from 'node:readline';
import { pipeline } from 'node:stream/promises';
import type { ProgressEvent } from '../../context.ts';
import { type ErrorDetails, errorDetails, WardenError } from '../../errors.ts';
import type { DataPaths } from '../../data-dir/data-dir.ts';
import { version } from '../../version.ts';
import { Refusal, type Rule } from '../decide/refusal.ts';

/** Makes `recover` serve a task. */
export const HELPER_VARIABLE = 'RECOVER_HELPER';
/** Builds of one version can differ in their tasks. Raise this when a task changes. */
export const PROTOCOL = 5;
/** An emptyDir with the etcd binary, and for copies of the database. */
export const HELPER_DIRECTORY = '/recover';
export const RECEIVED_DATABASE = `${HELPER_DIRECTORY}/received.db`;

/** A member, as the StatefulSet describes it. */
export interface HelpedMember extends DataPaths {
  readonly name: string;
  readonly claim: string;
  readonly peerUrls: readonly string[];
  readonly clientUrl: string;
  /** The value of `quota-backend-bytes`. */
  readonly quota: string | undefined;
  readonly etcdVersion: string | undefined;
}

/** The database that one pod has built, and that all others get. */
export interface BuiltDatabase {
  readonly bytes: number;
  readonly sha256: string;
}

export interface PodFile extends BuiltDatabase {
  readonly path: string;
}

export interface TaskRequest {
  readonly task: string;
  readonly input: unknown;
  readonly member: HelpedMember;
  /** Where the PVC of its data directory is mounted. */
  readonly volumePath: string;
  readonly initialCluster: string;
  readonly endpoints: readonly string[];
  /** What the operator gave for the source and its content. */
  readonly arguments: readonly string[];
  readonly options: Readonly<Record<string, unknown>>;
  /** That of the operator's host, for a time without a zone. */
  readonly timeZone: string;
}

export type TaskEvent =
  | { readonly event: 'hello'; readonly version: string; readonly protocol?: number }
  | { readonly event: 'progress'; readonly progress: ProgressEvent }
  /** The etcd pod has to be deleted. An empty line confirms that its process has exited. */
  | { readonly event: 'restart' }
  | { readonly event: 'result'; readonly result: unknown }
  | { readonly event: 'error'; readonly error: ErrorDetails; readonly rule: Rule | undefined };

export interface Channel {
  readonly signal: AbortSignal;
  readonly progress: (progress: ProgressEvent) => void;
  readonly restartPod: () => Promise<void>;
}

const PROGRESS_INTERVAL_MS = 250;

export async function serveTask(signal: AbortSignal, run: (request: TaskRequest, channel: Channel) => Promise<unknown>): Promise<void> {
  const asText = (_: string, value: unknown): unknown => (typeof value === 'bigint' ? String(value) : value);
  const send = (event: TaskEvent): void => void process.stdout.write(`${JSON.stringify(event, asText)}\n`);
  const input = createInterface({ input: process.stdin });
  const lines = input[Symbol.asyncIterator]();
  const ended = new AbortController();
  input.on('close', () => ended.abort(new WardenError('interrupted', 'the command that started this task has ended')));
  let sentMs = -Infinity;
  const channel: Channel = {
    signal: AbortSignal.any([signal, ended.signal]),
    progress(progress) {
      if (progress.finished !== true && performance.now() - sentMs < PROGRESS_INTERVAL_MS) return;
      sentMs = performance.now();
      send({ event: 'progress', progress });
    },
    async restartPod() {
      send({ event: 'restart' });
      await lines.next();
      channel.signal.throwIfAborted();
    },
  };
  send({ event: 'hello', version, protocol: PROTOCOL });
  try {
    send({ event: 'result', result: await run(JSON.parse(String((await lines.next()).value)) as TaskRequest, channel) });
  } catch (error) {
    send({ event: 'error', error: errorDetails(error), rule: error instanceof Refusal ? error.rule : undefined });
  }
  // Container runtimes can drop the last output of a process that has exited.
  await lines.next();
}

/** A database travels as it is. Its request is therefore an argument of `recover`, in JSON. */
export type Transfer = { readonly send: string } | { readonly receive: number };

export async function serveTransfer(transfer: Transfer, signal: AbortSignal): Promise<void> {
  if ('receive' in transfer) return writeFile(RECEIVED_DATABASE, readInput(transfer.receive), { signal });
  await pipeline(createReadStream(transfer.send), process.stdout, { end: false, signal });
  // Container runtimes can drop the last output of a process that has exited.
  await once(process.stdin.resume(), 'end', { signal });
}

async function* readInput(bytes: number): AsyncGenerator<Buffer> {
  let left = bytes;
  for await (const chunk of process.stdin as AsyncIterable<Buffer>) {
    yield chunk;
    left -= chunk.length;
    if (left <= 0) return;
  }
}
