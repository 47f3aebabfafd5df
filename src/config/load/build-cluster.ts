import { createPublicKey } from 'node:crypto';
import { isImageInPod, secretKeyHint } from '../../util/container.ts';
import { orUndefined } from '../../util/values.ts';
import { maskQuery } from '../../util/net/mask-query.ts';
import { publicKeyLine, RAW_KEY_LENGTH } from '../../util/ssh-fields.ts';
import { closest, didYouMean } from '../../util/suggestions.ts';
import { formatDuration } from '../../util/units.ts';
import { defaultMaxAgeMs, runGaps } from '../formats/cron.ts';
import { isLoopback } from '../formats/endpoint.ts';
import { parsePrivateKey, parsePublicKeys, UnusableKey } from '../formats/signing-keys.ts';
import { ambiguousZone } from '../formats/time-zone.ts';
import { CLUSTER_OPTIONS } from '../options/cluster.ts';
import { DEFAULT_KEEP } from '../options/maintenance.ts';
import type { SIGNING_OPTIONS } from '../options/signing.ts';
import type { Schedule, Secret, Values } from '../values.ts';
import { ambiguityOf, checkRetention, hasRule, type OwnRetention, withStoreRetention } from './build-retention.ts';
import { maskText, unreadable } from './problems.ts';
import type { Section } from './section.ts';

export const AGE_WITHOUT_SCHEDULE_MS = 25 * 3_600_000;

/**
 * @param all the stores of the configuration
 * @param skipped the stores of the cluster that `--from` or `--to` leaves out
 */
