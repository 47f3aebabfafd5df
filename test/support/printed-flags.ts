/** Fails a test whose command prints a bare flag that it does not accept. The operator would add it, and get a usage error. */
import { COMMANDS } from '../../src/cli/commands.ts';
import { commandFlags } from '../../src/cli/help/flags.ts';
import { printsReference } from './suggestions/printed.ts';

type FlagTable = ReadonlyMap<string, ReadonlySet<string>>;

const FLAG = /(?<![\w-])--[a-z][a-z0-9-]*/g;
/** `etcd-warden compact`, or a command name that starts a code span. */
const OWN_COMMAND = /(?<=etcd-warden\S{0,80} |`)([a-z][a-z-]*)/g;
/** Matches the text before a flag that belongs to another program. */
const OTHER_PROGRAM =
  /\b(?:etcdctl|etcdutl|kubectl|kubeadm|crictl|ctr|docker|helm|systemctl|journalctl|systemd-run|sha256sum|rke2|k3s|curl|aws|az|gcloud|grpc-proxy|proxy without|etcd(?= -| $)) [^`]*$/;
/** An argument in a manifest or on a continued line, and an environment variable of etcd with its flag. */
const ETCD_SETTING = /^\s*(?:- ['"]?)?--[\w-]+(?:[= ]\S+)?['"]?(?: \\)?$|\bETCD_(?!WARDEN)/;

/** `restore` has these flags in common with etcd, whose settings many commands print. */
const ETCD_FLAGS = ['--name', '--initial-advertise-peer-urls', '--initial-cluster-token'];

let table: Promise<FlagTable> | undefined;

async function loadFlagTable(): Promise<FlagTable> {
  const rows = COMMANDS.map(async ({ name, load }) => {
    const flags = commandFlags({ ...(await load()).definition, name }).map(({ option }) => option.long!);
    return [name, new Set(flags)] as const;
  });
  return new Map(await Promise.all(rows));
}

/**
 * A flag is not bare if its line names a command that accepts it. An indented line, such as the note of a step, may
 * refer to any command in the output.
 */
export async function checkPrintedFlags(args: readonly string[], stdout: string, stderr: string): Promise<void> {
  const command = args.find((arg) => COMMANDS.some(({ name }) => name === arg));
  const text = `${args.includes('--json') ? jsonErrorOf(stdout) : stdout}\n${stderr}`;
  if (command === undefined || printsReference(args) || !text.includes('--')) return;

  const accepted = await (table ??= loadFlagTable());
  const anyAccepts = (names: readonly string[], flag: string): boolean => names.some((name) => accepted.get(name)?.has(flag));
  const typed = new Set(args.join(' ').match(FLAG));
  const inOutput = commandsIn(text);
  const faults = text.split('\n').flatMap((line) => {
    const named = [command, ...(/^\s/.test(line) ? inOutput : commandsIn(line))];
    const ours = flagsIn(line).filter((flag) => anyAccepts([...accepted.keys()], flag));
    const rejected = ours.filter((flag) => !typed.has(flag) && !ETCD_FLAGS.includes(flag) && !anyAccepts(named, flag));
    return rejected.map((flag) => `\`${command}\` does not accept ${flag}, but prints it in the line: ${line.trim()}`);
  });
  if (faults.length === 0) return;
  throw new Error([...new Set(faults), `Write a complete command in that message. The call was: etcd-warden ${args.join(' ')}`].join('\n'));
}

function flagsIn(line: string): string[] {
  if (ETCD_SETTING.test(line)) return [];
  return [...line.matchAll(FLAG)].filter(({ index }) => !OTHER_PROGRAM.test(line.slice(0, index))).map(([flag]) => flag);
}

function commandsIn(text: string): string[] {
  return Array.from(text.matchAll(OWN_COMMAND), ([, name]) => name!);
}

/** Other JSON fields are data, such as the arguments of etcd. */
function jsonErrorOf(stdout: string): string {
  return /^\{\s*"error":/.test(stdout) ? stdout : '';
}
