/** Generates docs/reference/configuration.md, which `config docs` also prints. */
import { placeholder } from './flags.ts';
import { describeDefault, envName, flagName, type Option } from './option.ts';
import { STORE_RETENTION_OPTIONS } from './store-retention.ts';
import { OBJECT_STORE_TYPES, STORE_TYPES, type StoreType } from './store.ts';
import { OPTIONS, WATCHED, WATCHED_OPTIONS } from './table.ts';

interface Row {
  readonly option: Option;
  /** An option that several store types share has a flag for each. */
  readonly flags: readonly string[];
}

const INTRODUCTION = `# Configuration

<!-- Generated from src/config: \`npm run generate\` -->

Start with the example \`config/etcd-warden.yaml\`. Then check it:

    etcd-warden config check     # lists every error
    etcd-warden config print     # shows every value and its origin, but no secrets

## Configuration file and precedence

**Either the file or the flags say where. Protection follows the data.**

The file is \`--config PATH\`, else \`ETCD_WARDEN_CONFIG\`, else \`/etc/etcd-warden/config.yaml\`. \`--endpoints\`, \`--to\` and \`--from\` put that default file aside, and \`--no-config\` ignores it entirely. *Protection* is the recipients, the identity, the signing key, the trusted keys and the limits of compaction. *Where* is everything else about clusters and stores.

| | with a file | with the default file put aside |
|---|---|---|
| where | the file. [Most flags](#flags-beside-a-file) are errors, and environment variables are ignored with a warning | flags, then environment variables, then detection |
| protection | the file. An environment variable can only add to it | flags, then the file's [matching cluster](backups.md#inherited-protection). A second etcd inherits nothing |
| keep rules | the file, plus those of environment variables. A cluster without rules keeps everything | flags, then environment variables |
| top level | flags, then environment variables, then the file | flags, then environment variables |

\`config print\` with the same flags shows the source of each value.

### Flags beside a file

\`--cluster NAME\` selects a cluster; without it, [some commands](../guides/clusters.md) cover all. These flags override the file:

* in all commands: \`--identity-file\`, \`--encryption-config\`, \`--no-proof\`, \`--drill-folder\` and \`--drill-shared-disk\`
* in \`maintain\`, \`compact\`, \`defrag\`, \`disarm\` and \`member\`: \`--no-coordinate\` and the \`maintenance\` flags
* in \`backup --config FILE\`: \`--endpoints\`, to back up old members that return after a recovery

### Store names

\`--to\` and \`--from\` select the store: a configured name, a path, \`s3://BUCKET/PREFIX\`, \`gs://BUCKET/PREFIX\` or \`azure://CONTAINER/PREFIX\`. For \`copy\`, \`--from\` is the source and \`--to\` the destination; elsewhere they mean the same.

The name of a store of the default file always means that store, and selects that file. If the call conflicts with the file, as with \`--keep-last\` or another etcd in \`ETCDCTL_ENDPOINTS\`, it is refused. Any other word is a directory, unless a file is named. \`./NAME\` always is.

## etcdctl flags and environment variables

Flags can come before or after the command, and \`--flag=true\` and \`--flag=false\` work for every boolean flag, as with etcdctl. The etcdctl environment variables apply only without a configuration file. Without \`--endpoints\`, a command that changes etcd prints its cluster and endpoints as \`target:\`, and warns if \`ETCDCTL_ENDPOINTS\` names none of its members. \`run\` and \`recover\` only warn.

| etcdctl | etcd-warden |
|---|---|
| \`--endpoints\`, \`--cacert\`, \`--cert\`, \`--key\`, \`--dial-timeout\`, \`--command-timeout\`, \`--insecure-skip-tls-verify\`, \`--insecure-transport\` | the same |
| \`--user\` | the same, but without a password. \`ETCDCTL_USER\` may be \`user:password\` |
| \`--password\` | \`--password-file\` or \`ETCDCTL_PASSWORD\`, because every user on the host can read the command line |
| \`--auth-jwt-token\` | not supported: use a password or a client certificate |
| \`--discovery-srv\`, \`--discovery-srv-name\`, \`--insecure-discovery\` | not supported: pass one member with \`--endpoints\`, and etcd-warden discovers the others |
| \`--write-out\`, \`--hex\` | \`--json\` |
| \`get --prefix\`, \`get --rev\` | \`keys ID PREFIX\`, \`get --revision\` |
| \`--debug\` | \`--log-level debug\` |
| \`--keepalive-time\`, \`--keepalive-timeout\`, \`--max-recv-bytes\`, \`--max-request-bytes\` | not needed |
| \`defrag --data-dir\` | not offline: \`defrag\` always works on the running cluster. For a stopped member, use \`etcdutl defrag\` |

\`-c\` is \`--config\`, and \`-y\` is \`--yes\`. restic's \`snapshots\`, \`forget\`, \`check\` and \`-r\` correspond to \`list\`, \`prune\`, \`verify\` and \`--from\`.

## How values are written

| value | examples and rules |
|---|---|
| one of several words | in any case: \`S3\` is \`s3\` |
| duration | \`500ms\`, \`30s\`, \`5m\`, \`6h\`, \`1d12h\`, \`2w\`. Units are case-sensitive |
| period | a duration that may start with years (366 days) and months (31 days): \`6mo\`, \`1y6mo\`, or as in restic \`2y5m7d3h\`. \`6m\` alone is ambiguous: write \`6mo\` or \`6min\`. Until then, backups go on, pruning fails, and \`config check\` and \`init\` refuse it |
| size | \`8GiB\` (powers of 1024), \`500MB\` (powers of 1000), or a number of bytes |
| rate | a size per second: \`10MB/s\` or \`10MB\`; or in bits: \`80Mbit/s\`, \`80Mb/s\` or \`80Mbps\` |
| cron | \`30 2 * * *\`: minute, hour, day of month, month, weekday; or \`off\`. Specify a day of month or a weekday, not both. \`@daily\`, \`@hourly\` and \`@every 6h\` work too, but not \`L\`, \`W\`, \`#\` and \`?\`. With six fields, the first is seconds, which is meant for tests |
| zone | \`Europe/Berlin\`. If a clock change skips a fixed time, the job runs right after the change. If the time occurs twice, the job runs once. A CronJob instead skips or repeats that hour |
| list | a YAML list, or \`a,b\`, also on several lines. A flag can be repeated |
| path | relative to the directory of the configuration file; in flags and environment variables, relative to the working directory |
| file | a path, or \`credential:NAME\` for a systemd credential (\`LoadCredential=\`) |
| name | the name of a cluster or store: 1 to 40 lower-case letters, digits and hyphens. The name is part of object keys, so existing backups stay under the old name after a rename |

Files may be UTF-8, or UTF-16 with a byte order mark, as PowerShell writes them. YAML anchors and aliases work. Tags, merge keys (\`<<\`) and multiple documents in one file are not supported.

\`\${NAME}\` is not expanded, and causes a warning. For a secret, write \`env:NAME\`. For other values, render the file first, for example with \`envsubst\`.

The environment variable for \`--log-level\` is \`ETCD_WARDEN_LOG_LEVEL\`, and so on. An empty one is unset. An empty flag is refused for each protection. An empty \`--backup-files\` is a [shortfall](backups.md#shortfalls) if it drops host files.

With a default of *unset (VALUE)*, etcd-warden uses VALUE, but writing it means more. For example, \`emergencyKeep: 10m\` limits NOSPACE recovery, and the default does not. \`config print\` shows such options and computed defaults as comments, so you can copy its output.

Quote a time that contains a space: a clock time as the argument after a date is refused.

Line breaks around a value are ignored, also in the environment variables for proxies, CAs, AWS, Azure and Google, except in \`AZURE_*PASSWORD\`.

## Secrets

Provide a secret \`X\` in one of these ways:

* a file: \`XFile: PATH\`, or its flag or environment variable
* the environment variable for \`X\`, such as \`ETCD_WARDEN_PASSWORD\`
* \`X: env:NAME\` or \`X: credential:NAME\` in the configuration file
* \`X: TEXT\` in the configuration file, if other users cannot read it (\`chmod 600\`)
* a systemd credential with the name listed below, which needs no configuration. \`main.etcd-password\` applies only to the cluster \`main\`

etcd-warden re-reads a secret for each use, also in running jobs, so you can rotate its file at any time. Environment variables and systemd credentials change only with a restart. Stored objects still need the age identity or the SSE-C key with which they were written. Spaces around a secret are ignored, except in passwords.

| secret | credential |
|---|---|
| \`password\` | \`etcd-password\` |
| \`encryption.identity\` | \`age-identity\` |
| \`signing.key\` | \`signing-key\` |
| \`api.token\` | \`api-token\` |
| \`backup.heartbeatUrl\` | \`heartbeat-url\` |
| \`notify.webhookUrl\`, \`notify.dingtalkSecret\` and so on | \`notify-webhook-url\`, \`notify-dingtalk-secret\` and so on |
| \`accessKeyId\`, \`secretAccessKey\`, \`sessionToken\`, \`customerKey\` | \`s3-access-key-id\`, \`s3-secret-access-key\`, \`s3-session-token\`, \`s3-customer-key\` |
| \`credentials\`, \`customerKey\` | \`gs-credentials\`, \`gs-customer-key\` |
| \`accountKey\`, \`sasToken\`, \`connectionString\` | \`azure-account-key\`, \`azure-sas-token\`, \`azure-connection-string\` |
`;