export function buildCluster(
  name: string,
  section: Section,
  all: Readonly<Record<string, OwnRetention>> = {},
  skipped: readonly string[] = [],
) {
  const { context } = section;
  const get = section.get.bind(section);
  const secure = get('tls.caFile') !== undefined || get('tls.certFile') !== undefined || context.forceTls;
  const endpoints = (get<readonly string[] | undefined>('endpoints') ?? []).map((endpoint) => withScheme(endpoint, secure));
  // `config print` shows the addresses with their scheme.
  section.entries.set('endpoints', { ...section.entry('endpoints'), value: endpoints });
  const isBackedUp = get('backup.enabled') !== false;
  // The file may name stores that `--from` or `--to` leaves out.
  const known = [...new Set([...context.stores, ...Object.keys(all)])];
  const targets = storesOf('backup.stores', isBackedUp ? context.stores : [], known, section);
  for (const path of ['backup.filesStores', 'changes.stores']) storesOf(path, targets, known, section);
  const baseStores = baseStoresOf(targets, section);
  const stores: readonly string[] = [...targets, ...baseStores];
  for (const path of ['backup.timeZone', 'retention.timeZone']) warnAboutTimeZone(path, section);
  section.setDefault('retention.timeZone', get('backup.timeZone'));
  const isAgeKnown = checkAge(section);
  const values = section.values(CLUSTER_OPTIONS, (path) => path !== 'password' || get('user') !== undefined);
  section.checkPair('tls.certFile', 'tls.keyFile');
  checkAuthentication(name, section, endpoints);
  // Commands use all stores for a cluster that has none.
  const rules = { ...values.retention, ...ambiguityOf(section) };
  const retention = withStoreRetention(rules, stores.length > 0 ? [...stores, ...skipped] : Object.keys(all), all);
  const usedStores = Object.fromEntries(Object.entries(all).filter(([store]) => stores.includes(store)));
  if (isBackedUp) checkRetention(retention, usedStores, section);
  else checkWithoutBackups(section);
  const ineffective = ['every', 'size', 'stores'].find((option) => section.entry(`changes.${option}`).origin.kind !== 'default');
  if (values.changes.keepMs === undefined && ineffective !== undefined && section.entry('changes.keep').isOff !== true)
    section.warn(`changes.${ineffective}`, 'has no effect without changes.keep, which enables the change log');
  if (values.tls.insecureSkipVerify)
    section.warn('tls.insecureSkipVerify', 'certificates are not verified, so an attacker on the network can read everything');
  if ((values.backup.files ?? []).length > 0 && (values.encryption.recipients ?? []).length === 0 && !context.mayInherit)
    section.problem('backup.files', 'encryption.recipients as well', {
      suggestion: 'these files contain private keys, so they are never stored unencrypted; generate a key with `age-keygen`',
    });
  /** Without backups, the daemon has nothing to take, verify or drill. */
  const scheduled = <Part extends { readonly schedule: Schedule }>(part: Part): Part =>
    isBackedUp ? part : { ...part, schedule: { ...part.schedule, cron: undefined } };
  const endpointsOrigin = section.entry('endpoints').origin;
  const needsEtcd = context.uses.includes('etcd');
  const hasKeysOfOneRun = !context.fileless && section.entry('kubernetes.encryptionConfig').origin.kind === 'flag';
  // A call without a file or a rule does not know how long the owner of the store keeps the record.
  const keepsAllRuns = context.fileless && !hasRule(values.retention) && section.entry('runs.keep').origin.kind === 'default';
  return {
    ...values,
    name,
    /** False if a command that needs no etcd has only the default endpoint, which may belong to any cluster. */
    hasGivenEndpoints: endpointsOrigin.kind !== 'default' || needsEtcd,
    /** The environment variable that gave the endpoints to a command that needs no etcd. */
    ...(endpointsOrigin.kind === 'environment' && !needsEtcd && { endpointsVariable: endpointsOrigin.name }),
    /** `--encryption-config` was given beside a configuration file, and may name an old copy. */
    ...(hasKeysOfOneRun && { hasKeysOfOneRun }),
    /** `leader`, `follower`, `learner`, or an endpoint. */
    member: memberChoice(section, endpoints, secure),
    backup: {
      ...scheduled(values.backup),
      /** All stores that hold backups of the cluster. New backups go to those that are not in `baseStores`. */
      stores,
      /** The stores that get only the base backups of their change log. */
      ...(baseStores.length > 0 && { baseStores }),
      /**
       * False if neither a schedule nor `maxAge` is set. Without a daemon, the limit is then derived from the intervals
       * between backups.
       */
      isAgeKnown,
      ...(section.entry('backup.maxAge').origin.kind !== 'default' && { isAgeGiven: true }),
      /** Only a daemon follows the default schedule. One that the user has set also describes a timer. */
      ...(section.entry('backup.schedule').origin.kind !== 'default' && { isScheduleGiven: true }),
      ...(section.hasEmptyFlag('backup.files') && { hasEmptyFilesFlag: true }),
      /** The stores of the cluster that `--from` or `--to` leaves out. */
      ...(skipped.length > 0 && { skippedStores: skipped }),
    },
    encryption: buildEncryption(section, values.encryption),
    retention,
    runs: { keepMs: keepsAllRuns ? undefined : values.runs.keepMs },
    verify: scheduled(values.verify),
    drill: scheduled(values.drill),
    maintenance: buildMaintenance(section, values),
    restore: { ...values.restore, dataDir: values.restore.dataDir ?? values.dataDir },
    signing: buildSigning(section, values.signing),
  };
}

/** A change log restores nothing without a backup, so a store that is only in `changes.stores` holds base backups too. */
function baseStoresOf(targets: readonly string[], section: Section): readonly string[] {
  // `--from` and `--to` name all stores that the command may use.
  const isFromFile = section.entry('backup.stores').origin.kind === 'file';
  if (!isFromFile || section.get('changes.keep') === undefined) return [];
  return section.get<readonly string[]>('changes.stores').filter((store) => !targets.includes(store));
}

