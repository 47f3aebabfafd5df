/** Classifies the errors of the AWS SDK, and explains why its chain of credential providers has failed. */
import { readFailure, realFiles } from '../../config/load/file-access.ts';
import { asError } from '../../errors.ts';
import { isInImage } from '../../util/container.ts';
import { isErrno } from '../../util/errno.ts';
import { command } from '../../util/quote.ts';
import { orUndefined } from '../../util/values.ts';
import { CredentialsFailure } from '../credentials-failure.ts';
import { diagnoseProxy, type Diagnosis, diagnosisOf, type ErrorResponse, type Fault, generalFault, isFullResponse } from '../faults.ts';
import { sharedFiles, type SharedSettings } from './shared-settings.ts';

/** Error codes that are more specific than the HTTP status. See "Error responses" in the S3 API Reference. */
const BY_CODE: Readonly<Record<string, Fault>> = {
  ExpiredToken: 'login',
  ExpiredTokenException: 'login',
  TokenRefreshRequired: 'login',
  InvalidToken: 'login',
  PermanentRedirect: 'region',
  TemporaryRedirect: 'region',
  AuthorizationHeaderMalformed: 'region',
  IllegalLocationConstraintException: 'region',
  NoSuchKey: 'missing',
  NotFound: 'missing',
  NoSuchBucket: 'no-container',
  NoSuchUpload: 'no-parts',
  PreconditionFailed: 'changed',
  InvalidRange: 'range',
  AccessDenied: 'denied',
  InvalidAccessKeyId: 'login',
  SignatureDoesNotMatch: 'login',
  RequestTimeTooSkewed: 'clock',
  RequestInTheFuture: 'clock',
  InvalidObjectState: 'frozen',
  // The locks of Alibaba OSS and Cloudflare R2. Their status is 409, which otherwise calls for a retry.
  FileImmutable: 'immutable',
  ObjectLockedByBucketPolicy: 'immutable',
  // Google Cloud Storage
  ObjectUnderActiveHold: 'immutable',
  RetentionPolicyNotMet: 'immutable',
  InvalidAuthentication: 'login',
  InvalidSecurity: 'login',
  NotImplemented: 'unsupported',
  // The body was corrupted in transit. The retry sends it again.
  BadDigest: 'transient',
  InvalidDigest: 'transient',
  XAmzContentChecksumMismatch: 'transient',
  XAmzContentSHA256Mismatch: 'transient',
  IncompleteBody: 'transient',
  RequestTimeout: 'transient',
  TimeoutError: 'transient',
  SlowDown: 'transient',
  InternalError: 'transient',
  OperationAborted: 'transient',
  ConditionalRequestConflict: 'transient',
};

const BY_STATUS: Readonly<Record<number, Fault>> = { 301: 'region', 307: 'region', 409: 'transient', 501: 'unsupported' };

interface SdkError extends Error {
  code?: unknown;
  Code?: unknown;
  Region?: unknown;
  /** Google explains an error only here. */
  Details?: unknown;
  $metadata?: { httpStatusCode?: number };
  $response?: { headers?: Record<string, string> };
}

export function diagnose(thrown: unknown, now: number = Date.now()): Diagnosis {
  const error = asError(thrown) as SdkError;
  const ofProxy = diagnoseProxy(error);
  if (ofProxy !== undefined) return ofProxy;
  const headers = error.$response?.headers ?? {};
  const code = [error.code, error.Code].find((each) => typeof each === 'string') ?? error.name;
  const message = typeof error.Details === 'string' ? `${error.message} ${error.Details}` : error.message;
  const response = { code, status: error.$metadata?.httpStatusCode, message };
  const region = headers['x-amz-bucket-region'] ?? (typeof error.Region === 'string' ? error.Region : undefined);
  return { ...diagnosisOf(response, faultOf(response), (name) => headers[name], now), region };
}

function faultOf(response: ErrorResponse): Fault {
  const { code, status, message } = response;
  if (isFullResponse(response)) return 'full';
  const known = BY_CODE[code] ?? (status === undefined ? undefined : BY_STATUS[status]);
  if (known !== undefined) return known;
  const fault = generalFault(response);
  return fault === 'permanent' && status !== undefined && /checksum|x-amz-sdk|trailer/i.test(message) ? 'unsupported' : fault;
}