const CLUSTER_DEFAULTS_SECTION = `## \`clusterDefaults\`

\`clusterDefaults\` takes every option of [\`clusters.NAME\`](#clustersname) except \`endpoints\`, and applies it to each cluster that does not set it. The Helm chart merges its \`clusterDefaults\` by the same rules.

\`\`\`yaml
clusterDefaults:
  backup: { schedule: '*/30 * * * *' }
  retention: { keepWithin: 2d, keepDaily: 7, keepWeekly: 5, keepMonthly: 12 }
clusters:
  prod:
    endpoints: [https://10.0.0.1:2379]
  staging:
    endpoints: [https://10.0.1.1:2379]
    retention: { keepMonthly: 0 } # the other three rules still apply
stores:
  local: { type: local, path: /var/backups/etcd }
\`\`\`

* Groups such as \`retention\` merge option by option. \`0\`, \`false\` and \`[]\` override a default like any other value.
* A list replaces the default list. A cluster with its own \`encryption.recipients\` is not encrypted for the default recipients.
* A secret \`X\` and its \`XFile\` count as one option.
* \`off\` ends the inherited value of an option that is unset, empty or 0 by default, as in \`changes: { keep: off }\`. For a secret, it also ends the [credential](#secrets) without the cluster's prefix. \`user: off\` includes the password.
* [Watched clusters](#watched) inherit nothing.

\`config print\` shows the merged options of each cluster, and marks an inherited value with \`clusterDefaults at FILE:LINE:COLUMN\`.
`;

