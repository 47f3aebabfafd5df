/** Finds etcd in the command line of a unit or container, behind shells, wrappers such as `nice`, and `docker run`. */
import { basename, isAbsolute, join, resolve } from 'node:path';
import { argumentsIn, etcdCommandInScript } from '../statefulset/script.ts';
import { unknown, unknownIn } from '../statefulset/unknown-values.ts';
import { readText, viewThrough, type Volume } from './files.ts';
import type { EtcdCommand } from './types.ts';

const SHELLS = new Set(['sh', 'bash', 'dash', 'ash', 'zsh']);
const WRAPPERS = new Set(
  'env nice ionice chrt taskset numactl setpriv prlimit sudo runuser nohup stdbuf tini dumb-init gosu su-exec'.split(' '),
);
const CONTAINER_RUNTIMES = new Set(['docker', 'podman', 'nerdctl']);
/** These flags of wrappers take a user or directory, which is often called etcd too. */
const NAMING_FLAGS = /^(?:-[ugC]|--(?:user|group|chdir|reuid|regid)|gosu|su-exec)$/;

/** Matches `etcd`, and versioned names such as `etcd-v3.5.9` and `etcd3`. */
export function isEtcdBinary(path: string): boolean {
  return !path.startsWith('-') && /^etcd(?:-?v?\d[\d.]*)?$/.test(basename(path));
}

/** The same binary also runs as a proxy, or prints its version. Such a process has no data. */
export function isServer(args: readonly string[]): boolean {
  return !['grpc-proxy', 'gateway'].includes(args[0] ?? '') && !args.some((arg) => /^--?(?:version|help|h)$/.test(arg));
}

/**
 * @param argv includes the binary
 * @returns undefined if the command does not start an etcd server
 */
export async function findEtcdCommand(
  argv: readonly string[],
  context: Omit<EtcdCommand, 'args'>,
  root: string,
): Promise<EtcdCommand | undefined> {
  const [binary = '', ...args] = argv;
  const name = basename(binary);
  if (isEtcdBinary(binary)) return isServer(args) ? { ...context, args, binary } : undefined;
  if (SHELLS.has(name)) return inShell(args, context);
  if (CONTAINER_RUNTIMES.has(name)) return inContainer(args, context, root);
  if (!WRAPPERS.has(name)) return undefined;
  const isCommand = (arg: string): boolean => isEtcdBinary(arg) || [SHELLS, CONTAINER_RUNTIMES].some((set) => set.has(basename(arg)));
  const at = args.findIndex((arg, index) => !arg.includes('=') && isCommand(arg) && !NAMING_FLAGS.test(basename(argv[index]!)));
  if (at < 0) return undefined;
  const own = args.slice(0, at);
  const environment = new Map([...context.environment, ...own.filter((arg) => /^\w+=/.test(arg)).map(assignmentOf)]);
  const changesDirectory = own.some((arg) => /^(?:-C|--chdir)/.test(arg));
  const gap = context.gap ?? (name === 'sudo' ? 'sudo changes its environment' : undefined);
  const view = changesDirectory ? { ...context.view, cwd: undefined } : context.view;
  return findEtcdCommand(args.slice(at), { ...context, environment, view, gap }, root);
}

export function assignmentOf(text: string): [name: string, value: string] {
  const at = text.indexOf('=');
  return at < 0 ? [text, ''] : [text.slice(0, at), text.slice(at + 1)];
}

