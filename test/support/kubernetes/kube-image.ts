/** Builds the container image without a container engine: the Dockerfile steps run in directories, and the result runs in one of them. */
import { cpSync, existsSync, mkdirSync, readFileSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, delimiter, dirname, join, resolve } from 'node:path';
import { program } from '../../../tools/programs.ts';
import { addNode } from './image-content.ts';
import { run, startProcess, type Running } from '../processes.ts';
import { removeDirectory, temporaryDirectory } from '../watchdog.ts';

const CONTEXT = join(import.meta.dirname, '../../..');
/** The distroless images set this. */
const BASE_PATH = '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin';

export interface Image extends Disposable {
  /** The image's root directory. */
  readonly root: string;
  /** The fields of its OCI configuration. */
  readonly config: Readonly<Record<'User' | 'WorkingDir', string> & Record<'Env' | 'Entrypoint' | 'Cmd', readonly string[]>>;
  /** The health check command. */
  readonly healthcheck: readonly string[];
  /**
   * Starts a container with this command on the host network.
   * @param user defaults to the image's user
   */
  start(command: readonly string[], user?: string, mounts?: readonly Mount[]): Running;
  /** Starts the entry point with these arguments. */
  run(args: readonly string[], user?: string, mounts?: readonly Mount[]): Running;
}

/** A host file or directory mounted at a path in the container. */
export interface Mount {
  readonly source: string;
  readonly target: string;
}

interface ContainerOptions {
  /** Such as `65532:65532`. */
  readonly user: string;
  readonly workdir?: string;
  readonly env?: Readonly<Record<string, string>>;
  readonly mounts?: readonly Mount[];
}

/** Takes pairs of source and target, followed by the `unshare` options and the command. */
const MOUNT = 'while [ "$1" != -- ]; do mount --bind "$1" "$2"; shift 2; done; shift; exec unshare "$@"';

/** Starts a command on the host network that sees only the files under `root`. */
export function startContainer(
  root: string,
  command: readonly string[],
  { user, workdir = '/', env = {}, mounts = [] }: ContainerOptions,
): Running {
  const [uid, gid] = user.split(':');
  const isRoot = process.getuid?.() === 0;
  // Without root, the container runs as the test's user.
  const identity = isRoot ? [`--setuid=${uid}`, `--setgid=${gid}`] : [];
  const own = isRoot ? [] : ['--user', '--map-root-user'];
  const inside = [...identity, `--root=${root}`, `--wd=${workdir}`, ...command];
  const pairs = mounts.flatMap(({ source, target }) => {
    const at = join(root, target);
    mkdirSync(statSync(source).isDirectory() ? at : dirname(at), { recursive: true });
    if (!existsSync(at)) writeFileSync(at, '');
    return [source, at];
  });
  const args = mounts.length === 0 ? [...own, ...inside] : [...own, '--mount', '/bin/sh', '-ec', MOUNT, 'sh', ...pairs, '--', ...inside];
  return startProcess('unshare', args, { env: { ...env, HOME: '/tmp' } });
}

/** npm installs the packages in half a minute, or ten times that on a busy host. */
const RUN_TIMEOUT_MS = 300_000;

interface Stage {
  readonly root: string;
  workdir: string;
  user: string;
  readonly env: Record<string, string>;
  readonly lists: Record<string, readonly string[]>;
}

interface BuildOptions {
  /** A directory with the source. The default is this checkout. */
  readonly context?: string;
  /** Stands in for the step that installs packages, which takes most of the time. */
  readonly modules?: string;
}

export async function buildImage({ context = CONTEXT, modules }: BuildOptions = {}): Promise<Image> {
  const top = temporaryDirectory('image', tmpdir());
  const stages = new Map<string, Stage>();
  const buildArgs = new Map<string, string>();
  let stage: Stage | undefined;
  for (const [instruction, rest] of instructionsOf(readFileSync(join(context, 'Dockerfile'), 'utf8'))) {
    if (instruction === 'ARG') {
      const [name, value = ''] = rest.split('=');
      buildArgs.set(`\${${name}}`, value);
    } else if (instruction === 'FROM') {
      const [, given = '', name = 'final'] = /^(\S+)(?: AS (\S+))?$/i.exec(rest) ?? [];
      const base = (buildArgs.get(given) ?? given).replace('docker.io/library/', '');
      stage = { root: join(top, name), workdir: '/', user: '0:0', env: {}, lists: {} };
      mkdirSync(stage.root);
      if (base.startsWith('gcr.io/distroless/nodejs')) addNode(stage.root);
      else if (base.startsWith('debian:')) addTools(stage.root);
      else if (!base.startsWith('node:')) throw new Error(`the test has no replacement for the image ${base}`);
      stages.set(name, stage);
    } else if (stage === undefined) throw new Error(`${instruction} before FROM`);
    else if (modules !== undefined && instruction === 'RUN' && rest.startsWith('npm ci '))
      symlinkSync(modules, join(stage.root, stage.workdir, 'node_modules'));
    else await runInstruction(stage, instruction, rest, stages, context);
  }
  const image = stage!;
  const { ENTRYPOINT: entrypoint = [], HEALTHCHECK: healthcheck = [] } = image.lists;
  const start: Image['start'] = (command, user = image.user, mounts = []) =>
    startContainer(image.root, command, { user, workdir: image.workdir, env: image.env, mounts });
  return {
    root: image.root,
    healthcheck,
    config: {
      User: image.user,
      WorkingDir: image.workdir,
      Env: Object.entries({ PATH: BASE_PATH, ...image.env }).map(([name, value]) => `${name}=${value}`),
      Entrypoint: entrypoint,
      Cmd: image.lists['CMD'] ?? [],
    },
    start,
    run: (args, ...rest) => start([...entrypoint, ...args], ...rest),
    [Symbol.dispose]: () => removeDirectory(top),
  };
}

