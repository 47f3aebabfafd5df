/**
 * The gate through which data enters a store. Every writer asks it for the recipients of new objects, and passes it with
 * each plain object. Recipients never come from a store, because its writer could choose them.
 */
import { loadIdentities, MAX_HEADER_LENGTH, openHeader } from '../archive/age/age.ts';
import { hostFileNoteOf } from '../config/load/default-file.ts';
import type { ClusterConfig } from '../config/types.ts';
import type { JobContext } from '../context.ts';
import { refused, type WardenError } from '../errors.ts';
import { dataKey } from '../format/object-keys.ts';
import { readableShareError } from '../store/local/network-share.ts';
import type { Store } from '../store/types.ts';
import { abortAfter } from '../util/timeouts.ts';
import { succeeds } from '../util/waiting.ts';
import { sourcesOf } from './copies.ts';
import { catalogCache, loadCatalog, readTrustedCatalog, SLOW_STORE_TIMEOUT_MS } from './load.ts';
import { type EncryptionSettings, hasConfiguredKey, plainDataBanOf } from './plain-data.ts';
import { isEncrypted } from './safeguards.ts';
import type { Backup, Catalog, PlainDataBan } from './types.ts';

export interface Gate {
  /** The recipients of new objects. Empty if there is no key. */
  readonly recipients: readonly string[];
  /** Why no store gets plain data. A writer without recipients then has nothing to store. */
  readonly refusal: WardenError | undefined;
  /** @throws WardenError `refused` if this store must not get plain data, or the error of the store */
  admitPlainData(store: Store, signal: AbortSignal): Promise<void>;
}

export interface GateRequest {
  /** Undefined for a cluster that is not configured. */
  readonly settings: EncryptionSettings | undefined;
  readonly catalog: Pick<Catalog, 'cluster' | 'backups' | 'unreachable'>;
  readonly stores: readonly Store[];
  /** The operator has given `--accept-less-protection`. A configured key still encrypts. */
  readonly acceptsPlainData?: boolean | undefined;
}

type GateContext = Pick<JobContext, 'config' | 'signal'>;

/** @throws WardenError if an identity that must give the recipients cannot be read */
export async function openGate(request: GateRequest, { config, signal }: GateContext): Promise<Gate> {
  const { settings, catalog, acceptsPlainData = false } = request;
  const { cluster } = catalog;
  const ban = acceptsPlainData ? undefined : plainDataBanOf(settings, catalog.backups);
  // If the listed stores have no backups, only the others can show that the cluster is encrypted.
  const isUndecided = catalog.backups.length === 0 && !acceptsPlainData;
  const unlisted = isUndecided ? catalog.unreachable.map(({ store }) => store) : [];
  const recipients = await chooseRecipients(request, ban, signal);
  const mayHaveKey = settings?.encryption.hostFile === 'unread' && !acceptsPlainData;
  const plainCopies = catalog.backups.flatMap((backup) => (isEncrypted(backup) ? [] : backup.copies));
  const onlyStores = mayHaveKey ? new Set(plainCopies.flatMap(({ store, manifest }) => (manifest === 'present' ? store : []))) : undefined;
  return gateOf({ cluster, settings, recipients, ban, unlisted, onlyStores }, config);
}

/** Like {@link openGate}, for a writer that has no catalog. With a configured key, it needs no listing. */
export async function readGate(
  cluster: string,
  settings: EncryptionSettings | undefined,
  stores: readonly Store[],
  context: GateContext,
): Promise<Gate> {
  const options = { cache: catalogCache(context.config), timeoutMs: SLOW_STORE_TIMEOUT_MS };
  const isDecided = settings !== undefined && hasConfiguredKey(settings);
  const catalog = isDecided ? { cluster, backups: [], unreachable: [] } : await readTrustedCatalog(stores, cluster, context, options);
  return openGate({ settings, catalog, stores }, context);
}

async function chooseRecipients(
  { settings, catalog, stores }: GateRequest,
  ban: PlainDataBan | undefined,
  signal: AbortSignal,
): Promise<readonly string[]> {
  if (settings === undefined || ban?.reason === 'empty-flag') return [];
  const { recipients, identityOrigin } = settings.encryption;
  if (recipients.length > 0) return recipients;
  if (identityOrigin === 'named') return deriveRecipients((await loadIdentities(settings)) ?? []);
  if (ban === undefined) return [];
  // Any other identity only continues the encryption of earlier backups. If it is unreadable, it is no key.
  const identities = await loadIdentities(settings).catch(() => undefined);
  return deriveRecipients(await findIdentitiesOfNewest(catalog, stores, identities ?? [], signal));
}

