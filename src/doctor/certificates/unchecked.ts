/** Describes the TLS ports whose certificates were not checked, so that they are not taken for ports without TLS. */
import type { Member } from '../../etcd/types.ts';
import { settingOf, usesAutoTls } from '../../platform/settings.ts';
import type { Launch } from '../../platform/instances/types.ts';
import type { Port } from './ports.ts';

const TLS_SCHEME = /(?:https|unixs):/i;

const AUTO_TLS = [
  { kind: 'server', side: 'client', flag: '--auto-tls' },
  { kind: 'peer', side: 'peer', flag: '--peer-auto-tls' },
] as const;

/** Returns the kinds of ports for which this etcd generates its own certificate. */
export function autoTlsPortsOf(launch: Pick<Launch, 'settings'>): Port['kind'][] {
  const secure = AUTO_TLS.filter(({ side }) => TLS_SCHEME.test(settingOf(launch, `listen-${side}-urls`) ?? ''));
  return secure.filter(({ side }) => usesAutoTls(launch, side)).map(({ kind }) => kind);
}

export function autoTlsText(kinds: readonly Port['kind'][]): string | undefined {
  const used = AUTO_TLS.filter(({ kind }) => kinds.includes(kind));
  if (used.length === 0) return undefined;
  const sides = used.map(({ side }) => side).join(' and ');
  const flags = used.map(({ flag }) => flag).join(', ');
  return `${sides} ports use TLS with self-signed certificates (${flags}), which were not checked`;
}

/** Describes a cluster that has presented no certificate. It can still have TLS ports that were not dialed. */
export function plainPortsText(members: readonly Pick<Member, 'clientUrls' | 'peerUrls'>[]): string {
  const secure = members.flatMap(({ clientUrls, peerUrls }) => [...clientUrls, ...peerUrls]).filter((url) => TLS_SCHEME.test(url));
  if (secure.length === 0) return 'the cluster does not use TLS';
  return `etcd-warden connects without TLS; not checked: the certificates at ${secure.join(', ')}`;
}