function inShell(args: readonly string[], context: Omit<EtcdCommand, 'args'>): EtcdCommand | undefined {
  const at = args.findIndex((arg) => /^-[a-z]*c[a-z]*$/.test(arg));
  const script = at < 0 ? undefined : args.slice(at + 1).find((arg) => !arg.startsWith('-'));
  if (script === undefined) return undefined;
  const runs = (command: string): boolean => new RegExp(`(?:^|[;&|(\\n])\\s*(?:${command})\\s`).test(script);
  const gap = context.gap ?? (runs('\\.|source') || /\bETCD_\w+=/.test(script) ? 'its shell script sets environment variables' : undefined);
  const variables = new Map(context.environment);
  // The shell expands a variable that is not set to nothing.
  if (gap === undefined) for (const [, name = ''] of script.matchAll(/\$\{?(ETCD\w*)/g)) if (!variables.has(name)) variables.set(name, '');
  if (runs('\\.|source')) variables.clear();
  const words = etcdCommandInScript(script, variables) ?? [];
  const found = argumentsIn(words);
  if (found === undefined || !isServer(found)) return undefined;
  const environment = gap === context.gap ? context.environment : new Map<string, string>();
  const view = runs('cd') ? { ...context.view, cwd: undefined } : context.view;
  const mayChangePath = /\bPATH=/.test(script) || runs('\\.|source');
  const binary = binaryIn(words.slice(0, words.length - found.length), mayChangePath);
  return { ...context, args: withoutRedirections(found), binary, environment, gap, view };
}

/** Drops `2>log` and `>> log`, which would pass for the value of a Boolean flag. */
function withoutRedirections(words: readonly string[]): string[] {
  return words.filter((word, index) => !/^\d*[<>]/.test(word) && !/^\d*[<>]+$/.test(words[index - 1] ?? ''));
}

/**
 * @param words a shell command up to its etcd
 * @returns undefined unless it is certain which file runs. Behind `docker run` or `chroot`, the path is not one of this host
 */
function binaryIn(words: readonly string[], mayChangePath: boolean): string | undefined {
  const command = words.filter((word) => word !== 'exec' && !/^\w+=/.test(word));
  const binary = command.at(-1);
  if (binary === undefined || unknownIn(binary) !== undefined) return undefined;
  const [launcher, ...others] = command.slice(0, -1).map((word) => basename(word));
  if (launcher !== undefined && !WRAPPERS.has(launcher)) return undefined;
  if (others.some((word) => CONTAINER_RUNTIMES.has(word))) return undefined;
  return isAbsolute(binary) || !mayChangePath ? binary : undefined;
}

/** The flags of `docker run` and `podman run` that take no value. */
const SWITCHES =
  /^(?:-[ditPq]+|--(?:rm|detach|interactive|tty|init|privileged|read-only|replace|publish-all|quiet|no-healthcheck|no-hosts|oom-kill-disable|sig-proxy|env-host))$/;

async function inContainer(args: readonly string[], outer: Omit<EtcdCommand, 'args'>, root: string): Promise<EtcdCommand | undefined> {
  const run = args.indexOf('run');
  if (run < 0) return undefined;
  const flags: [string, string][] = [];
  let at = run + 1;
  for (; args[at]?.startsWith('-') === true; at += 1) {
    const arg = args[at]!;
    if (SWITCHES.test(arg)) continue;
    if (/^-[^-]./.test(arg)) flags.push([arg.slice(0, 2), arg.slice(2).replace(/^=/, '')]);
    else flags.push(arg.includes('=') ? assignmentOf(arg) : [arg, args[(at += 1)] ?? '']);
  }
  const valuesOf = (...names: readonly string[]): string[] => flags.flatMap(([name, value]) => (names.includes(name) ? [value] : []));
  const cwd = outer.view.cwd ?? '/';
  const files = await Promise.all(valuesOf('--env-file').map((path) => readText(join(root, resolve(cwd, path)))));
  // These files are not in systemd's format: quotes are part of the value.
  const lines = files.flatMap((text = '') => text.split(/\r?\n/).filter((line) => /^\s*\w/.test(line)));
  const environment = new Map(
    [...lines, ...valuesOf('-e', '--env')].map((text): [string, string] =>
      text.includes('=') ? assignmentOf(text.trimStart()) : [text.trim(), outer.environment.get(text.trim()) ?? ''],
    ),
  );
  const volumes = [...valuesOf('-v', '--volume').map(volumeOf), ...valuesOf('--mount').map(mountOf)];
  const [image = '', ...command] = args.slice(at);
  const container = {
    environment,
    view: viewThrough(volumes, valuesOf('-w', '--workdir').at(-1), root),
    gap: files.includes(undefined) ? 'the environment file of its container cannot be read' : outer.gap,
  };
  return inImage({ image, argv: [...valuesOf('--entrypoint').slice(-1), ...command] }, container, root);
}

export function isEtcdImage(image: string): boolean {
  return /(?:^|\/)(?:[a-z]+-)*etcd(?:-(?:amd64|arm64))?(?:[:@][^/]*)?$/.test(image);
}

/** Without a command, or with flags only, the image decides what runs. */
export function inImage(
  { image, argv }: { readonly image: string; readonly argv: readonly string[] },
  context: Omit<EtcdCommand, 'args'>,
  root: string,
): Promise<EtcdCommand | undefined> {
  const usesEntrypoint = argv.length === 0 || argv[0]!.startsWith('-');
  const environment = new Map([['HOSTNAME', unknown('the host name of its container')], ...context.environment]);
  return findEtcdCommand(usesEntrypoint && isEtcdImage(image) ? ['etcd', ...argv] : argv, { ...context, environment, image }, root);
}

/** `SOURCE:TARGET[:OPTIONS]`. A source that is not a path names a volume, whose location only the runtime knows. */
function volumeOf(text: string): Volume {
  const [source = '', target = source] = text.split(':');
  return { target, source: text.includes(':') && isAbsolute(source) ? source : undefined };
}

function mountOf(text: string): Volume {
  const fields = new Map(text.split(',').map(assignmentOf));
  const target = fields.get('target') ?? fields.get('dst') ?? fields.get('destination') ?? '';
  return { target, source: fields.get('type') === 'bind' ? (fields.get('source') ?? fields.get('src')) : undefined };
}