export function docsMarkdown(): string {
  return [
    INTRODUCTION,
    section('Top level', rowsOf(OPTIONS.daemon.filter(({ path }) => !path.startsWith(WATCHED)))),
    watchedSection(),
    section('`clusters.NAME`', rowsOf(OPTIONS.cluster)),
    CLUSTER_DEFAULTS_SECTION,
    ...storeSections(),
  ].join('\n');
}

/** An option of all stores, or of all object stores, is described once. */
function storeSections(): string[] {
  const ofAnyType = commonRows(STORE_TYPES);
  const ofObjectStores = commonRows(OBJECT_STORE_TYPES);
  const objectTypes = OBJECT_STORE_TYPES.map((type) => `\`type: ${type}\``).join(' or ');
  return [
    section('`stores.NAME` of any type', ofAnyType),
    storeRetention(),
    section(`\`stores.NAME\` with ${objectTypes}`, without(ofObjectStores, ofAnyType)),
    ...STORE_TYPES.map((type) => {
      const common = type === 'local' ? ofAnyType : ofObjectStores;
      const note = 'These come in addition to the [options that stores share](#storesname-of-any-type).';
      return `${section(`\`stores.NAME\` with \`type: ${type}\``, without(storeRows(type), common))}\n${note}\n`;
    }),
  ];
}

function storeRetention(): string {
  const names = STORE_RETENTION_OPTIONS.map(({ path }) => `\`${path}\``);
  return `A store can override these options of [its cluster](#clustersname), which have no flags here: ${names.join(', ')}. If it sets any keep rule, none of the cluster's keep rules apply to it.\n`;
}

