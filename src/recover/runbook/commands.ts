/** Builds the `recover` command of each host. Another host may have no configuration, and lacks the files of this one. Pure. */
import { envNameOfFlag } from '../../config/options/option.ts';
import { PLACEHOLDER } from '../../restore/build/targets.ts';
import type { DataSource } from '../../restore/candidates/types.ts';
import { sourceArgsOf } from '../../restore/flows/old-data.ts';
import { fetchCommands, hostNeedsNotes, peerNotes, sourceCommandOn, sourceOn } from '../../restore/plan/commands.ts';
import type { PlanInput } from '../../restore/plan/types.ts';
import type { RestoreOptions } from '../../restore/prepare/prepare.ts';
import type { Note } from '../../step.ts';
import { command, optionalFlag } from '../../util/quote.ts';
import { joinCommandOf } from '../next-steps.ts';
import type { RunbookMember, RunbookMembers } from './members.ts';
import type { RunbookCommands } from './steps.ts';

/** What the commands repeat of the operator's call. */
export interface RunbookCall {
  /** Builds a command for this host that reaches the cluster and the stores. */
  warden(...args: readonly string[]): string;
  readonly hasStores: boolean;
  /** Nothing on this host says where etcd is, as with only `--from`. */
  readonly lacksEndpoints: boolean;
  /** The name of the cluster, if only the stores have shown it. `backup` does not look it up there. */
  readonly storedName: string | undefined;
  /** The flags of `recover` that mean the same on every host. */
  readonly dataFlags: readonly string[];
  /** Those that name a file of this host. */
  readonly localFlags: readonly string[];
  /** The flags that `recover` and `--join` share. */
  readonly hostFlags: readonly string[];
  /** The connection flags of this host. They fit the others only if it is a member's host too. */
  readonly accessFlags: readonly string[];
  /** The values of `--survivor`, by member. */
  readonly survivors: ReadonlyMap<string, string>;
  /** They protect the backup that `recover` takes. As flags, they would be refused on a host with a configuration file. */
  readonly protection: ReadonlyMap<string, string>;
}

export interface RunbookSource {
  readonly options: Pick<RestoreOptions, 'source' | 'dataDir' | 'walDir'>;
  readonly isNamed: boolean;
  /** The member that has the newest data. */
  readonly survivor: DataSource | undefined;
  /** Undefined if that member is on another host. */
  readonly input: PlanInput | undefined;
  readonly hasAuthentication: boolean;
}

const PROTECTION_NOTE = 'the variables protect the backup that it takes: copy the files that they name to that host';
const DIRECTORY_NOTE = 'if its etcd is a bare process that has exited, add --data-dir';
const CREDENTIALS_NOTE = 'add the certificates or the --user that etcd needs';
const LOGIN_NOTE = 'without a configuration file there, add --user and --password-file, unless a certificate has the root role';

export function runbookCommandsOf(members: RunbookMembers, source: RunbookSource, call: RunbookCall): RunbookCommands {
  const { first, others } = members;
  const isMemberHost = [first, ...others].some(({ isLocal }) => isLocal);
  const accessFlags = isMemberHost ? call.accessFlags : [];
  const loginNotes = source.hasAuthentication && !isMemberHost ? [LOGIN_NOTE] : [];
  const survivors = [...call.survivors].flatMap(([name, value]) => (name === first.name ? [] : ['--survivor', value]));
  const flags = [...selectionOf(first, members, source), ...call.hostFlags, ...call.dataFlags, ...survivors];
  const recovery = first.isLocal ? recoverHere(flags, source, call) : recoverElsewhere(first, [...flags, ...accessFlags], source, call);
  const mayBeBare = source.options.dataDir === undefined && (first.setup?.platform ?? 'plain') === 'plain';
  const directoryNotes = mayBeBare ? [DIRECTORY_NOTE] : [];
  const mayHaveExited = !first.isRunning && !flags.includes('--data-dir');
  const target = { clientUrl: first.clientUrls[0] ?? (first.host || 'HOST') };
  return {
    ...recovery,
    recoverNotes: [...recovery.recoverNotes, ...loginNotes, ...(mayHaveExited ? directoryNotes : [])],
    joinOf(member) {
      const own = [...directoryFlagsOf(member, source), ...call.hostFlags, ...accessFlags];
      return withVariables(keyPrefixOf(call), joinCommandOf(target, member, own, { sharesHost: sharesHost(member, members) }));
    },
    joinNotes: loginNotes,
    lateJoinNotes: directoryNotes,
    ...acceptanceOf(first, source, call),
  };
}

function acceptanceOf(first: RunbookMember, source: RunbookSource, call: RunbookCall): Pick<RunbookCommands, 'accept' | 'acceptNotes'> {
  if (!call.hasStores || first.isLocal) return { accept: undefined, acceptNotes: [] };
  const endpoint = call.lacksEndpoints ? first.clientUrls[0] : undefined;
  const flags = [...optionalFlag('--endpoints', endpoint), ...optionalFlag('--cluster', call.storedName)];
  const needsCredentials = endpoint !== undefined && (endpoint.startsWith('https:') || source.hasAuthentication);
  const accept = call.warden('backup', '--accept-cluster', ...flags);
  const hasCredentials = / --(?:cacert|cert|user) /.test(accept);
  return { accept, acceptNotes: needsCredentials && !hasCredentials ? [CREDENTIALS_NOTE] : [] };
}

