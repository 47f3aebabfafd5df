/** Finds the commands that can replace all steps of a plan. Pure. */
import { mayRecoverUnattended } from '../../platform/platform.ts';
import type { Step } from '../../step.ts';
import { optionalFlag } from '../../util/quote.ts';
import { isListed } from '../membership.ts';
import { contentArgs, noAuthArgs } from '../plan/commands.ts';
import type { PlanInput } from '../plan/types.ts';
import type { PreparedRestore, RestoreOptions } from '../prepare/prepare.ts';
import type { Preview } from '../preview/preview.ts';
import { sourceArgsOf } from './old-data.ts';

export type WardenCommand = (...args: readonly string[]) => string;

/** A cluster that still works can get single keys back. */
export function putBackSteps({ source, content, replacement }: PlanInput, preview: Preview | undefined, warden: WardenCommand): Step[] {
  const { with: current, groups = [] } = preview?.compared ?? {};
  const group = groups.find(({ back, changed }) => back + changed > 0);
  const isClone = (replacement?.original.length ?? 0) > 0;
  if (isClone || current?.kind !== 'cluster' || !current.quorum || group === undefined) return [];
  const get = (...what: readonly string[]): string =>
    warden('get', source.name, ...what, ...optionalFlag('--revision', content.revision?.toString()));
  const { prefix, namespace = 'NAMESPACE' } = group;
  if (prefix === undefined)
    return [{ title: 'if only a few objects are wrong or gone, print them for kubectl', commands: [get('-n', namespace, '--yaml')] }];
  const text = prefix.toString('latin1');
  const isPlainArgument = /^[\w/][!-~]*$/u.test(text);
  const title = 'if only a few keys are wrong or gone, put back those of a prefix. It asks first, and etcd keeps running';
  return [{ title, commands: [get(isPlainArgument ? text : 'PREFIX', '--put-prefix')] }];
}

/** `recover` keeps the members and their directories. */
export function recoverSteps(
  options: RestoreOptions,
  { platform, replacement }: PreparedRestore,
  input: PlanInput,
  warden: WardenCommand,
): Step[] {
  const { cluster, oldMembers = [], targets, planPods } = input;
  if (planPods !== undefined)
    return [{ title: '`recover --statefulset` does these steps itself: docs/guides/recovery-statefulset.md', commands: [] }];
  const hasOldMembers = cluster.members.every((member) => isListed(member, [...oldMembers, ...replacement.members]));
  const hasAllMembers = replacement.omitted.length === 0;
  const keepsDirectories = targets.every(({ movedFrom }) => movedFrom === undefined);
  const isSupported = mayRecoverUnattended(platform) && options.platform !== 'plain';
  if (!hasOldMembers || !hasAllMembers || !keepsDirectories || !isSupported) return [];
  if (platform.local === undefined)
    return [{ title: "on a member's host, `recover` does these steps itself: docs/guides/recovery.md", commands: [] }];
  const source = sourceArgsOf(options.source, input);
  const content = contentArgs({ ...options.content, revision: input.content.revision });
  return [
    {
      title: 'one command on this host replaces this plan, and asks first',
      commands: [warden('recover', ...source, ...content, ...noAuthArgs(input))],
    },
  ];
}