function storesOf(path: string, fallback: readonly string[], known: readonly string[], section: Section): readonly string[] {
  section.setDefault(path, fallback);
  const stores = section.get<readonly string[]>(path);
  if (stores === fallback) return stores;
  for (const store of stores.filter((candidate) => !known.includes(candidate))) {
    section.problem(path, `store names (${known.join(', ') || 'the configuration has none'})`, {
      value: JSON.stringify(store),
      suggestion: didYouMean(closest(store, known)),
    });
  }
  return stores;
}

/**
 * Computes the default of `backup.maxAge`.
 * @returns whether the user has set it, or a schedule from which it is derived
 */
function checkAge(section: Section): boolean {
  const { fileless, followsSchedule, now } = section.context;
  const cron = section.get<string | undefined>('backup.schedule') ?? 'off';
  const gaps = cron === 'off' ? undefined : runGaps(cron, now);
  const isGiven = (path: string): boolean => section.entry(path).origin.kind !== 'default';
  // Without a configuration file, only the daemon itself knows that the default schedule applies.
  const isScheduled = gaps !== undefined && (!fileless || followsSchedule || isGiven('backup.schedule'));
  section.setDefault('backup.maxAge', isScheduled ? defaultMaxAgeMs(gaps.longestMs) : AGE_WITHOUT_SCHEDULE_MS);
  const [jitterMs, maxAgeMs] = [section.get<number>('backup.jitter'), section.get<number>('backup.maxAge')];
  if (gaps !== undefined && jitterMs >= gaps.shortestMs) {
    const value = formatDuration(jitterMs);
    section.problem('backup.jitter', `less than the ${formatDuration(gaps.shortestMs)} between two backups`, { value });
  }
  if (gaps !== undefined && maxAgeMs < gaps.longestMs) {
    const [age, gap] = [formatDuration(maxAgeMs), formatDuration(gaps.longestMs)];
    section.warn('backup.maxAge', `/readyz will fail before each backup, because ${age} is less than the ${gap} between two backups`);
  }
  return isGiven('backup.maxAge') || (isGiven('backup.schedule') && gaps !== undefined);
}

function checkWithoutBackups(section: Section): void {
  if (section.get('changes.keep') !== undefined)
    section.problem('changes.keep', 'backup.enabled: true', { suggestion: 'point-in-time recovery replays the change log onto a backup' });
  for (const path of ['backup.heartbeatUrl', 'backup.heartbeatUrlFile'].filter((each) => section.get(each) !== undefined))
    section.warn(path, 'the daemon sends no heartbeats, because backup.enabled is false');
}

function memberChoice(section: Section, endpoints: readonly string[], secure: boolean): string {
  const choice = section.get<string | undefined>('member') ?? 'leader';
  if (['leader', 'follower', 'learner'].includes(choice)) return choice;
  const endpoint = withScheme(choice, secure);
  if (!endpoints.includes(endpoint) && section.get('discover') === false && endpoints.length > 0) {
    section.problem('member', `leader, follower, learner or one of ${endpoints.join(', ')}`, { value: JSON.stringify(choice) });
  }
  return endpoint;
}

function checkAuthentication(name: string, section: Section, endpoints: readonly string[]): void {
  const { warnings } = section.context;
  const secrets = ['password', 'passwordFile'].filter((path) => section.get(path) !== undefined);
  if (section.get('user') === undefined) {
    for (const path of secrets) {
      const { origin } = section.entry(path);
      if (origin.kind === 'environment' && origin.name.startsWith('ETCDCTL_'))
        warnings.push(`${origin.name} is ignored without a user (ETCDCTL_USER or --user)`);
      else section.problem(path, 'user as well');
    }
    return;
  }
  // A restore must work without the password, which may be lost with the cluster.
  if (secrets.length === 0 && section.context.check) {
    const onHost = `use --password-file on the command line, ETCDCTL_PASSWORD without a configuration file, or the systemd credential ${name}.etcd-password`;
    const hasSecret = isImageInPod(section.context.env) && !section.context.fileless;
    section.problem('user', 'passwordFile as well', {
      suggestion: hasSecret ? secretKeyHint(`${name}.etcd-password`) : onHost,
      isUnreadable: true,
    });
  }
  const unencrypted = endpoints.filter((endpoint) => endpoint.startsWith('http:') && !isLoopback(endpoint));
  if (unencrypted.length > 0) section.warn('user', `the password will be sent unencrypted to ${unencrypted.join(', ')}`);
}