type Recovery = Pick<RunbookCommands, 'fetch' | 'recover' | 'recoverNotes'>;

function recoverHere(flags: readonly string[], { options, isNamed, input }: RunbookSource, call: RunbookCall): Recovery {
  const named = isNamed && input !== undefined ? [...sourceArgsOf(options.source, input), ...revisionFlagOf(input)] : [];
  return { fetch: [], recover: call.warden('recover', ...withoutRepeats(named, flags), ...flags, ...call.localFlags), recoverNotes: [] };
}

/** Without a named source, the command also finds the disk of that host, which this one cannot see. */
function recoverElsewhere(first: RunbookMember, flags: readonly string[], source: RunbookSource, call: RunbookCall): Recovery {
  const { options, isNamed, input } = source;
  const withoutStores = (...args: readonly string[]): string =>
    withVariables(keyPrefixOf(call), command('etcd-warden', 'recover', ...withoutRepeats(args, flags), ...flags));
  if (input === undefined) return { fetch: [], recover: withoutStores(), recoverNotes: [] };
  if ('member' in options.source) {
    const recoverNotes = [`first copy ${options.source.member.path} to the same path on that host`];
    return { fetch: [], recover: withoutStores(...sourceArgsOf(options.source, input)), recoverNotes };
  }

  const stored = sourceOn(input, false);
  const named = isNamed ? [stored.name, ...revisionFlagOf(input)] : [];
  const recover = sourceCommandOn(input, false, ['recover', ...named, ...stored.flags, ...withoutRepeats(flags, stored.flags)]);
  return {
    fetch: fetchCommands(input, first, { here: false }),
    recover: withVariables(call.protection, recover),
    recoverNotes: [...keyNotesOf(input, first), ...(namesFiles(call.protection) ? [PROTECTION_NOTE] : [])],
  };
}

function keyNotesOf({ peers, fromPod }: PlanInput, { host }: RunbookMember): Note[] {
  if (fromPod !== undefined) return hostNeedsNotes(fromPod);
  return peers === undefined ? [] : peerNotes(peers, [host]);
}

function revisionFlagOf({ content }: PlanInput): string[] {
  return optionalFlag('--revision', content.revision?.toString());
}

const SWITCHES: ReadonlySet<string> = new Set(['--salvage', '--accept-missing-writes', '--accept-unsigned']);

function withoutRepeats(args: readonly string[], others: readonly string[]): string[] {
  return args.filter((arg) => !SWITCHES.has(arg) || !others.includes(arg));
}

function selectionOf(first: RunbookMember, members: RunbookMembers, source: RunbookSource): string[] {
  return [...(sharesHost(first, members) ? ['--member', first.name] : []), ...directoryFlagsOf(first, source)];
}

function sharesHost(member: RunbookMember, { first, others }: RunbookMembers): boolean {
  const neighbors = [first, ...others].filter(({ name }) => name !== member.name);
  return neighbors.some(({ isLocal, host }) => (isLocal && member.isLocal) || host === member.host);
}

/** A unit or a static pod shows its directories. A process that has exited does not, and a container needs them as evidence. */
function directoryFlagsOf({ name, setup }: RunbookMember, { options, survivor }: RunbookSource): string[] {
  const flagsOf = (dataDir: string | undefined, walDir: string | undefined): string[] =>
    dataDir === undefined ? [] : ['--data-dir', dataDir, ...optionalFlag('--wal-dir', walDir)];
  if (setup?.platform === 'systemd' || setup?.platform === 'kubeadm') return [];
  if (setup?.dataDir !== undefined) return flagsOf(setup.dataDir, setup.walDir);
  if (survivor?.name === name && survivor.kind === 'disk') return flagsOf(survivor.place, survivor.disk?.walDir);
  const [dataDir, walDir] = [options.dataDir, options.walDir].map((pattern) => pattern?.replaceAll(PLACEHOLDER, () => name));
  return flagsOf(dataDir, walDir);
}

/** The record of a recovery is below that prefix in etcd, so each command needs it. */
function keyPrefixOf({ protection }: RunbookCall): ReadonlyMap<string, string> {
  return new Map([...protection].filter(([variable]) => variable === envNameOfFlag('key-prefix')));
}

function namesFiles(variables: ReadonlyMap<string, string>): boolean {
  return variables.has(envNameOfFlag('signing-key-file'));
}

/** With `env`, the line works after `sudo`. */
export function withVariables(variables: ReadonlyMap<string, string>, line: string): string {
  if (variables.size === 0) return line;
  return `${command('env', ...Array.from(variables, ([name, value]) => `${name}=${value}`))} ${line.replace(/^env /, '')}`;
}
