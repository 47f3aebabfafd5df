/**
 * Flags and commands of etcdctl (3.4 to 3.7), etcdutl, etcd, k3s, RKE2, RKE and restic that have a different
 * name in etcd-warden. An integration test checks them against each etcdctl release. docs/reference/configuration.md has the table for
 * users.
 */
import { COMMANDS } from './commands.ts';
import { command } from '../util/quote.ts';

/** These etcdctl flags are accepted as aliases. */
export const RENAMED_FLAGS: Readonly<Record<string, string>> = { 'command-timeout': 'request-timeout' };

const AUTH_ADVICE = 'authenticate with --user and --password-file, or with a client certificate (--cert and --key)';
const ENDPOINTS =
  'use --endpoints with the address of one member; etcd-warden discovers the other members, but does not read DNS SRV records';
const UNNEEDED = 'omit this flag: etcd-warden chooses the value automatically';
const JSON_INSTEAD = 'use --json';
const STORE = 'use --to s3://BUCKET/PREFIX';
const REPOSITORY = 'use --to or --from with a path, s3://BUCKET/PREFIX, gs://BUCKET/PREFIX or azure://CONTAINER/PREFIX';
const IN_PODS =
  'to restore etcd in pods, run `etcd-warden recover --statefulset NAMESPACE/NAME`, with a backup ID or --latest to go back in time. `list` takes --statefulset or --cronjob';
const KEYS_BY_PREFIX = 'use `etcd-warden keys ID PREFIX`';
const PREFIX_ARGUMENT = 'omit this flag: the key argument is already a prefix';
const YAML_OR_JSON = 'use --yaml for Kubernetes objects, or --json for scripts';
const OWN_TOKEN = 'omit this flag: `recover` chooses a new token itself. To choose one, use `etcd-warden restore SOURCE --plan`';
const REVISION = 'use --revision';
const S3_KEYS =
  'use --s3-access-key-id-file and --s3-secret-access-key-file, or the environment variables AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY';

/** Advice for unsupported flags, keyed by name without dashes. */
const FLAG_ADVICE: Readonly<Record<string, string>> = {
  password: 'use --password-file or the environment variable ETCDCTL_PASSWORD: other users on this host can read command lines',
  'auth-jwt-token': `${AUTH_ADVICE}; etcd-warden does not accept tokens`,
  'discovery-srv': ENDPOINTS,
  'discovery-srv-name': ENDPOINTS,
  'insecure-discovery': ENDPOINTS,
  d: ENDPOINTS,
  'write-out': JSON_INSTEAD,
  w: JSON_INSTEAD,
  // Only two of our commands work through kubectl.
  statefulset: IN_PODS,
  cronjob: IN_PODS,
  // Flags of kubectl.
  o: JSON_INSTEAD,
  output: JSON_INSTEAD,
  yaml: 'use --json; `etcd-warden get ID KIND/NAME --yaml` prints a Kubernetes object',
  hex: JSON_INSTEAD,
  debug: 'use --log-level debug',
  verbose: 'use --log-level debug',
  v: 'use --log-level debug for more output, or `etcd-warden --version`',
  prefix: `a prefix is part of the store's address, as in s3://BUCKET/PREFIX; for keys, ${KEYS_BY_PREFIX}`,
  'keys-only': KEYS_BY_PREFIX,
  rev: 'use `etcd-warden get ID KEY --revision REVISION`',
  // Flags of the AWS CLI.
  'endpoint-url': 'use --s3-endpoint',
  region: 'use --s3-region',
  profile: 'use --s3-profile',
  'ca-bundle': 'use --s3-cacert',
  'keepalive-time': UNNEEDED,
  'keepalive-timeout': UNNEEDED,
  'max-recv-bytes': UNNEEDED,
  'max-request-bytes': UNNEEDED,
  'initial-memory-map-size': UNNEEDED,
  // Flags of the v2 etcdctl and of the etcd server.
  endpoint: 'use --endpoints',
  peers: 'use --endpoints',
  username: AUTH_ADVICE,
  'ca-file': 'use --cacert',
  'trusted-ca-file': 'use --cacert',
  'cert-file': 'use --cert',
  'key-file': 'use --key',
  // Flags of k3s and RKE2, most of which also accept the prefix `etcd-`.
  s3: STORE,
  's3-bucket': STORE,
  's3-folder': STORE,
  's3-access-key': S3_KEYS,
  's3-secret-key': S3_KEYS,
  's3-endpoint-ca': 'use --s3-cacert',
  's3-endpoint': 'use --s3-endpoint',
  's3-region': 'use --s3-region',
  'snapshot-compress': 'omit this flag: etcd-warden compresses every backup',
  'snapshot-retention': 'use --keep-last',
  'snapshot-schedule-cron': 'use --schedule',
  'snapshot-dir': 'use --to PATH',
  // Flags of restic.
  r: REPOSITORY,
  repo: REPOSITORY,
  'repository-file': REPOSITORY,
  prune: 'use `etcd-warden prune`, which applies the retention rules and deletes the data in one step',
  'read-data': 'use `etcd-warden verify --level content`',
  tag: 'use `backup --label`',
  'keep-tag': 'use `etcd-warden hold ID` to keep a backup',
  target: 'use `restore --data-dir PATH`',
};

