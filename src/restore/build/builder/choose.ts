/**
 * Chooses the database builder: etcd's own tool or etcd-warden. The native builder needs half the time and disk space.
 * The tool is preferred if the user names it, and for a release that may still change its format. Anything that the tool
 * does not support is built natively.
 */
import { refused, WardenError } from '../../../errors.ts';
import { findRestoreTool, restoreTool } from '../etcd-binaries.ts';
import type { Builder, BuilderChoice, Content, EtcdMinor } from '../types.ts';

/** The stable releases for which test/integration/restore compares the database and the WAL of both builders. */
const EQUAL_MINORS: readonly EtcdMinor[] = ['3.5', '3.6', '3.7'];

export interface BuilderOptions {
  readonly builder: 'auto' | Builder;
  /** The path of the tool; undefined means that the PATH is searched. */
  readonly etcdutl: string | undefined;
  readonly minor: EtcdMinor;
  readonly content: Content;
  /** The backup is known to contain active alarms. */
  readonly alarms: boolean;
}

export interface ChosenBuilder extends BuilderChoice {
  readonly binary: string | undefined;
}

export async function chooseBuilder(options: BuilderOptions, signal: AbortSignal): Promise<ChosenBuilder> {
  const { builder, minor, etcdutl } = options;
  const native = (reason: string): ChosenBuilder => {
    if (builder === 'etcdutl') throw cannotBuild(reason);
    return { name: 'native', reason, binary: undefined };
  };
  if (builder === 'native') return native('as requested');
  const limitation = toolLimitation(options);
  if (limitation !== undefined && builder === 'etcdutl') throw cannotBuild(limitation, flagsForTool(options));
  if (limitation !== undefined) return native(limitation);
  if (builder === 'auto' && minor === '3.4') return native('etcdctl 3.4 would leave the members of the old cluster in the database');
  if (builder === 'auto' && etcdutl === undefined && EQUAL_MINORS.includes(minor))
    return native(`it writes the same data as the tool of release ${minor}, and is faster`);
  const tool = restoreTool(minor);
  const found = await findRestoreTool(etcdutl ?? tool, minor, signal);
  if (typeof found === 'string') return native(found);
  const reason = builder === 'auto' ? `${tool} ${found.version} supports everything that was requested` : 'as requested';
  return { name: 'etcdutl', reason, binary: found.path };
}

/** @returns why etcd's own tool cannot fulfill the request; undefined if it can */
export function toolLimitation({ minor, content, alarms }: Omit<BuilderOptions, 'builder' | 'etcdutl'>): string | undefined {
  const tool = restoreTool(minor);
  if (content.revision !== undefined) return `${tool} cannot restore an older revision`;
  if (content.only.length > 0 || content.without.length > 0) return `${tool} cannot exclude keys`;
  if (content.defragmented) return `${tool} copies the database without defragmenting it`;
  if (alarms) return `${tool} keeps the alarms of the snapshot`;
  if (content.bump !== 'none') return `${tool} bumps revisions by adding a record with an empty key that is never removed`;
  if (content.leaderKeys === 'omit') return `${tool} cannot omit leader keys`;
  return undefined;
}

/** @returns the flags that turn off the defaults which the tool lacks; none if that is not enough */
function flagsForTool(options: BuilderOptions): string[] {
  const { content } = options;
  if (toolLimitation({ ...options, content: { ...content, bump: 'none', leaderKeys: 'keep' } }) !== undefined) return [];
  return [...(content.bump === 'none' ? [] : ['--no-bump']), ...(content.leaderKeys === 'omit' ? ['--keep-leader-keys'] : [])];
}

export function cannotBuild(reason: string, flags: readonly string[] = []): WardenError {
  const withTool = flags.length === 0 ? '' : `. To use the tool anyway, add \`${flags.join(' ')}\`, and restart every client of etcd`;
  return refused(`the etcdutl builder cannot be used: ${reason}`, `use --builder native, or omit --builder${withTool}`);
}
