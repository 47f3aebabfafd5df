/** Top-level options: the receivers of notifications, and the daemon itself. */
import { validateToken, validateUrl } from '../formats/secret-validators.ts';
import type { Option } from './option.ts';

// The notification channels. Their options, flags and receivers are derived from this table.

interface Channel {
  /** Describes the option `notify.KINDUrl`. */
  readonly urlDoc: string;
  /** Some receivers verify a token or a signature on each notification. */
  readonly secret?: { readonly suffix: 'Token' | 'Secret'; readonly doc: string };
}

const CHANNELS = {
  webhook: {
    urlDoc: 'Webhook URL that receives a JSON notification for each problem (docs/guides/monitoring.md).',
    secret: { suffix: 'Token', doc: 'Bearer token for `notify.webhookUrl`.' },
  },
  alertmanager: { urlDoc: 'Alertmanager URL, such as `http://alertmanager:9093`. It may contain a user name and password.' },
  slack: { urlDoc: 'Incoming webhook URL of Slack or a compatible service.' },
  dingtalk: { urlDoc: 'Webhook URL of a DingTalk bot.', secret: { suffix: 'Secret', doc: 'Signing secret of the DingTalk bot (`SEC…`).' } },
  feishu: {
    urlDoc: 'Webhook URL of a Feishu or Lark bot.',
    secret: { suffix: 'Secret', doc: 'Signing secret of the Feishu or Lark bot.' },
  },
  wecom: { urlDoc: 'Webhook URL of a WeCom bot.' },
} as const satisfies Record<string, Channel>;

export type NotifyKind = keyof typeof CHANNELS;
export const NOTIFY_KINDS = Object.keys(CHANNELS) as readonly NotifyKind[];

type ChannelOption = Option & {
  readonly path: `notify.${NotifyKind}${'Url' | 'Token' | 'Secret'}`;
  readonly format: 'secret';
  readonly flag: string;
};

export function urlOptionOf(kind: NotifyKind): ChannelOption {
  return { path: `notify.${kind}Url`, format: 'secret', validate: validateUrl, doc: CHANNELS[kind].urlDoc, flag: `notify-${kind}-url` };
}

export function secretOptionOf(kind: NotifyKind): ChannelOption | undefined {
  const { secret }: Channel = CHANNELS[kind];
  if (secret === undefined) return undefined;
  const { suffix, doc } = secret;
  return { path: `notify.${kind}${suffix}`, format: 'secret', doc, flag: `notify-${kind}-${suffix.toLowerCase()}` };
}

const CHANNEL_OPTIONS: readonly ChannelOption[] = NOTIFY_KINDS.flatMap((kind) => [urlOptionOf(kind), secretOptionOf(kind)]).filter(
  (option) => option !== undefined,
);

