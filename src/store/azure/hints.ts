import { sasPeriod } from '../../config/formats/azure-secrets.ts';
import type { Diagnosis, FaultText } from '../faults.ts';
import type { AzureCredentials } from './credentials.ts';
import { certificateFaultOf } from '../../util/net/tls-faults.ts';

const BY_CODE: Readonly<Record<string, string>> = {
  AuthorizationFailure:
    'the storage account firewall probably blocks this host: allow its address or network under Networking in the Azure portal',
  AuthorizationSourceIPMismatch: 'the SAS token does not allow the IP address of this host',
  KeyBasedAuthenticationNotPermitted: 'the account does not allow shared key access: use an identity (docs/reference/stores.md)',
  AccountRequiresHttps: 'the account requires TLS: set the endpoint to https://…',
  ENOTFOUND: 'check the name of the storage account: there is no such host',
};

const PERMISSIONS_HINT =
  'an identity needs the role Storage Blob Data Contributor on the container, and a SAS token needs the permissions rcwdl';

export function describeFault(
  diagnosis: Diagnosis,
  response: string,
  credentials: AzureCredentials | undefined,
  now: number = Date.now(),
): FaultText {
  return { ...generalFaultText(diagnosis, response), ...reasonFor(diagnosis, credentials, now) };
}

function generalFaultText({ fault, code }: Diagnosis, response: string): FaultText {
  if (code === 'ContainerBeingDeleted')
    return {
      sentence: 'failed: the container is being deleted',
      hint: 'if this was a mistake, restore the container in the portal (Data protection, container soft delete); its name stays blocked for a while',
    };
  switch (fault) {
    case 'no-container':
      return {
        sentence: 'failed: the container does not exist',
        hint: 'create the container, or correct its name or the account',
      };
    case 'tls':
      return { hint: certificateFaultOf(code, '--azure-cacert, or caFile of this store')?.hint };
    case 'login':
      return {
        sentence: `failed, because the credentials were rejected: ${response}`,
        hint: 'check the key, SAS token or identity of this store',
      };
    case 'denied':
      return { hint: PERMISSIONS_HINT };
    case 'leased':
      return { sentence: `failed: the blob has a lease: ${response}`, hint: 'break the lease: az storage blob lease break' };
    case 'immutable':
      return { sentence: `failed: the blob is immutable: ${response}` };
    case 'frozen':
      return {
        sentence: `failed: the blob is in the archive tier (${code})`,
        hint: 'change its tier, which may take hours, and retry: az storage blob set-tier --tier Hot --container-name CONTAINER --name NAME',
      };
    default:
      return {};
  }
}

/** Describes the probable cause of a fault. */
function reasonFor({ fault, code, message }: Diagnosis, credentials: AzureCredentials | undefined, now: number): FaultText | undefined {
  if (credentials?.kind === 'sas' && (fault === 'login' || fault === 'denied')) {
    const { start, expiry } = sasPeriod(credentials.sas);
    if (expiry !== undefined && expiry.getTime() <= now)
      return {
        sentence: `failed: the SAS token expired at ${expiry.toISOString()}`,
        hint: `replace the token (${credentials.from}); etcd-warden re-reads it automatically`,
      };
    if (start !== undefined && start.getTime() > now)
      return {
        sentence: `failed: the SAS token is valid only from ${start.toISOString()}`,
        hint: 'wait, create a token with an earlier start time, or synchronize the clock of this host',
      };
  }
  if (credentials?.kind === 'managed-identity' && code === 'CredentialUnavailableError')
    return {
      sentence: `failed: the store has no key or SAS token, and no managed identity is available on this host: ${message}`,
      hint:
        credentials.ignored === undefined
          ? 'set accountKeyFile, sasTokenFile or connectionStringFile, or assign a managed identity to this host (docs/reference/stores.md)'
          : `correct ${credentials.ignored.join(' and ')}: the value is malformed, or for a different account`,
    };
  const hint = fault === 'login' ? undefined : BY_CODE[code];
  if (hint !== undefined) return { hint };
  if (fault === 'denied' && credentials?.kind === 'sas')
    return { hint: 'the SAS token needs the permissions read, create, write, delete and list' };
  if (/WRONG.VERSION.NUMBER|PACKET.LENGTH.TOO.LONG/i.test(`${code} ${message}`))
    return { hint: 'the server does not use TLS on this port: set the endpoint to http://…' };
  return undefined;
}