/** A container's network is one hop further from the metadata service than its host. */
const HOP_LIMIT_NOTE =
  'On EC2, a metadata hop limit of 1 hides the instance role from containers. This opens it to all of them: `aws ec2 modify-instance-metadata-options --instance-id ID --http-put-response-hop-limit 2`';

export function credentialsFailure(error: unknown, shared: SharedSettings, env: NodeJS.ProcessEnv = process.env): CredentialsFailure {
  const [source, hint] = sourceOf(shared, env);
  const diagnosis = diagnose(error);
  // The error of a failed credential_process quotes its command line and its output.
  const isProcess = shared.section?.['credential_process'] !== undefined;
  const message = isProcess ? 'credential_process returned no credentials' : diagnosis.message.trim().split('\n', 1)[0]!;
  return new CredentialsFailure(source, { ...diagnosis, message }, hint, isProcess ? undefined : error);
}

/** Follows the order of the chain. */
function sourceOf({ profile, section }: SharedSettings, env: NodeJS.ProcessEnv): readonly [source: string, hint: string] {
  const name = profile ?? 'default';
  const { role_arn: role, sso_session: session, sso_start_url: portal, login_session: login, credential_process: helper } = section ?? {};
  if (role !== undefined)
    return [
      `role ${role} of profile ${name}`,
      'check the trust policy of the role, and that the source credentials are valid and allow sts:AssumeRole',
    ];
  if ((session ?? portal) !== undefined)
    return [
      `the SSO session of profile ${name}`,
      `log in again: \`${command('aws', 'sso', 'login', '--profile', name)}\`. A daemon needs a role or access keys, because sessions expire`,
    ];
  if (login !== undefined) return [`the session of profile ${name}`, `log in again: \`${command('aws', 'login', '--profile', name)}\``];
  if (helper !== undefined) return [`profile ${name}`, 'run the credential_process of the profile as this user to see why it fails'];
  if (env['AWS_WEB_IDENTITY_TOKEN_FILE'] && env['AWS_ROLE_ARN'])
    return [
      `role ${env['AWS_ROLE_ARN']}`,
      'check that AWS_WEB_IDENTITY_TOKEN_FILE is readable, and that the trust policy of the role names this OIDC provider and service account',
    ];
  if (env['AWS_CONTAINER_CREDENTIALS_FULL_URI'] || env['AWS_CONTAINER_CREDENTIALS_RELATIVE_URI'])
    return [
      'the container credentials endpoint',
      findLineBreak(env['AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE']) ??
        'check the EKS Pod Identity association and its agent, or the role of the ECS task',
    ];
  if (profile !== undefined) {
    const { configFilepath, filepath } = sharedFiles();
    const failure = findReadFailure([configFilepath, filepath]);
    if (failure !== undefined) return [`profile ${name}`, failure];
    return section === undefined
      ? [
          `profile ${name}, which does not exist`,
          `correct AWS_PROFILE or \`profile\` of this store, or add the profile to ${configFilepath} or ${filepath}`,
        ]
      : [`profile ${name}`, `add aws_access_key_id and aws_secret_access_key to the profile in ${filepath}`];
  }
  const hint =
    'set `accessKeyIdFile` and `secretAccessKeyFile` of this store, both AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE; or attach a role to this host or pod';
  return ['the environment, the shared AWS files or an instance role', isInImage(env) ? `${hint}. ${HOP_LIMIT_NOTE}` : hint];
}

/** The SDK reads this file itself, and puts all of it into a header. */
function findLineBreak(tokenFile: string | undefined): string | undefined {
  const token = tokenFile === undefined ? undefined : orUndefined(() => realFiles.read(tokenFile));
  return token?.endsWith('\n') === true ? `remove the line break at the end of ${tokenFile}` : undefined;
}

/** The SDK treats a file that it cannot read as empty. */
function findReadFailure(paths: readonly string[]): string | undefined {
  for (const path of paths) {
    try {
      realFiles.read(path);
    } catch (error) {
      if (!isErrno(error, 'ENOENT', 'ENOTDIR')) return `${path} cannot be read: ${readFailure(error)}`;
    }
  }
  return undefined;
}
