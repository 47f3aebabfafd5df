/** Lets the services test the API server's encryption keys, without permission to read any other file. */
import { isAbsolute } from 'node:path';
import type { ClusterConfig } from '../config/types.ts';
import { findApiServerFile, keysCredentialOf, MISSING_FILE, readPresentKeys } from '../platform/encryption-config.ts';
import { isHiddenFromService } from '../platform/sandbox.ts';
import { orUndefined } from '../util/values.ts';
import { resolveLinks } from './directories.ts';
import type { Draft } from './draft.ts';
import { DAEMON_UNIT, SERVICE_UNITS } from './installed-service.ts';
import { CERTIFICATES_UNIT, certificateUnitsOf, escaped, fileOf } from './units.ts';

const WATCH_UNIT = 'etcd-warden-keys.path';

/**
 * Names the file in the draft if the service could not find it.
 * @returns the encryption configuration, if the service needs it as a credential
 */
export async function addApiServerKeys(
  draft: Draft,
  { kubernetes, endpoints }: ClusterConfig,
  readsAllFiles: boolean,
  signal: AbortSignal,
): Promise<string | undefined> {
  if (!kubernetes.checkKeys) return undefined;
  const used = kubernetes.encryptionConfig === undefined ? await findApiServerFile(endpoints, signal) : undefined;
  const path = kubernetes.encryptionConfig ?? used?.path;
  if (path === undefined || !isAbsolute(path)) return undefined;
  // Any process can call itself an API server, and the same path can be another file outside its container.
  const keys = await readPresentKeys({ endpoints, kubernetes: { ...kubernetes, encryptionConfig: path } }, undefined, signal);
  if (used !== undefined && keys === undefined) return undefined;
  // The service sees the flag, but not the pod manifest or the working directory that maps it to a path of the host.
  if (used !== undefined && used.flag !== path) draft.set(draft.option('kubernetes.encryptionConfig'), path);

  const isHidden = [path, await resolveLinks(path)].some(isHiddenFromService);
  if (readsAllFiles && !isHidden) return undefined;
  // The check only advises, so a path that no unit can name does not stop `init`. Its probe reports the gap.
  const fitsInUnit = orUndefined(() => escaped(path)) !== undefined;
  return fitsInUnit ? path : undefined;
}

/**
 * systemd copies a credential only when a service starts, so a change of the file restarts the daemon.
 * @returns the contents, by path in the directory of units
 */
export function keysUnitsOf(path: string): Record<string, string> {
  const name = keysCredentialOf(path);
  const credential = [
    '[Service]',
    "# Each backup tests the API server's encryption keys. If the file is gone, the service still starts, and warns.",
    `LoadCredential=${name}:${escaped(path)}`,
    `SetCredential=${name}:${MISSING_FILE}`,
  ];
  const units: Record<string, string> = {
    [`${CERTIFICATES_UNIT}.service`]: certificateUnitsOf([path]).service,
    [WATCH_UNIT]: fileOf([
      '[Unit]',
      "Description=etcd-warden, watches the API server's encryption keys",
      `PartOf=${DAEMON_UNIT}`,
      '',
      '[Path]',
      `PathChanged=${escaped(path)}`,
      `Unit=${CERTIFICATES_UNIT}.service`,
    ]),
  };
  for (const service of SERVICE_UNITS) {
    const wants = service === DAEMON_UNIT ? ['[Unit]', `Wants=${WATCH_UNIT}`, ''] : [];
    // The name sorts after init.conf, which resets the credentials on systemd 247 and 248.
    units[`${service}.d/keys.conf`] = fileOf([...wants, ...credential]);
  }
  return units;
}
