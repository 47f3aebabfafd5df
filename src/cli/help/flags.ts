/** Lists the flags that a command accepts, and under which heading its help shows them. */
import { Option } from 'commander';
import { hasTask, requirementsOf, traitsOf } from '../../config/command-traits.ts';
import { flagOptions } from '../../config/options/flags.ts';
import type { NamedCommand } from '../command.ts';
import { ETCD_FLAGS, SHORT_FLAGS } from '../flags.ts';

export interface CommandFlag {
  /** The description is computed only for the help. */
  readonly describe: () => string;
  readonly option: Option;
  readonly repeatable: boolean;
  /** Undefined if the help omits the flag. */
  readonly heading: string | undefined;
}

/** The headings of configuration flags in their order, with the sections of the configuration or the flags that they cover. */
const HEADINGS: Readonly<Record<string, string>> = {
  'Store:': 'from to include-deleted local s3 gs azure',
  'Encryption and signing:': 'encryption signing',
  'Connection to etcd:': 'etcd tls detect-etcd insecure-transport',
  'Backups:': 'backup index kubernetes proof verify member',
  'Retention and change log:': 'retention changes runs',
  'Maintenance:': 'maintenance coordinate data-dir doctor',
  'Restores and drills:': 'restore drill',
  'Notifications:': 'notify',
  'Daemon:': 'daemon http api',
  'General:': 'call log state-dir',
};
const headingOf = (name: string): string | undefined => Object.keys(HEADINGS).find((key) => HEADINGS[key]!.split(' ').includes(name));

/** Without a configuration file, as in a disaster, these flags reach an object store. */
const STORE_FLAGS = ['s3-endpoint', 's3-region', 's3-cacert', 'azure-account', 'azure-cacert'];

const OTHER_FLAGS = Object.entries({
  json: 'print one JSON document (docs/reference/json.md)',
  quiet: 'do not print progress',
  'insecure-transport': 'as in etcdctl: with =false, addresses without a scheme use https',
}).map(([name, text]) => ({ name, section: 'call', flags: `--${name}`, describe: () => text, repeatable: false }));

/** The command's own flags come first, and take precedence, as with `defrag --member`. */
export function commandFlags(definition: NamedCommand): CommandFlag[] {
  const { options = [], shows, describes = {} } = definition;
  const own = options.flatMap((entry, index) => {
    if (typeof entry === 'string') return [];
    const heading = options.slice(0, index).findLast((each) => typeof each === 'string') ?? 'Flags:';
    return { option: optionOf(entry[0]), describe: () => entry[1], repeatable: entry[2] !== undefined, heading };
  });
  const taken = new Set(own.map(({ option }) => option.attributeName()));
  const shown = shownFlags(definition);
  const configuration = (['call', 'daemon', 'cluster', 'store'] as const).flatMap((scope) => flagOptions(scope));
  const shared = [...configuration, ...OTHER_FLAGS]
    .map(({ name, section, flags, describe, repeatable }) => ({
      option: optionOf(flags),
      describe: () => describes[name] ?? describe(),
      repeatable,
      heading: shows === 'all' || shown.includes(name) ? (headingOf(name) ?? headingOf(section)) : undefined,
    }))
    .filter(({ option }) => !taken.has(option.attributeName()));
  const order = Object.keys(HEADINGS);
  return [...own, ...shared.toSorted((a, b) => order.indexOf(a.heading ?? '') - order.indexOf(b.heading ?? ''))];
}

function shownFlags({ name, shows = [], ...definition }: NamedCommand): string[] {
  const traits = traitsOf(name);
  const required = requirementsOf(name) ?? [];
  const mayConnect = required.includes('etcd') || 'requestsEtcd' in traits || 'findsLocalEtcd' in definition;
  return [
    shows,
    shows.includes('to') ? STORE_FLAGS : required.includes('stores') ? ['from', ...STORE_FLAGS] : [],
    mayConnect ? ETCD_FLAGS : [],
    hasTask(traits, 'maintain') ? ['coordinate'] : [],
    ['config', 'no-config', 'cluster', 'json', 'quiet'],
  ].flat();
}

function optionOf(flags: string): Option {
  const short = SHORT_FLAGS.get(flags.split(' ')[0]!.slice(2));
  const option = new Option(short === undefined ? flags : `${short}, ${flags}`);
  // Commander would set `config` to false, where all code expects a path.
  if (flags === '--no-config') option.negate = false;
  return option;
}