/** Advice that holds only for one command. It takes precedence. */
const COMMAND_FLAG_ADVICE: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  get: {
    o: YAML_OR_JSON,
    output: YAML_OR_JSON,
    rev: REVISION,
    prefix: `to list the keys, ${KEYS_BY_PREFIX}; to write them back to the cluster, use --put-prefix`,
    'print-value-only': 'use --raw',
  },
  undelete: { rev: 'use --revision', 'put-prefix': 'use --prefix' },
  keys: { rev: REVISION, prefix: PREFIX_ARGUMENT, 'keys-only': 'omit this flag: `keys` prints no values' },
  diff: { prefix: PREFIX_ARGUMENT },
  changes: { prefix: PREFIX_ARGUMENT, rev: 'use --since with a time or a duration' },
  export: { rev: REVISION, o: 'use `etcd-warden export ID FILE`', output: 'use `etcd-warden export ID FILE`' },
  restore: {
    rev: REVISION,
    survivor: '`restore` uses only the source that you name: to compare the disks of survivors, use `recover --plan --survivor`',
    prefix: 'use --only PREFIX, which drops all other keys; `etcd-warden get ID PREFIX --put-prefix` writes keys to a running cluster',
  },
  recover: { rev: REVISION, attempt: OWN_TOKEN, 'initial-cluster-token': OWN_TOKEN },
  compact: { rev: 'use --keep with the number of revisions to keep' },
  maintain: { keep: 'use --keep-history' },
};

/** Maps commands and subcommands of other tools to their etcd-warden equivalent. */
const COMMAND_EQUIVALENTS: Readonly<Record<string, string>> = {
  'snapshot save': 'etcd-warden backup --to DIRECTORY',
  'snapshot restore': 'etcd-warden restore FILE --data-dir PATH',
  'snapshot status': 'etcd-warden verify FILE',
  snapshot: 'etcd-warden backup --to DIRECTORY',
  'etcd-snapshot list': 'etcd-warden list',
  'etcd-snapshot ls': 'etcd-warden list',
  'etcd-snapshot prune': 'etcd-warden prune',
  'etcd-snapshot delete': 'etcd-warden delete ID',
  'etcd-snapshot': 'etcd-warden backup --to DIRECTORY',
  // Commands of RKE.
  'etcd snapshot-save': 'etcd-warden backup --to DIRECTORY',
  'etcd snapshot-restore': 'etcd-warden restore FILE --data-dir PATH',
  endpoint: 'etcd-warden status',
  'alarm disarm': 'etcd-warden disarm',
  alarm: 'etcd-warden status',
  compaction: 'etcd-warden compact --keep REVISIONS',
  version: 'etcd-warden --version',
  'check perf': 'etcd-warden doctor',
  // Commands of restic.
  snapshots: 'etcd-warden list --from STORE',
  forget: 'etcd-warden prune --from STORE --dry-run with rules such as --keep-last, or etcd-warden delete ID',
  check: 'etcd-warden verify --all --from STORE',
  ls: 'etcd-warden keys latest --from STORE',
  dump: 'etcd-warden get latest KEY --from STORE',
};

/** @param flag the flag, including its dashes */
export function adviceForFlag(flag: string, commandName = ''): string | undefined {
  const name = flag.replace(/^--?(?:etcd-)?/, '');
  const advice = { ...FLAG_ADVICE, ...COMMAND_FLAG_ADVICE[commandName] };
  return Object.hasOwn(advice, name) ? advice[name] : undefined;
}

/** Other tools take as an argument what is a flag here, as in `etcdctl snapshot save FILE`. */
export function adviceForExtraArgument(commandName: string, args: readonly string[]): string | undefined {
  const extra = args.at(-1) ?? '';
  // A URL may contain a password or a signature.
  const isPlainPath = extra.includes('/') && !/[?@=]/.test(extra);
  const isEndpoint = /:\d+\/?$/.test(extra);
  if (isEndpoint) return 'name the members with --endpoints';
  if (commandName === 'backup')
    return 'a backup goes to a store, which names its files: use `etcd-warden backup --to DIRECTORY`. For a snapshot file, then run `etcd-warden export latest FILE --from DIRECTORY`';
  if (commandName === 'restore') return 'name the new data directory with --data-dir, and the store with --from';
  if (commandName === 'compact') return 'use --keep with the number of revisions to keep';
  if (commandName === 'copy') return 'name the stores with --from and --to';
  if (!isPlainPath) return ['list', 'prune'].includes(commandName) ? 'name the store with --from' : undefined;
  if (/\.ya?ml$/.test(extra)) return `use ${command('--config', extra)}`;
  if (['init', 'run'].includes(commandName)) return `use ${command('--to', extra)}`;
  return READ_STORES.includes(commandName) ? `use ${command('--from', extra)}` : undefined;
}

/** These commands take no key, so a further path is probably their store. */
const READ_STORES = 'list prune status doctor show verify drill hold release delete sign recover'.split(' ');

/** The unknown command may follow flags and their values. */
export function adviceForCommand(args: readonly string[]): string | undefined {
  // What follows one of our commands is its argument, as in `config check`.
  const own = args.findIndex((arg) => COMMANDS.some(({ name }) => name === arg));
  const positional = args.slice(0, own === -1 ? undefined : own + 1).filter((arg) => !arg.startsWith('-'));
  const name = (args[0]?.startsWith('-') === true ? positional : positional.slice(0, 1))
    .flatMap((arg, index) => [`${arg} ${positional[index + 1] ?? ''}`, arg])
    .find((candidate) => Object.hasOwn(COMMAND_EQUIVALENTS, candidate));
  return name === undefined ? undefined : COMMAND_EQUIVALENTS[name];
}
