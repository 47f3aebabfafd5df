/** Reads the certificates that the etcd and the API server of this host name. No port presents a client certificate. */
import type { X509Certificate } from 'node:crypto';
import { readFailure } from '../../config/load/file-access.ts';
import { readApiServerCertificates, type TlsFile } from '../../platform/instances/api-server.ts';
import type { Launch } from '../../platform/instances/types.ts';
import { settingOf } from '../../platform/settings.ts';
import type { LocalMembers } from '../local-members.ts';
import { caChainOf, readCertificateFile } from './chain.ts';
import { factsOf, type GatheredCertificates } from './gather.ts';
import type { ObservedCertificate } from './types.ts';

export interface LocalCertificates extends GatheredCertificates {
  /** Files that this user may not read. That is usual for the daemon, so they are no gaps. */
  readonly hidden: readonly string[];
}

/** @param urls the client URLs of the cluster */
export async function readLocalCertificates({ instances, members }: LocalMembers, urls: readonly string[]): Promise<LocalCertificates> {
  const own = members.map(({ instance }) => instance);
  const users: readonly { readonly member?: string; readonly files: readonly TlsFile[] }[] = [
    // The files of the next start count too.
    ...members.map(({ name, instance }) => ({ member: name, files: [instance.next, instance.effective].flatMap(usedCertificatesOf) })),
    { files: await readApiServerCertificates(instances, own, urls) },
  ];
  const [seen, gaps, hidden]: [ObservedCertificate[], string[], string[]] = [[], [], []];
  for (const { member, files } of users) {
    const distinct = [...new Map(files.map(([flag, path]) => [`${flag} ${path}`, { flag, path }])).values()];
    const read = distinct.map((file) => {
      try {
        return { file, certificates: readCertificateFile(file.path) };
      } catch (error) {
        if (isDenied(error)) hidden.push(file.path);
        else gaps.push(`${file.path}, which --${file.flag} of ${member ?? 'the API server'} names: ${readFailure(error)}`);
        return { file, certificates: [] };
      }
    });
    // A bundle can keep an expired CA next to its successor, or CAs that sign nothing any more.
    const pool = read.flatMap(({ certificates }) => certificates).toSorted((a, b) => Date.parse(b.validTo) - Date.parse(a.validTo));
    const observe = (
      kind: ObservedCertificate['kind'],
      certificate: X509Certificate,
      { path, flag }: (typeof distinct)[number],
    ): ObservedCertificate => ({
      ...factsOf(kind, certificate, path),
      file: { path, flag, ofApiServer: member === undefined && !flag.startsWith('etcd-') },
      member: kind === 'ca' ? undefined : member,
    });
    for (const { file, certificates } of read.filter((each) => !/ca-?file$/.test(each.file.flag))) {
      const [leaf] = certificates;
      if (leaf === undefined) continue;
      seen.push(observe(member === undefined ? 'apiserver' : file.flag.startsWith('peer-') ? 'peer' : 'server', leaf, file));
      for (const ca of caChainOf(leaf, pool)) seen.push(observe('ca', ca, read.find((each) => each.certificates.includes(ca))!.file));
    }
  }
  return { seen, gaps, hidden: [...new Set(hidden)] };
}

/** etcd ignores the certificates of a port without TLS. */
export function usedCertificatesOf(launch: Launch | undefined): TlsFile[] {
  const isSecure = (...flags: readonly string[]): boolean => flags.some((flag) => /(?:https|unixs):/i.test(settingOf(launch!, flag) ?? ''));
  const isUsed = (flag: string): boolean =>
    flag.startsWith('peer-') ? isSecure('listen-peer-urls', 'initial-cluster') : isSecure('listen-client-urls', 'listen-metrics-urls');
  return Object.entries(launch?.tlsFiles ?? {}).filter(([flag]) => !flag.endsWith('key-file') && isUsed(flag));
}

function isDenied(error: unknown): boolean {
  const { code, cause } = error as NodeJS.ErrnoException;
  return code === 'EACCES' || code === 'EPERM' || (cause !== undefined && isDenied(cause));
}

/** A certificate that a port presents is listed once, with its file. */
export function withFiles(ports: readonly ObservedCertificate[], files: readonly ObservedCertificate[]): ObservedCertificate[] {
  const isSame = (a: ObservedCertificate, b: ObservedCertificate): boolean => a.kind === b.kind && a.fingerprint === b.fingerprint;
  const fileOf = (port: ObservedCertificate): ObservedCertificate | undefined =>
    files.find((file) => isSame(port, file) && (port.member === undefined || port.member === file.member));
  const merged = new Set(ports.map(fileOf));
  // Without a member, an unfit certificate is only known to be rejected by etcd-warden.
  const named = (port: ObservedCertificate, { file, member } = fileOf(port) ?? port): ObservedCertificate =>
    port.unfit === undefined ? { ...port, file, member } : { ...port, file };
  return [...ports.map((port) => named(port)), ...files.filter((file) => !merged.has(file))];
}
