/**
 * The gate through which data enters a store. Every writer asks it for the recipients of new objects, and passes it with
 * each plain object. Recipients never come from a store, because its writer could choose them.
 */
import { loadIdentities } from '../../archive/age/identity.ts';
import { hostFileNoteOf } from '../../config/load/default-file.ts';
import type { JobContext } from '../../context.ts';
import { refused, type WardenError } from '../../errors.ts';
import { readableShareError } from '../../store/local/network-share.ts';
import type { Store } from '../../store/types.ts';
import { catalogCache, loadCatalog, readTrustedCatalog, SLOW_STORE_TIMEOUT_MS } from '../load.ts';
import { isEncrypted } from '../safeguards.ts';
import type { Catalog, PlainDataBan } from '../types.ts';
import { deriveRecipients, findIdentitiesOfNewest } from './identities.ts';
import { type EncryptionSettings, hasConfiguredKey, plainDataBanOf } from './plain-data.ts';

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
  /** The open stores of the catalog. */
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
