/**
 * Converts a flag to its entry in etcd's `--config-file`. etcd decodes that file into typed fields, so it rejects `"100"`
 * for a number, `1` for a text and `10m` for a duration. The tables follow server/embed/config.go of 3.4 to 3.7. Pure.
 */

export type ConfigValue = string | number | boolean | readonly string[];
type ValueKind = 'integer' | 'duration' | 'boolean' | 'list' | 'text';

/** The names are without the prefix `experimental-`. Of the texts, only those are listed that can look like a number. */
const FLAGS_BY_KIND: Readonly<Record<ValueKind, string>> = {
  integer: `auth-token-ttl backend-batch-limit bcrypt-cost bootstrap-defrag-threshold-megabytes compaction-batch-limit
    distributed-tracing-sampling-rate election-timeout heartbeat-interval max-concurrent-streams max-learners max-request-bytes
    max-snapshots max-txn-ops max-wals quota-backend-bytes self-signed-cert-validity snapshot-catchup-entries snapshot-count`,
  duration: `backend-batch-interval compact-hash-check-time compaction-sleep-interval corrupt-check-time downgrade-check-time
    grpc-keepalive-interval grpc-keepalive-min-time grpc-keepalive-timeout warning-apply-duration warning-unary-request-duration
    watch-progress-notify-interval`,
  boolean: `auto-tls client-cert-auth compact-hash-check-enabled enable-distributed-tracing enable-grpc-gateway
    enable-lease-checkpoint enable-lease-checkpoint-persist enable-log-rotation enable-pprof enable-v2 force-new-cluster
    initial-corrupt-check initial-election-tick-advance memory-mlock peer-auto-tls peer-client-cert-auth
    peer-skip-client-san-verification pre-vote socket-reuse-address socket-reuse-port stop-grpc-service-on-defrag
    strict-reconfig-check txn-mode-write-with-shared-buffer unsafe-no-fsync`,
  list: 'cipher-suites client-cert-allowed-hostname log-outputs peer-cert-allowed-cn peer-cert-allowed-hostname',
  text: `auto-compaction-retention discovery-srv-name distributed-tracing-instance-id distributed-tracing-service-name
    initial-cluster-token name`,
};

const EXPECTED: Readonly<Record<ValueKind, string>> = {
  integer: 'a whole number without a unit',
  duration: 'a duration such as 500ms, 10m or 1h30m',
  boolean: 'true or false',
  list: 'a list with commas',
  text: 'a text',
};

/** @returns undefined for a flag that is not in the tables */
export function kindOf(flag: string): ValueKind | undefined {
  const name = flag.replace(/^experimental-/, '');
  const kinds = Object.keys(FLAGS_BY_KIND) as ValueKind[];
  return kinds.find((kind) => FLAGS_BY_KIND[kind].split(/\s+/).includes(name));
}

/** @returns why etcd would reject the value, in any form of its settings */
export function findValueProblem(flag: string, text: string): string | undefined {
  const kind = kindOf(flag);
  if (kind === undefined || configValueOf(flag, text) !== undefined) return undefined;
  return `${flag} needs ${EXPECTED[kind]}, not ${JSON.stringify(text)}`;
}

/** @returns undefined if the text is not valid for this flag */
export function configValueOf(flag: string, text: string): ConfigValue | undefined {
  switch (kindOf(flag)) {
    case 'integer':
      return parseGoInteger(text);
    case 'duration':
      return parseGoDuration(text);
    case 'boolean':
      return parseGoBoolean(text);
    case 'list':
      return text.split(',');
    case 'text':
      return text;
    default:
      // The flag may be from a later release.
      return text === 'true' || text === 'false' ? text === 'true' : (parseGoInteger(text) ?? text);
  }
}

/** Go's flags take underscores and the prefix of a base. A leading zero means octal. */
export function parseGoInteger(text: string): number | undefined {
  const [, sign, digits] = /^([+-]?)(0[box][\da-f]+|\d+)$/i.exec(text.replaceAll(/(?<=[\da-z])_(?=[\da-f])/gi, '')) ?? [];
  const magnitude = Number(digits?.replace(/^0(?=\d)/, '0o'));
  if (Number.isNaN(magnitude)) return undefined;
  return sign === '-' ? -magnitude : magnitude;
}

const NANOSECONDS: Readonly<Record<string, number>> = { ns: 1, us: 1e3, ms: 1e6, s: 1e9, m: 60e9, h: 3_600e9 };
const DURATION_PART = /(\d+\.?\d*|\.\d+)(ns|us|ms|s|m|h)/g;

/** @returns nanoseconds */
function parseGoDuration(text: string): number | undefined {
  const unsigned = text.replace(/^[+-]/, '');
  if (unsigned === '0') return 0;
  if (unsigned === '' || unsigned.replaceAll(DURATION_PART, '') !== '') return undefined;
  let total = 0;
  for (const [, count, unit = ''] of unsigned.matchAll(DURATION_PART)) total += Math.round(Number(count) * (NANOSECONDS[unit] ?? 0));
  return text.startsWith('-') ? -total : total;
}

function parseGoBoolean(text: string): boolean | undefined {
  if (['1', 't', 'T', 'true', 'True', 'TRUE'].includes(text)) return true;
  return ['0', 'f', 'F', 'false', 'False', 'FALSE'].includes(text) ? false : undefined;
}

export interface ConfigKey {
  /** Missing for a key at the top level. */
  readonly section?: string;
  readonly key: string;
}

const [CLIENT_TLS, PEER_TLS] = ['client-transport-security', 'peer-transport-security'];
const TLS_KEYS = ['cert-file', 'key-file', 'client-cert-file', 'client-key-file', 'client-cert-auth', 'trusted-ca-file', 'auto-tls'];
const RENAMED: ReadonlyMap<string, ConfigKey> = new Map<string, ConfigKey>([
  ...TLS_KEYS.map((key) => [key, { section: CLIENT_TLS, key }] as const),
  ...TLS_KEYS.map((key) => [`peer-${key}`, { section: PEER_TLS, key }] as const),
  ['client-cert-allowed-hostname', { section: CLIENT_TLS, key: 'allowed-hostname' }],
  ['peer-cert-allowed-cn', { section: PEER_TLS, key: 'allowed-cn' }],
  ['peer-cert-allowed-hostname', { section: PEER_TLS, key: 'allowed-hostname' }],
  ['peer-skip-client-san-verification', { section: PEER_TLS, key: 'skip-client-san-verification' }],
  ['socket-reuse-address', { section: 'socket-options', key: 'reuse-address' }],
  ['socket-reuse-port', { section: 'socket-options', key: 'reuse-port' }],
  ['experimental-snapshot-catchup-entries', { key: 'experimental-snapshot-catch-up-entries' }],
]);
const WITHOUT_KEY = new Set(['client-crl-file', 'peer-crl-file', 'raft-read-timeout', 'raft-write-timeout']);

/** @returns undefined if etcd reads this setting only from a flag or an environment variable */
export function configKeyOf(flag: string): ConfigKey | undefined {
  return WITHOUT_KEY.has(flag) ? undefined : (RENAMED.get(flag) ?? { key: flag });
}
