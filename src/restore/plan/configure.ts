/** Builds the steps that list the settings with which the restored members must start. Settings that all members share are printed once. */
import { heldPathOf } from '../../platform/static-pods.ts';
import { variableOf } from '../../platform/settings.ts';
import { assignment, quote } from '../../util/quote.ts';
import { EACH_MEMBER_HOST, step, whereOf } from './step.ts';
import type { MemberPlan, PlanInput, PlanStep } from './types.ts';

type Pair = readonly [name: string, value: string];

const FORMS: Readonly<Record<NonNullable<PlanInput['form']>, (setting: Pair) => string>> = {
  flag: ([name, value]) => quote(`--${name}=${value}`),
  variable: ([name, value]) => assignment(variableOf(name), value),
  file: ([name, value]) => `${name}: ${JSON.stringify(value)}`,
};

const COMMON = {
  name: 'configure',
  title: 'check that etcd starts with these settings',
  why: 'etcd reads the initial-* settings only if it does not find the restored data directory. In that case, with `existing` it copies the data from the other members or fails to start. With `new` it would serve an empty database without any error',
};

export function configureSteps(input: PlanInput, members: readonly MemberPlan[]): PlanStep[] {
  const { platform, settings, form = 'flag', unit = 'etcd' } = input;
  if (platform === 'plain' && !isInContainer(input))
    return [
      step({
        ...COMMON,
        title: 'if a unit or a script starts etcd: give it the flags of the next step',
        where: EACH_MEMBER_HOST,
        notes: ['keep its other settings, such as certificates and the quota'],
      }),
    ];
  const manifest = platform === 'kubeadm';
  const common = manifest ? { ...COMMON, why: MANIFEST_REASON } : COMMON;
  const write = manifest ? manifestLine : FORMS[form];
  const all = members.map((member) => ({ member, pairs: pairsOf(member).filter(([name]) => !manifest || IN_MANIFEST.test(name)) }));
  const isShared = ([name, value]: Pair): boolean =>
    members.length > 1 && all.every(({ pairs }) => pairs.some((other) => other[0] === name && other[1] === value));
  const intro = manifest
    ? `the command prints the current settings in ${heldPathOf(unit)}. Each line below must appear exactly once under \`command\`; keep the other lines. The hostPath of the data volume must be ${[...new Set(members.map(({ dataDir }) => dataDir))].join(' or ')}`
    : form === 'file'
      ? 'with a configuration file, etcd ignores environment variables and most flags'
      : 'etcd rejects a setting that is given as both a flag and an environment variable, such as --name and ETCD_NAME';
  const commands = manifest
    ? [`grep -nE -- '--(name|data-dir|wal-dir|initial-advertise-peer-urls)=|path: ' ${quote(heldPathOf(unit))}`]
    : [];
  const lines = (heading: string, pairs: readonly Pair[]): string => [heading, ...pairs.map(write)].join('\n');
  const where = settings === undefined ? 'set' : `set in ${settings}, which the systemd unit on this host reads`;
  const first = manifest
    ? 'the manifest must contain these lines'
    : `these settings must be ${where}; keep all other settings, such as certificates and the quota`;
  const [only] = all;
  if (all.length === 1 && only !== undefined)
    return [step({ ...common, where: whereOf(only.member), member: only.member.name, commands, notes: [intro, lines(first, only.pairs)] })];
  return [
    step({ ...common, where: EACH_MEMBER_HOST, commands, notes: [intro, lines(first, (only?.pairs ?? []).filter(isShared))] }),
    ...all.map(({ member, pairs }) =>
      step({
        ...common,
        where: whereOf(member),
        member: member.name,
        notes: [
          lines(
            'also, for this member',
            pairs.filter((pair) => !isShared(pair)),
          ),
        ],
      }),
    ),
  ];
}

export function isInContainer({ targets }: PlanInput): boolean {
  return targets.some(({ inside }) => inside !== undefined);
}

/**
 * The listen URLs are left out: they are either correct in the existing manifest or specific to the host. etcd ignores the
 * `initial-cluster*` settings once it has data.
 */
const IN_MANIFEST = /^(?:name|data-dir|wal-dir|initial-advertise-peer-urls)$/u;
const MANIFEST_REASON =
  'from a different directory, etcd would serve the old data or an empty database. The --initial-cluster settings can stay as they are: etcd ignores them once it has data';

function manifestLine([name, value]: Pair): string {
  const flag = `--${name}=${value}`;
  return `- ${/^[\w=:,./@%+-]+$/u.test(flag) ? flag : quote(flag)}`;
}

function pairsOf({ flags }: MemberPlan): Pair[] {
  return flags.map((flag) => [flag.slice(2, flag.indexOf('=')), flag.slice(flag.indexOf('=') + 1)]);
}
