/** Classifies the errors of the Azure SDK, and says what to do about them. */
import type { AuthenticationError } from '@azure/identity';
import type { RestError } from '@azure/storage-blob';
import { sasPeriod } from '../../config/formats/azure-secrets.ts';
import { asError } from '../../errors.ts';
import { certificateFaultOf } from '../../util/net/tls-faults.ts';
import {
  diagnoseProxy,
  type Diagnosis,
  diagnosisOf,
  type ErrorResponse,
  type Fault,
  type FaultText,
  generalFault,
  isFullResponse,
} from '../faults.ts';
import type { AzureCredentials } from './credentials.ts';

/**
 * Error codes that are more specific than the HTTP status.
 * https://learn.microsoft.com/rest/api/storageservices/blob-service-error-codes
 * https://learn.microsoft.com/rest/api/storageservices/common-rest-api-error-codes
 */
const BY_CODE: Readonly<Record<string, Fault>> = {
  BlobNotFound: 'missing',
  ResourceNotFound: 'missing',
  ContainerNotFound: 'no-container',
  // This lasts for at least 30 seconds after a deletion.
  ContainerBeingDeleted: 'transient',
  BlobAlreadyExists: 'exists',
  // The blob was created concurrently.
  BlobOverwritten: 'exists',
  UnauthorizedBlobOverwrite: 'exists',
  ConditionNotMet: 'changed',
  InvalidBlockList: 'no-parts',
  InvalidRange: 'range',
  LeaseIdMissing: 'leased',
  LeaseIdMismatchWithBlobOperation: 'leased',
  BlobImmutableDueToPolicy: 'immutable',
  BlobImmutableDueToLegalHold: 'immutable',
  BlobArchived: 'frozen',
  BlobBeingRehydrated: 'frozen',
  AuthenticationFailed: 'login',
  InvalidAuthenticationInfo: 'login',
  NoAuthenticationInformation: 'login',
  // The body was corrupted in transit. The retry sends it again.
  Md5Mismatch: 'transient',
  InvalidMd5: 'transient',
  OperationTimedOut: 'transient',
  InternalError: 'transient',
  ServerBusy: 'transient',
  TimeoutError: 'transient',
  // These are error names from @azure/identity.
  CredentialUnavailableError: 'login',
  AuthenticationError: 'login',
  AuthenticationRequiredError: 'login',
};

/** The SDK's codes for failed connections and incomplete responses. */
const TRANSPORT_ERROR_CODES: ReadonlySet<string> = new Set(['REQUEST_SEND_ERROR', 'PARSE_ERROR']);

export function diagnose(thrown: unknown, now: number = Date.now()): Diagnosis {
  const error = asError(thrown) as Partial<RestError> & Partial<AuthenticationError> & Error;
  const ofProxy = diagnoseProxy(error);
  if (ofProxy !== undefined) return ofProxy;
  const { response, statusCode: status } = error;
  const code = response?.headers.get('x-ms-error-code') ?? error.code ?? error.name;
  // Authentication errors repeat their advice over many lines.
  const message = [firstLine(error.errorResponse?.errorDescription ?? error.message), detailOf(response?.bodyAsText)]
    .filter((text) => text !== '')
    .join('; ');
  const errorResponse = { code, status, message };
  return diagnosisOf(errorResponse, faultOf(errorResponse), (name) => response?.headers.get(name), now);
}

function firstLine(text: string): string {
  return text.trim().split(/\r?\n/, 1)[0]!.replace(/\.$/, '');
}

/** Extracts which part of the credentials is wrong. The signature and the signed string are never shown. */
function detailOf(body: string | null | undefined): string {
  const detail = /<AuthenticationErrorDetail>([^<]*)</.exec(body ?? '')?.[1] ?? '';
  return /string to sign/i.test(detail) ? 'the signature does not match' : firstLine(detail);
}

function faultOf(errorResponse: ErrorResponse): Fault {
  const { code, message } = errorResponse;
  if (isFullResponse(errorResponse)) return 'full';
  // Azurite responds to a wrong key with this message and the code AuthorizationFailure.
  if (/^Server failed to authenticate/i.test(message)) return 'login';
  // The SDK reports a truncated download without a code or a status (RetriableReadableStream).
  if (message.startsWith('Data corruption failure: received less data')) return 'transient';
  return BY_CODE[code] ?? (TRANSPORT_ERROR_CODES.has(code) ? 'transient' : generalFault(errorResponse));
}

const HINTS_BY_CODE: Readonly<Record<string, string>> = {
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
  const hint = fault === 'login' ? undefined : HINTS_BY_CODE[code];
  if (hint !== undefined) return { hint };
  if (fault === 'denied' && credentials?.kind === 'sas')
    return { hint: 'the SAS token needs the permissions read, create, write, delete and list' };
  if (/WRONG.VERSION.NUMBER|PACKET.LENGTH.TOO.LONG/i.test(`${code} ${message}`))
    return { hint: 'the server does not use TLS on this port: set the endpoint to http://…' };
  return undefined;
}