/** This is only a warning, because a backup at an unexpected hour is better than none. */
export function warnAboutTimeZone(path: string, section: Section): void {
  const { path: fullPath, origin, value } = section.entry(path);
  const warning = typeof value === 'string' ? ambiguousZone(value) : undefined;
  if (warning !== undefined) section.context.warnings.push(`${origin.kind === 'flag' ? `--${origin.name}` : fullPath}: ${warning}`);
}

function withScheme(endpoint: string, secure: boolean): string {
  return /^https?:\/\//.test(endpoint) ? endpoint : `${secure ? 'https' : 'http'}://${endpoint}`;
}

// Builds the encryption settings, with what their origin says about the operator's intent.

export interface EncryptionConfig {
  readonly recipients: readonly string[];
  readonly identity: Secret | undefined;
  /**
   * * `named`: the file or a flag names the identity.
   * * `found`: it is a credential or an environment variable, or the default file has it for this store.
   * * `borrowed`: it may not fit these backups. The default file has it for other stores, or it is a variable beside a file.
   */
  readonly identityOrigin?: 'named' | 'found' | 'borrowed';
  /**
   * What the default file says about the data of a call with flags.
   * * `inherited`: the key comes from it.
   * * `unread`: a mistake in it may hide a key.
   * * `same-store`: it uses this store, but seemingly for another etcd.
   */
  readonly hostFile?: 'inherited' | 'unread' | 'same-store' | undefined;
  /** A value of `--recipients` is empty, which usually means that a shell variable is not set. */
  readonly hasEmptyRecipientsFlag?: true;
}

function buildEncryption(section: Section, { recipients, identity }: EncryptionConfig): EncryptionConfig {
  const originOf = (option: string): string => section.entry(`encryption.${option}`).origin.kind;
  const isNamed = ['identity', 'identityFile'].some((option) => ['file', 'flag'].includes(originOf(option)));
  const isBesideFile = !section.context.fileless && ['identity', 'identityFile'].some((option) => originOf(option) === 'environment');
  const hasEmptyRecipientsFlag = section.hasEmptyFlag('encryption.recipients');
  return {
    recipients,
    identity,
    ...(identity !== undefined && { identityOrigin: isNamed ? 'named' : isBesideFile ? 'borrowed' : 'found' }),
    ...(hasEmptyRecipientsFlag && { hasEmptyRecipientsFlag }),
  };
}

const METRICS_URL = /^https?:\/\/(\{host\}|\[[0-9a-fA-F:.%]+\]|[A-Za-z0-9._-]+)(:\d{1,5})?(\/[\x21-\x7e]*)?$/;

