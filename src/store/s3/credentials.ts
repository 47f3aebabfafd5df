/** Explains why the SDK's chain of credential providers has failed. */
import { command } from '../../util/quote.ts';
import { CredentialsFailure } from '../credentials-failure.ts';
import { diagnose } from './faults.ts';
import { sharedFiles, type SharedSettings } from './shared-settings.ts';
import { readFailure, realFiles } from '../../config/load/file-access.ts';
import { isInImage } from '../../util/container.ts';
import { isErrno } from '../../util/errno.ts';
import { orUndefined } from '../../util/values.ts';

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
