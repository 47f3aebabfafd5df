/** Reads the certificates and keys that etcd loads when it starts. */
import { createPrivateKey, type KeyObject } from 'node:crypto';
import { tryParseEndpoint } from '../../config/formats/endpoint.ts';
import { orUndefined } from '../../util/values.ts';
import { isForClients } from '../../util/net/certificates.ts';
import { certificatesIn, isIssuedBy, isNamed } from '../instances/connection.ts';
import { isMissing, readText } from '../instances/files.ts';
import type { Launch } from '../instances/types.ts';
import { settingOf } from '../settings.ts';
import { usesTls } from './obstacles.ts';
import { isDeniedToUser } from './tools.ts';
import type { Account, TlsFileFacts } from './types.ts';

export async function readTlsFileFacts(launch: Launch, account: Account | undefined, signal: AbortSignal): Promise<TlsFileFacts[]> {
  const files = launch.tlsFiles ?? {};
  const used = Object.entries(files).filter(([flag]) => usesTls(launch, flag.startsWith('peer-') ? 'peer' : 'client'));
  const found = await Promise.all(
    used.map(async ([flag, path]) => {
      if (await isMissing(path)) return { flag, path, state: 'missing' as const };
      return (await isDeniedToUser(account, '-r', path, signal))
        ? { flag, path, state: 'denied' as const }
        : readTlsFile(flag, path, launch);
    }),
  );
  return found.filter((each) => each !== undefined);
}

/** @returns undefined if this user cannot read the file */
export async function readTlsFile(flag: string, path: string, launch?: Launch): Promise<TlsFileFacts | undefined> {
  const readOther = async (other: string): Promise<string> => (await readText(launch?.tlsFiles?.[other] ?? '')) ?? '';
  const text = await readText(path);
  if (text === undefined) return undefined;
  if (flag.endsWith('key-file')) return { flag, path, state: keyIn(text) === undefined ? 'invalid' : 'usable' };
  const chain = certificatesIn(text);
  const isBundle = flag.endsWith('ca-file');
  const [certificate] = isBundle ? chain.toSorted((a, b) => b.validToDate.getTime() - a.validToDate.getTime()) : chain;
  if (certificate === undefined) return { flag, path, state: 'invalid' };
  const key = isBundle ? undefined : keyIn(await readOther(flag.replace('cert-file', 'key-file')));
  const state = key === undefined || certificate.checkPrivateKey(key) ? 'usable' : 'other-key';
  const validity = { fromMs: certificate.validFromDate.getTime(), toMs: certificate.validToDate.getTime() };
  if (flag !== 'peer-cert-file' || launch === undefined) return { flag, path, state, validity };
  const hosts = launch.peerUrls
    .map((url) => tryParseEndpoint(url, false))
    .flatMap((each) => ('url' in each && each.secure ? each.host : []));
  const cas = certificatesIn(await readOther('peer-trusted-ca-file'));
  const faults = {
    name: hosts.length > 0 && !hosts.some((host) => isNamed(certificate, host)),
    issuer: cas.length > 0 && !isIssuedBy(chain, cas),
    usage: cas.length > 0 && !isForClients(certificate) && !settingOf(launch, 'peer-client-cert-file'),
  };
  return { flag, path, state, validity, peerFault: (['name', 'issuer', 'usage'] as const).find((fault) => faults[fault]) };
}

function keyIn(text: string): KeyObject | undefined {
  return orUndefined(() => createPrivateKey(text));
}