function buildMaintenance(section: Section, { maintenance, tls }: Values<typeof CLUSTER_OPTIONS>) {
  const { emergencyKeepMs, emergencyKeepRevisions, metricsUrl, metricsCaFile, metricsCertFile, metricsKeyFile, ...others } = maintenance;
  section.checkPair('maintenance.metricsCertFile', 'maintenance.metricsKeyFile');
  if (metricsUrl !== undefined && !METRICS_URL.test(metricsUrl)) {
    const value = JSON.stringify(maskText(maskQuery(metricsUrl)));
    section.problem('maintenance.metricsUrl', 'a URL such as http://{host}:2381/metrics', { value });
  }
  // If it is set, `keep` overrides the retention of etcd. Added protection must not do that, so it applies beside the default.
  const minKeep = section.entry('maintenance.keep').isAdded === true ? maintenance.keep : undefined;
  const isLonger = minKeep !== undefined && 'ms' in minKeep && minKeep.ms > DEFAULT_KEEP.ms;
  return {
    ...others,
    ...(minKeep !== undefined && { minKeep, keep: isLonger ? minKeep : DEFAULT_KEEP }),
    emergencyKeep: { revisions: emergencyKeepRevisions, ms: emergencyKeepMs },
    /** These options give way to NOSPACE, or to etcd's own retention, unless they are set. Undefined if the user has not set the option. */
    setBy: {
      compaction: maintenance.compaction === 'off' ? setBy(section, 'compaction') : undefined,
      emergencyKeep: setBy(section, 'emergencyKeep', 'emergencyKeepRevisions'),
      allowSingleMember: setBy(section, 'allowSingleMember'),
      settle: setBy(section, 'settle'),
      keep: minKeep === undefined ? setBy(section, 'keep') : undefined,
    },
    metrics: {
      /** `{host}` stands for the host of each member. If undefined, the member's client URL is used. */
      url: metricsUrl,
      caFile: metricsCaFile ?? tls.caFile,
      certFile: metricsCertFile ?? tls.certFile,
      keyFile: metricsKeyFile ?? tls.keyFile,
    },
  };
}

function setBy(section: Section, ...paths: readonly string[]): 'flag' | 'configuration' | undefined {
  const kinds = paths.map((path) => section.entry(`maintenance.${path}`).origin.kind);
  if (kinds.includes('flag')) return 'flag';
  return kinds.every((kind) => kind === 'default') ? undefined : 'configuration';
}

type Signing = Values<typeof SIGNING_OPTIONS>['signing'] & {
  /**
   * What the default file says about the trusted keys of a call with flags.
   * * `inherited`: they come from it.
   * * `if-signed`: they come from it, and apply only to stores that have a backup with their signature.
   * * `unread`: a mistake in it may hide them, so any signer of a backup counts.
   */
  readonly hostFile?: 'inherited' | 'if-signed' | 'unread' | undefined;
  /** The trusted keys are inherited, but the default file has none of the call's stores. Their writers may never have signed. */
  readonly isForOtherStores?: boolean;
};

function buildSigning(section: Section, { key, trusted: listed }: Signing): Signing {
  const { fileless, uses } = section.context;
  const isInherited = (path: string): boolean => fileless && section.entry(path).isAdded === true;
  // What is wrong with the default file must not stop a call with flags.
  const trusted = isInherited('signing.trusted') ? listed : trustedKeys(section, listed);
  const isOwn = !['signing.trusted', 'signing.key', 'signing.keyFile'].some(isInherited);
  // A host that only restores may have the same configuration file, but not the key.
  if (isOwn && uses.includes('daemon') && trusted.length > 0 && key !== undefined) {
    // An unusable key has already been reported.
    const own = orUndefined(() => publicLineOf(key.read()));
    if (own !== undefined && !trusted.includes(own))
      section.problem('signing.trusted', 'the public key of signing.key as well', {
        suggestion: `add '${own}', otherwise the backups of this host are not trusted`,
      });
  }
  return { key, trusted };
}

/** An unreadable file stays in the list: it matches no key, whereas an empty list would trust every backup. */
function trustedKeys(section: Section, listed: readonly string[] = []): readonly string[] {
  const { files, uses } = section.context;
  const keys = listed.flatMap((item) => {
    if (item.startsWith('ssh-')) return [item];
    try {
      return parsePublicKeys(files.read(item));
    } catch (error) {
      if (!uses.includes('stores')) return [item];
      if (error instanceof UnusableKey) section.problem('signing.trusted', `${error.message}, in ${item}`);
      else
        section.problem('signing.trusted', 'readable public key files', {
          value: JSON.stringify(item),
          ...unreadable(item, error),
        });
      return [item];
    }
  });
  return [...new Set(keys)];
}

function publicLineOf(text: string): string {
  return publicKeyLine(createPublicKey(parsePrivateKey(text)).export({ type: 'spki', format: 'der' }).subarray(-RAW_KEY_LENGTH));
}
