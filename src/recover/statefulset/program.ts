/** Sends this program into a helper pod whose image lacks it. That needs a shell, coreutils and gzip there. */
import { createHash } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { readdir, readFile, realpath } from 'node:fs/promises';
import { machine } from 'node:os';
import { dirname, join } from 'node:path';
import { isSea } from 'node:sea';
import { Readable } from 'node:stream';
import { buffer, text } from 'node:stream/consumers';
import { pipeline } from 'node:stream/promises';
import { createGzip } from 'node:zlib';
import { exists } from '../../data-dir/files.ts';
import { refused, WardenError } from '../../errors.ts';
import type { Kubectl } from '../../platform/statefulset/kubectl.ts';
import { pushAll } from '../../util/values.ts';
import { UnfitImage } from './helper-pod.ts';

/** The single executable needs only glibc and libstdc++. With Node in the image, the npm package runs on any architecture. */
export const DEFAULT_BASE_IMAGE = isSea() ? 'docker.io/library/debian:13-slim' : 'docker.io/library/node:24-slim';

/** The label `kubernetes.io/arch` of the nodes on which the single executable runs. */
export const NODE_ARCHITECTURE = isSea() ? process.arch.replace('x64', 'amd64') : undefined;

export interface Program {
  /** The single executable, or Node. */
  readonly executable: string;
  /** The path of `bin/etcd-warden`, or of a link to it. Undefined for the single executable. */
  readonly script: string | undefined;
  readonly platform: string;
  /** As `uname -m` prints it. */
  readonly architecture: string;
}

export const THIS_PROGRAM: Program = {
  executable: process.execPath,
  script: isSea() ? undefined : process.argv[1],
  platform: process.platform,
  architecture: machine(),
};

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

/** Each line of the archive is one file. */
const UNPACK = `const archive = process.argv[1] + '.jsonl';
  readline.createInterface(fs.createReadStream(archive)).on('line', (line) => {
    const [name, content] = JSON.parse(line);
    const file = path.join(process.argv[1], name);
    fs.mkdirSync(path.dirname(file), { recursive: true });
    fs.writeFileSync(file, content, 'base64');
  }).on('close', () => fs.rmSync(archive));`;

/** Starts a command in the pod. */
export type Exec = (argv: readonly string[]) => Pick<ReturnType<Kubectl['spawn']>, 'child' | 'failure'>;

interface Payload {
  readonly compressed: Buffer;
  readonly sha256: string;
}

/** Compresses each part once, for all pods. */
export class ProgramSender {
  readonly #program: Program;
  readonly #directory: string;
  #executable: Promise<Payload> | undefined;
  #package: Promise<Payload> | undefined;

  /** @param directory where the pods store it */
  constructor(program: Program, directory: string) {
    this.#program = program;
    this.#directory = directory;
  }

  /**
   * @returns the command that starts etcd-warden in the pod
   * @throws UnfitImage, or WardenError `refused` if no image would help
   */
  async send(exec: Exec): Promise<string[]> {
    const { script } = this.#program;
    const [architecture = '', node] = (await tryInImage(exec, ['sh', '-c', PROBE])).trim().split('\n');
    if (script === undefined) return [await this.#sendExecutable(exec, architecture)];

    const runtime = node ?? (await this.#sendExecutable(exec, architecture));
    const root = join(await realpath(script), '../..');
    const target = `${this.#directory}/package`;
    this.#package ??= compress(Readable.from(readArchive(root)));
    await sendFile(exec, `${target}.jsonl`, await this.#package);
    await tryInImage(exec, [runtime, '-e', UNPACK, target]);
    return [runtime, join(target, root, 'bin/etcd-warden')];
  }

  async #sendExecutable(exec: Exec, nodeArchitecture: string): Promise<string> {
    const { executable, script, platform, architecture } = this.#program;
    if (platform !== 'linux' || architecture !== nodeArchitecture) {
      const mismatch = `the node runs Linux on ${nodeArchitecture}, and this program is built for ${platform} on ${architecture}`;
      // An image with its own Node still runs the scripts.
      if (script !== undefined) throw new UnfitImage(mismatch);
      throw refused(
        mismatch,
        `use the npm package of etcd-warden, run this on a host with ${nodeArchitecture}, or name an image of it with --image`,
      );
    }
    const target = `${this.#directory}/executable`;
    this.#executable ??= compress(createReadStream(executable));
    await sendFile(exec, target, await this.#executable);
    return target;
  }
}

/** The files keep their whole paths, so Node finds each dependency where it does on this host. */
async function* readArchive(root: string): AsyncGenerator<string> {
  for (const path of await listInstalledFiles(root)) yield `${JSON.stringify([path, await readFile(path, 'base64')])}\n`;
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

// Lists the files that an installation needs in order to run on another host with Node.

/** Types, tests, source maps, documents, and the builds for bundlers and browsers. */
const NEVER_LOADED = /\.(?:d\.[cm]?ts|test\.ts|map|md)$|^(?:dist-types|react-native)$/;

type Manifest = Partial<Record<'dependencies' | 'optionalDependencies' | 'peerDependencies', Record<string, string>>>;

/**
 * The npm package is a bundle. A checkout and an installation from git run the source, which needs its dependencies.
 * @returns absolute paths
 * @throws WardenError `refused` if a dependency is missing
 */
async function listInstalledFiles(root: string): Promise<string[]> {
  const bin = await listFiles(join(root, 'bin'));
  if (!(await exists(join(root, 'src')))) return [...bin, ...(await listFiles(join(root, 'dist')))];
  const files = [...bin, join(root, 'package.json'), ...(await listFiles(join(root, 'src')))];
  // The loop also visits the packages that it adds.
  const packages = new Set(await findDependencies(root));
  for (const directory of packages) {
    pushAll(files, await listFiles(directory));
    for (const dependency of await findDependencies(directory)) packages.add(dependency);
  }
  return files;
}

async function listFiles(directory: string): Promise<string[]> {
  const files: string[] = [];
  for (const entry of await readdir(directory, { withFileTypes: true })) {
    if (entry.name === 'node_modules' || NEVER_LOADED.test(entry.name)) continue;
    const path = join(directory, entry.name);
    if (entry.isDirectory()) pushAll(files, await listFiles(path));
    else if (entry.isFile()) files.push(path);
  }
  return files;
}

async function findDependencies(directory: string): Promise<string[]> {
  const manifest = JSON.parse(await readFile(join(directory, 'package.json'), 'utf8')) as Manifest;
  const optional = { ...manifest.optionalDependencies, ...manifest.peerDependencies };
  const found: string[] = [];
  for (const name of Object.keys({ ...manifest.dependencies, ...optional })) {
    const path = await findPackage(name, directory);
    if (path !== undefined) found.push(path);
    else if (!(name in optional))
      throw refused(
        `this installation cannot be sent into the helper pods: the package ${name}, which ${directory} needs, is not installed`,
        'use the single executable or the npm package, or name an image with --image',
      );
  }
  return found;
}

/** Searches as Node does. `require.resolve` fails for a package that does not export its package.json. */
async function findPackage(name: string, from: string): Promise<string | undefined> {
  const path = join(from, 'node_modules', name);
  if (await exists(join(path, 'package.json'))) return path;
  const parent = dirname(from);
  return parent === from ? undefined : findPackage(name, parent);
}