interface Decision extends Pick<GateRequest, 'settings'>, Pick<Gate, 'recipients'> {
  readonly cluster: string;
  readonly ban: PlainDataBan | undefined;
  /** The stores that must be listed before they get plain data. */
  readonly unlisted: readonly string[];
  /** If a key may be hidden by a mistake in the default file, only the stores that have plain backups get more. */
  readonly onlyStores: ReadonlySet<string> | undefined;
}

/** A recorder keeps its gate for hours, so the gate holds no catalog. */
function gateOf({ cluster, settings, recipients, ban, unlisted, onlyStores }: Decision, config: GateContext['config']): Gate {
  const refusal = ban && plainDataError(ban);
  const admitted = new Set<string>();
  return {
    recipients,
    refusal,
    async admitPlainData(store, signal) {
      if (refusal !== undefined) throw refusal;
      if (admitted.has(store.name)) return;
      if (onlyStores?.has(store.name) === false)
        throw refused(
          `there is no key to encrypt for, and ${store.location} has no unencrypted backups of this cluster`,
          `give --recipients a key${hostFileNoteOf(settings?.encryption)}`,
        );
      if (unlisted.includes(store.name)) {
        const { backups } = await loadCatalog([store], cluster, { config, signal });
        const lateBan = plainDataBanOf(settings, backups);
        if (lateBan !== undefined) throw plainDataError(lateBan);
      }
      if ((await store.probeIsExposed?.({ signal })) === true) throw readableShareError(store.location);
      admitted.add(store.name);
    },
  };
}

export function plainDataError(ban: PlainDataBan): WardenError {
  switch (ban.reason) {
    case 'key':
      return refused('the cluster encrypts its backups, so no store gets unencrypted data');
    case 'empty-flag':
      return refused(
        'a value of --recipients is empty, so the data would not be encrypted for that key',
        'check whether its environment variable is set. To do without that key, omit the empty flag, or run `etcd-warden backup --accept-less-protection`',
      );
    case 'earlier-backup':
      return refused(
        `there is no key to encrypt for, but ${ban.isEncrypted ? 'the backup' : 'the backups before'} ${ban.id} ${ban.isEncrypted ? 'is' : 'were'} encrypted`,
        'set encryption.recipients (--recipients). To stop encrypting, run `etcd-warden backup --accept-less-protection` once',
      );
  }
}

// Finds the identities that fit the backups of a cluster. An age header does not name its recipients, so each is tried.

/** @param start the first bytes of an encrypted file */
export async function findIdentitiesOfHeader(start: Buffer, identities: readonly string[]): Promise<string[]> {
  const fitting: string[] = [];
  for (const identity of new Set(identities)) {
    const decrypts = await succeeds(openHeader(start, [identity]));
    if (decrypts) fitting.push(identity);
  }
  return fitting;
}

/** Returns the identities that decrypt the newest encrypted backup. Empty if there is none, or no copy of it can be read. */
async function findIdentitiesOfNewest(
  { backups }: Pick<Catalog, 'backups'>,
  stores: readonly Store[],
  identities: readonly string[],
  signal: AbortSignal,
): Promise<string[]> {
  const newest = backups.findLast((backup) => isEncrypted(backup) && sourcesOf(backup).length > 0);
  if (newest === undefined || identities.length === 0) return [];
  for (const store of stores.filter(({ name }) => sourcesOf(newest).includes(name))) {
    const start = await readStart(newest, store, signal).catch(() => signal.throwIfAborted());
    const fitting = start === undefined ? [] : await findIdentitiesOfHeader(start, identities);
    if (fitting.length > 0) return fitting;
  }
  return [];
}

/** A borrowed identity that does not fit is no mistake of the operator, so the backups are verified as without a key. */
export async function loadIdentitiesToVerify(
  settings: Pick<ClusterConfig, 'encryption'> | undefined,
  catalog: Pick<Catalog, 'backups'>,
  stores: readonly Store[],
  signal: AbortSignal,
): Promise<readonly string[] | undefined> {
  const identities = await loadIdentities(settings);
  if (identities === undefined || settings?.encryption.identityOrigin !== 'borrowed') return identities;
  const fitting = await findIdentitiesOfNewest(catalog, stores, identities, signal);
  return fitting.length > 0 ? identities : undefined;
}

function readStart({ cluster, id, manifest }: Backup, store: Store, signal: AbortSignal): Promise<Buffer> {
  const range = { offset: 0, length: Math.min(MAX_HEADER_LENGTH, manifest.stored.bytes) };
  return store.get(dataKey(cluster, id, 'age'), { range, signal: abortAfter(SLOW_STORE_TIMEOUT_MS, signal) });
}

export async function deriveRecipients(identities: readonly string[]): Promise<string[]> {
  if (identities.length === 0) return [];
  const { identityToRecipient } = await import('age-encryption');
  return Promise.all([...new Set(identities)].map((identity) => identityToRecipient(identity)));
}