async function runInstruction(
  stage: Stage,
  instruction: string,
  rest: string,
  stages: ReadonlyMap<string, Stage>,
  context: string,
): Promise<void> {
  const inside = (path: string): string => join(stage.root, resolve(stage.workdir, path));
  switch (instruction) {
    case 'WORKDIR':
      stage.workdir = resolve(stage.workdir, rest);
      mkdirSync(inside('.'), { recursive: true });
      return;
    case 'COPY': {
      // Only the tests with a real image builder see the effect of --chown.
      const [, from, args = ''] = /^(?:--from=(\S+) )?(?:--chown=\S+ )?(.*)$/.exec(rest) ?? [];
      const paths = args.split(' ');
      const target = paths.pop()!;
      for (const path of paths) {
        const source = from === undefined ? contextPath(context, path) : join(stages.get(from)!.root, path);
        const intoDirectory = target.endsWith('/') && !statSync(source).isDirectory();
        cpSync(source, intoDirectory ? join(inside(target), basename(path)) : inside(target), { recursive: true, verbatimSymlinks: true });
      }
      return;
    }
    case 'RUN': {
      // addTools has already done this. The test must not install packages on this host.
      if (rest.endsWith(' apt-get install --yes --no-install-recommends busybox-static')) return;
      // The host's commands stand in for those of the base image. Packages may come from the npm cache.
      const PATH = [dirname(process.execPath), process.env['PATH']].join(delimiter);
      const env = { ...process.env, NODE_ENV: undefined, ...stage.env, PATH, npm_config_prefer_offline: 'true', npm_config_audit: 'false' };
      await run('/bin/sh', ['-ec', rest], { cwd: inside('.'), env, timeoutMs: RUN_TIMEOUT_MS });
      return;
    }
    case 'ENV': {
      const [, name = '', value = ''] = /^(\w+)=(\S*)$/.exec(rest) ?? [];
      stage.env[name] = value;
      return;
    }
    case 'USER':
      stage.user = rest;
      return;
    case 'ENTRYPOINT':
    case 'CMD':
      stage.lists[instruction] = JSON.parse(rest) as string[];
      return;
    case 'HEALTHCHECK':
      stage.lists[instruction] = JSON.parse(rest.slice(rest.indexOf('['))) as string[];
      return;
    case 'EXPOSE':
    case 'LABEL':
      return;
    default:
      throw new Error(`the test does not support the instruction ${instruction}`);
  }
}

function instructionsOf(dockerfile: string): [instruction: string, rest: string][] {
  const lines = dockerfile
    .replaceAll(/^\s*#.*\n/gm, '')
    .replaceAll(/\\\n\s*/g, '')
    .split('\n');
  return lines
    .filter((line) => line.trim() !== '')
    .map((line) => [line.split(' ', 1)[0]!.toUpperCase(), line.slice(line.indexOf(' ') + 1).trim()]);
}

/** Only files that .dockerignore allows are in the build context. */
function contextPath(context: string, path: string): string {
  const allowed = readFileSync(join(context, '.dockerignore'), 'utf8')
    .split('\n')
    .flatMap((line) => (line.startsWith('!') ? line.slice(1) : []));
  if (!allowed.some((one) => path === one || path.startsWith(`${one}/`))) throw new Error(`.dockerignore keeps ${path} out of the build`);
  return join(context, path);
}

/** Adds the package that the Dockerfile installs, and what it takes from Debian's base system. */
function addTools(root: string): void {
  for (const name of ['busybox-static', 'util-linux', 'coreutils']) {
    mkdirSync(join(root, 'usr/share/doc', name), { recursive: true });
    writeFileSync(join(root, 'usr/share/doc', name, 'copyright'), '');
  }
  for (const path of [program('busybox'), '/usr/bin/flock', '/bin/true'])
    cpSync(path, join(root, 'usr/bin', basename(path)), { dereference: true });
}