export const DAEMON_OPTIONS = [
  {
    path: 'stateDir',
    format: 'folder',
    filled: true,
    computed: "systemd's `STATE_DIRECTORY`, else `/var/lib/etcd-warden` for root, else `~/.local/state/etcd-warden`",
    doc: 'Directory for what this host remembers between runs, and for temporary files. Do not delete it: it has the guards against an unmounted disk and against pruning the backups of another cluster, and by default a store.',
    flag: 'state-dir',
  },
  {
    path: 'diskHeadroom',
    format: 'size',
    computed: 'what etcd and the kubelet need on their disks',
    doc: 'Free space that backups, copies, the change log, drills and scratch files leave on every disk. `0` lets them fill it.',
    example: '10GiB',
    flag: 'disk-headroom',
  },
  {
    path: 'detectEtcd',
    format: 'boolean',
    default: true,
    doc: 'If nothing sets endpoints, TLS or a user, connect to the only etcd on this host, with its client certificate (docs/reference/platforms.md).',
    help: 'Without --endpoints, connect to 127.0.0.1:2379 instead of the only etcd on this host',
    flag: 'detect-etcd',
  },
  {
    path: 'log.level',
    format: 'choice',
    choices: ['trace', 'debug', 'info', 'warn', 'error'],
    default: 'info',
    doc: 'Minimum severity of log messages.',
    flag: 'log-level',
    argument: 'level',
  },
  {
    path: 'log.format',
    format: 'choice',
    choices: ['auto', 'json', 'text'],
    default: 'auto',
    doc: 'Log format. `auto` writes text to a terminal, and JSON lines otherwise.',
    flag: 'log-format',
    argument: 'format',
  },
  {
    path: 'http.listen',
    format: 'listen',
    default: '127.0.0.1:9378',
    doc: 'Listen address for the status page, the health endpoints and `/metrics`, or `off`. They expose no secrets. Use `0.0.0.0:9378` for Prometheus and Kubernetes.',
    example: '0.0.0.0:9378',
    flag: 'http-listen',
  },
  {
    path: 'http.details',
    format: 'choice',
    choices: ['loopback', 'always'],
    default: 'loopback',
    doc: 'When the status page and `/readyz` show member names, addresses, paths, key prefixes and errors: `loopback` (only if `http.listen` is a loopback address) or `always`.',
    flag: 'http-details',
    argument: 'when',
  },
  {
    path: 'http.runbookUrl',
    format: 'url',
    doc: 'Address of a copy of the `docs` directory. The status page then links to the manual, for every client.',
    example: 'https://wiki.example.org/etcd-warden/docs',
  },
  {
    path: 'api.listen',
    format: 'listen',
    default: 'off',
    doc: 'Listen address for the API, or `off`. The API requires `api.token`, and on a non-loopback address also `api.certFile` and `api.keyFile`.',
    example: '127.0.0.1:9379',
    flag: 'api-listen',
  },
  {
    path: 'api.token',
    format: 'secret',
    validate: validateToken,
    doc: 'Bearer token for the API, at least 16 characters long.',
    flag: 'api-token',
  },
  { path: 'api.certFile', format: 'file', doc: "PEM file with the API's certificate chain.", flag: 'api-cert' },
  { path: 'api.keyFile', format: 'file', doc: "PEM file with the private key of the API's certificate.", flag: 'api-key' },
  {
    path: 'api.hosts',
    format: 'hosts',
    default: [],
    doc: 'Host names to accept in the Host header, besides localhost. IP addresses need no entry.',
    example: '[warden.example.org]',
    flag: 'api-hosts',
  },
  {
    path: 'daemon.grace',
    format: 'duration',
    default: '30s',
    min: '1s',
    max: '1d',
    doc: 'Grace period after SIGTERM: how long to wait for running jobs before stopping them.',
    flag: 'grace',
  },
  {
    path: 'daemon.heavyJobs',
    format: 'count',
    default: 1,
    min: '1',
    max: '32',
    doc: 'Maximum number of concurrent backups. The same number of index builds, verifications and drills can run alongside them.',
    flag: 'heavy-jobs',
  },
  {
    path: 'daemon.sweepAge',
    format: 'duration',
    default: '1d',
    min: '1s',
    max: '365d',
    doc: 'Remove leftovers of crashed runs once they are older than this. Another process may still be writing newer ones. If a backup is short of space, temporary files go after 15 minutes without a write.',
    flag: 'sweep-age',
  },
  {
    path: 'watch',
    format: 'boolean',
    default: false,
    doc: 'Also watch every cluster that has backups in the stores but is not listed in `clusters`, which may then be empty (docs/reference/watch.md).',
  },
  ...CHANNEL_OPTIONS,
  {
    path: 'notify.alertmanagerLabels',
    format: 'labels',
    default: [],
    doc: 'Labels to add to each alert, as NAME=VALUE. They separate clusters of the same name in one Alertmanager. All hosts of a cluster need the same labels.',
    example: '[prometheus=paris]',
    flag: 'notify-alertmanager-labels',
  },
  {
    path: 'notify.after',
    format: 'duration',
    default: '1m',
    max: '1d',
    doc: 'Send a notification once a problem has lasted this long, and again once it has been resolved for this long. Problems that often resolve on their own, such as refused maintenance, must last 60 times as long.',
    flag: 'notify-after',
  },
  {
    path: 'notify.repeat',
    format: 'duration',
    default: '1d',
    min: '1m',
    max: '365d',
    doc: 'Repeat the notification at this interval while the problem lasts.',
    flag: 'notify-repeat',
  },
] as const satisfies readonly Option[];
