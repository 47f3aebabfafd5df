/** The notification channels. Their options, flags and receivers are derived from this table. */
import { validateUrl } from '../formats/secret-validators.ts';
import type { Option } from './option.ts';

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

export const CHANNEL_OPTIONS: readonly ChannelOption[] = NOTIFY_KINDS.flatMap((kind) => [urlOptionOf(kind), secretOptionOf(kind)]).filter(
  (option) => option !== undefined,
);
