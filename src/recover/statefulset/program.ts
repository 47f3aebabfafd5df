/** Sends this program into a helper pod whose image lacks it. That needs a shell, coreutils and gzip there. */
import { createHash } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { readdir, readFile, realpath } from 'node:fs/promises';
import { machine } from 'node:os';
import { join, relative } from 'node:path';
import { isSea } from 'node:sea';
import { Readable } from 'node:stream';
import { buffer, text } from 'node:stream/consumers';
import { pipeline } from 'node:stream/promises';
import { createGzip } from 'node:zlib';
import { WardenError } from '../../errors.ts';
import { exists } from '../../local-data/files.ts';
import type { Kubectl } from '../../platform/statefulset/kubectl.ts';
import { refused } from '../../restore-build/errors.ts';
import { UnfitImage } from './helper-pod.ts';
import { HELPER_DIRECTORY } from './protocol.ts';

/** The single executable needs only glibc and libstdc++. With Node in the image, the npm package runs on any architecture. */
export const DEFAULT_BASE_IMAGE = isSea() ? 'docker.io/library/debian:13-slim' : 'docker.io/library/node:24-slim';

const EXECUTABLE = `${HELPER_DIRECTORY}/executable`;
const PACKAGE = `${HELPER_DIRECTORY}/package`;

const PROBE = `for tool in uname head wc gzip sha256sum chmod rm; do command -v $tool >/dev/null || { echo "it has no $tool" >&2; exit 1; }; done
  uname -m; command -v node || true`;

/**
 * Takes the path and the compressed size, and prints the SHA-256 of the file. A container runtime may make the input
 * non-blocking, so a failed read is retried, for a minute if it brings nothing.
 */
const RECEIVE = `set -e; : >"$1.gz"; size=0; idle=0
  until error=$(head -c $(($2 - size)) 2>&1 >>"$1.gz"); do
    before=$size; size=$(wc -c <"$1.gz")
    if [ "$size" -gt "$before" ]; then idle=0; else idle=$((idle + 1)); sleep 0.02; fi
    [ $idle -lt 3000 ] || { echo "$error" >&2; exit 1; }
  done
  gzip -d <"$1.gz" >"$1"; rm "$1.gz"; chmod 755 "$1"; sha256sum <"$1"`;

const UNPACK = `for (const [name, content] of JSON.parse(fs.readFileSync(process.argv[1] + '.json'))) {
    const file = path.join(process.argv[1], name);
    fs.mkdirSync(path.dirname(file), { recursive: true });
    fs.writeFileSync(file, content, 'base64');
  }`;

/** Starts a command in the pod. */
export type Exec = (argv: readonly string[]) => ReturnType<Kubectl['spawn']>;

interface Payload {
  readonly compressed: Buffer;
  readonly sha256: string;
}

/** Compresses each part once, for all pods. */
export class ProgramSender {
  #executable: Promise<Payload> | undefined;
  #package: Promise<Payload> | undefined;

  /**
   * @returns the command that starts etcd-warden in the pod
   * @throws UnfitImage, or WardenError `refused` if no image would help
   */
  async send(exec: Exec): Promise<string[]> {
    const [architecture = '', node] = (await tryInImage(exec, ['sh', '-c', PROBE])).trim().split('\n');
    if (isSea()) return [await this.#sendExecutable(exec, architecture)];
    this.#package ??= packPackage();
    await sendFile(exec, `${PACKAGE}.json`, await this.#package);
    const runtime = node ?? (await this.#sendExecutable(exec, architecture));
    await tryInImage(exec, [runtime, '-e', UNPACK, PACKAGE]);
    return [runtime, `${PACKAGE}/bin/etcd-warden`];
  }

  async #sendExecutable(exec: Exec, architecture: string): Promise<string> {
    if (process.platform !== 'linux' || architecture !== machine()) {
      const mismatch = `the node runs Linux on ${architecture}, and this program is built for ${process.platform} on ${machine()}`;
      if (!isSea()) throw new UnfitImage(mismatch);
      throw refused(
        mismatch,
        `use the npm package of etcd-warden, run this on a host with ${architecture}, or name an image of it with --image`,
      );
    }
    this.#executable ??= compress(createReadStream(process.execPath));
    await sendFile(exec, EXECUTABLE, await this.#executable);
    return EXECUTABLE;
  }
}

async function packPackage(): Promise<Payload> {
  const root = join(await realpath(process.argv[1] ?? '.'), '../..');
  const isBundled = (await exists(join(root, 'dist'))) && !(await exists(join(root, 'src')));
  if (!isBundled)
    throw refused(
      'this etcd-warden runs from its source, which cannot be sent into the helper pods',
      'use the single executable or the npm package, which `npm run package` builds, or name an image with --image',
    );
  const files: [name: string, content: string][] = [];
  for (const directory of ['bin', 'dist'])
    for (const entry of await readdir(join(root, directory), { recursive: true, withFileTypes: true })) {
      const path = join(entry.parentPath, entry.name);
      if (entry.isFile() && !path.endsWith('.map')) files.push([relative(root, path), await readFile(path, 'base64')]);
    }
  return compress(Readable.from(Buffer.from(JSON.stringify(files))));
}

async function compress(source: Readable): Promise<Payload> {
  const hash = createHash('sha256');
  source.on('data', (chunk) => hash.update(chunk));
  const compressed = await pipeline(source, createGzip({ level: 1 }), buffer);
  return { compressed, sha256: hash.digest('hex') };
}

async function sendFile(exec: Exec, path: string, { compressed, sha256 }: Payload): Promise<void> {
  const received = await run(exec, ['sh', '-c', RECEIVE, 'sh', path, String(compressed.length)], compressed);
  if (received instanceof Error) throw received;
  if (!received.startsWith(sha256))
    throw new WardenError('failed', 'etcd-warden was damaged on its way into a helper pod', { hint: 'run the same command again' });
}

async function tryInImage(exec: Exec, argv: readonly string[]): Promise<string> {
  const output = await run(exec, argv);
  if (output instanceof Error) throw new UnfitImage(output.message);
  return output;
}

/** The input stays open until the command has ended, because a runtime may close its output together with it. */
async function run(exec: Exec, argv: readonly string[], input?: Buffer): Promise<string | WardenError> {
  const { child, failure } = exec(argv);
  if (input !== undefined) child.stdin.write(input);
  const [output, error] = await Promise.all([text(child.stdout).catch(() => ''), failure]);
  return error ?? output;
}
