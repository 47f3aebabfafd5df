import { camelCase } from '../../util/words.ts';
import { envName, flagName, type Option, type RawValue } from '../options/option.ts';
import type { ConfigProblem } from './problems.ts';
import type { Given, GivenValue } from './schema.ts';

/** The result of commander's `opts()`, with names in camel case. */
export type Flags = Readonly<Record<string, unknown>>;
export type Environment = Readonly<Record<string, string | undefined>>;

/** Flags override environment variables, which override the file and the etcdctl environment variables. */
export function mergeGiven(
  options: readonly Option[],
  sources: { file?: Given; etcdctl?: Given; env: Environment; flags: Flags },
): Map<string, GivenValue> {
  const given = new Map<string, GivenValue>([...(sources.file ?? []), ...(sources.etcdctl ?? [])]);
  for (const option of options) {
    const variable = envName(option);
    const text = variable === undefined ? undefined : sources.env[variable];
    // Compose files and systemd units use an empty environment variable to mean unset.
    if (text !== undefined && text !== '') given.set(option.path, { value: text, origin: { kind: 'environment', name: variable! } });
    const flag = flagName(option);
    const value = flag === undefined ? undefined : flagValue(option, sources.flags[camelCase(flag)]);
    if (value !== undefined) given.set(option.path, { value, origin: { kind: 'flag', name: flag! } });
  }
  return given;
}

export function givenNames(options: readonly Option[], env: Environment, flags: Flags): { flags: string[]; variables: string[] } {
  return {
    flags: options.flatMap((option) => {
      const flag = flagName(option);
      return flag !== undefined && flagValue(option, flags[camelCase(flag)]) !== undefined ? [flag] : [];
    }),
    variables: options.flatMap((option) => {
      const name = envName(option);
      return name !== undefined && (env[name] ?? '') !== '' ? [name] : [];
    }),
  };
}

export function isEmptyList(value: unknown): boolean {
  return /^[\s,]*$/.test(String((value as RawValue | undefined) ?? ''));
}

/** Templates leave them at the end of a list. Any other empty item may be a shell variable that is not set. */
const TRAILING_COMMAS = /(?<=[^\s,]),[\s,]*$/;

/** commander sets an absent `--no-discover` to `discover: true`, which is not a value from the user. */
function flagValue(option: Option, value: unknown): RawValue | undefined {
  if (typeof value === 'boolean') return value && option.default === true ? undefined : value;
  if (typeof value === 'string' || typeof value === 'number') return value;
  return Array.isArray(value) && value.length > 0 && value.every((item) => typeof item === 'string')
    ? value.flatMap((item) => item.replace(TRAILING_COMMAS, '').split(','))
    : undefined;
}

/** Reads the etcdctl environment variables. */
export function etcdctlGiven(
  options: readonly Option[],
  env: Environment,
  { problems, warnings }: { readonly problems: ConfigProblem[]; readonly warnings: string[] },
): Map<string, GivenValue> {
  const given = new Map<string, GivenValue>();
  for (const option of options) {
    const name = option.etcdctl;
    const text = name === undefined ? undefined : env[name];
    if (text === undefined || text === '') continue;
    const origin = { kind: 'environment', name: name! } as const;
    if (name === 'ETCDCTL_USER' && text.includes(':')) {
      const [user, password] = [text.slice(0, text.indexOf(':')), text.slice(text.indexOf(':') + 1)];
      const other = env['ETCDCTL_PASSWORD'] ?? '';
      if (other === '' || other === password) {
        given.set('user', { value: user, origin });
        given.set('password', { value: password, origin });
        continue;
      }
      warnings.push('ETCDCTL_USER contains a colon; because ETCDCTL_PASSWORD is set, the whole value is the user name, as in etcdctl');
    }
    const value = option.format === 'boolean' ? goBoolean(text) : text;
    given.set(option.path, { value, origin });
  }
  if ((env['ETCDCTL_AUTH_JWT_TOKEN'] ?? '') !== '')
    warnings.push(
      'ETCDCTL_AUTH_JWT_TOKEN is ignored: authenticate with ETCDCTL_USER and ETCDCTL_PASSWORD, or with a client certificate (ETCDCTL_CERT and ETCDCTL_KEY)',
    );
  if ((env['ETCDCTL_DISCOVERY_SRV'] ?? '') === '') return given;
  if (given.has('endpoints'))
    warnings.push('ETCDCTL_DISCOVERY_SRV is ignored: etcd-warden discovers the members through ETCDCTL_ENDPOINTS');
  else
    problems.push({
      path: 'endpoints',
      origin: { kind: 'environment', name: 'ETCDCTL_DISCOVERY_SRV' },
      expected: 'endpoints, because DNS SRV discovery is not supported',
      suggestion: 'set ETCDCTL_ENDPOINTS or --endpoints to one member, and etcd-warden discovers the others',
    });
  return given;
}

/** As in etcdctl, `--insecure-transport=false` means TLS even without a configured CA or certificate. */
export function etcdctlForcesTls(env: Environment, flags: Flags): boolean {
  return (flags[INSECURE_TRANSPORT] ?? goBoolean(env['ETCDCTL_INSECURE_TRANSPORT'] ?? '')) === false;
}

/** This flag exists only for compatibility with etcdctl. Otherwise, put http:// or https:// in the address. */
export const INSECURE_TRANSPORT = 'insecureTransport';

/** Parses what Go's strconv.ParseBool accepts. Other strings are returned unchanged. */
export function goBoolean(text: string): boolean | string {
  if (/^(1|t|T|TRUE|true|True)$/.test(text)) return true;
  return /^(0|f|F|FALSE|false|False)$/.test(text) ? false : text;
}
