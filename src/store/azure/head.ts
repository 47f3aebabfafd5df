/** Fetches the properties of a blob. */
import { alreadyExists } from '../object-errors.ts';
import type { Slot } from '../limiter.ts';
import type { CallOptions, ObjectInfo } from '../types.ts';
import { CallFault } from '../calls.ts';
import type { Container } from './container.ts';
import { isListed } from './list.ts';

/** Azure keeps no checksum for a blob uploaded in blocks. This metadata entry is stored atomically when the blob becomes visible. */
const CRC32 = 'crc32';

export interface Head extends ObjectInfo {
  /** Undefined for a blob that another tool wrote. */
  readonly crc32: string | undefined;
  /** The account had versioning when the blob was written. */
  readonly isVersion: boolean;
  readonly lock: { readonly until: Date | undefined; readonly reason: string } | undefined;
}

export interface SentBlob {
  readonly key: string;
  readonly size: number;
  readonly crc32: string;
}

export function metadataOf({ crc32 }: SentBlob): Record<string, string> {
  return { [CRC32]: crc32 };
}

/** Undefined when the blob does not exist. */
export async function headBlob(container: Container, key: string, { signal }: CallOptions, slot?: Slot): Promise<Head | undefined> {
  const name = container.nameOf(key);
  try {
    const found = await container.call(
      `HEAD of ${key}`,
      (client, abortSignal) => client.getBlobClient(name).getProperties({ abortSignal }),
      {
        signal,
        slot,
        expects: ['missing'],
        isListed: (inner) => isListed(container, key, inner),
      },
    );
    const { immutabilityPolicyExpiresOn: until, immutabilityPolicyMode: mode = 'policy' } = found;
    return {
      key,
      size: found.contentLength ?? 0,
      modified: found.lastModified ?? new Date(0),
      crc32: found.metadata?.[CRC32],
      isVersion: found.versionId !== undefined,
      lock:
        found.legalHold === true
          ? { until: undefined, reason: 'legal hold' }
          : until === undefined
            ? undefined
            : { until, reason: `immutability policy (${mode})` },
    };
  } catch (error) {
    if (error instanceof CallFault) return undefined;
    throw error;
  }
}

/** Avoids an unnecessary upload. */
export async function refuseExisting(container: Container, key: string, options: CallOptions): Promise<void> {
  if ((await headBlob(container, key, options)) !== undefined) throw alreadyExists(container.location, key);
}