function storeRows(type: StoreType): Row[] {
  return rowsOf(OPTIONS[type].filter((option) => !STORE_RETENTION_OPTIONS.includes(option)));
}

/** Returns the rows that all of these types have, each with the flags of all types. */
function commonRows(types: readonly StoreType[]): Row[] {
  const tables = types.map(storeRows);
  const [first = []] = tables;
  return first.flatMap((row) => {
    const matches = tables.flat().filter((other) => isSameOption(row, other));
    return matches.length === types.length ? { ...row, flags: matches.flatMap(({ flags }) => flags) } : [];
  });
}

function without(rows: readonly Row[], others: readonly Row[]): Row[] {
  return rows.filter((row) => !others.some((other) => isSameOption(row, other)));
}

function isSameOption(a: Row, b: Row): boolean {
  return rowText({ ...a, flags: [] }) === rowText({ ...b, flags: [] });
}

function watchedSection(): string {
  const names = WATCHED_OPTIONS.map(({ path }) => `\`${path.slice(WATCHED.length)}\``);
  return `## \`watched\`

With \`watch: true\`, these options of \`clusters.NAME\` can also be set under \`watched\`, where they apply to all clusters that are known only from the stores: ${names.join(', ')}.

There, both schedules are \`off\` by default, and \`backup.maxAge\` is derived from the recent backups of each cluster ([watch.md](watch.md)).
`;
}

function section(title: string, rows: readonly Row[]): string {
  const header = ['| option | value | default | flag | description |', '|---|---|---|---|---|'];
  return [`## ${title}\n`, ...header, ...rows.map(rowText), ''].join('\n');
}

function rowsOf(options: readonly Option[]): Row[] {
  const secrets = new Set(options.filter(({ format }) => format === 'secret').map(({ path }) => path));
  const listed = options.filter(({ path }) => !secrets.has(path.replace(/File$/, '')) || secrets.has(path));
  return listed.map((option) => ({ option, flags: [flagText(option)].filter((text) => text !== '') }));
}

function rowText({ option, flags }: Row): string {
  const example = option.example === undefined ? '' : ` Example: \`${option.example}\``;
  const mark = typeof option.protects === 'string' ? '[Protection](#configuration-file-and-precedence). ' : '';
  return `| \`${option.path}\` | ${valueText(option)} | ${describeDefault(option)} | ${flags.join(', ')} | ${mark}${option.doc}${example} |`;
}

function valueText(option: Option): string {
  if (option.choices !== undefined) return option.choices.map((choice) => `\`${choice}\``).join(', ');
  if (option.format === 'boolean') return '`true`, `false`';
  const { min, max } = option;
  const bounds = min !== undefined && max !== undefined ? `, ${min} to ${max}` : max === undefined ? '' : `, at most ${max}`;
  return placeholder(option) + bounds;
}

function flagText(option: Option): string {
  const flag = option.format === 'secret' && option.flag !== undefined ? `${option.flag}-file` : flagName(option);
  if (flag === undefined) return option.env === undefined ? '' : `\`${envName(option)}\``;
  return option.default === true ? `\`--no-${flag}\`` : `\`--${flag}\``;
}
