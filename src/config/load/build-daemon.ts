import { isLoopback } from '../formats/endpoint.ts';
import { DAEMON_OPTIONS, NOTIFY_KINDS, type NotifyKind, secretOptionOf, urlOptionOf } from '../options/daemon.ts';
import type { Section } from './section.ts';
import type { Secret } from '../values.ts';

export interface Receiver {
  readonly kind: NotifyKind;
  /** This is a secret because the URL often contains a key. */
  readonly url: Secret;
  /** The bearer token of a webhook, or the signing secret of a chat bot. */
  readonly secret: Secret | undefined;
  /** Only for Alertmanager, and absent if there are none. */
  readonly labels?: Readonly<Record<string, string>> | undefined;
}

export function buildDaemon(section: Section) {
  const { notify, ...values } = section.values(DAEMON_OPTIONS, (path) => !path.startsWith('notify.'));
  const { http, api } = values;
  section.checkPair('api.certFile', 'api.keyFile');
  if (/^[^/]*\/\/[^/]*@|[?#]/.test(http.runbookUrl ?? ''))
    section.problem('http.runbookUrl', 'a URL without a user, password, query or fragment', { value: '(hidden)' });
  if (api.listen !== undefined) {
    if (api.token === undefined) section.problem('api.listen', 'api.tokenFile as well: without a token, anyone could start backups');
    if (!isLoopback(api.listen) && api.certFile === undefined)
      section.problem('api.listen', 'a loopback address, or api.certFile and api.keyFile as well');
    if (api.listen === http.listen && !api.listen.endsWith(':0')) section.problem('api.listen', 'an address that differs from http.listen');
  }
  return {
    ...values,
    notify: { receivers: buildReceivers(section, notify.alertmanagerLabels), afterMs: notify.afterMs, repeatMs: notify.repeatMs },
  };
}

/** @param labels undefined if they are invalid, which has been reported */
function buildReceivers(section: Section, labels: readonly string[] = []): readonly Receiver[] {
  return NOTIFY_KINDS.flatMap((kind) => {
    const urlPath = urlOptionOf(kind).path;
    const url = section.secret(urlPath);
    const path = secretOptionOf(kind)?.path;
    const hasLabels = kind === 'alertmanager' && labels.length > 0;
    if (url !== undefined) {
      const secret = path === undefined ? undefined : section.secret(path);
      return [{ kind, url, secret, ...(hasLabels && { labels: Object.fromEntries(labels.toSorted().map(nameAndValueOf)) }) }];
    }
    for (const each of path === undefined ? [] : [path, `${path}File`]) section.allowOnlyIf(false, each, `${urlPath} as well`);
    return [];
  });
}

function nameAndValueOf(label: string): [string, string] {
  const at = label.indexOf('=');
  return [label.slice(0, at), label.slice(at + 1)];
}
