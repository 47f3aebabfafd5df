/** Provides the locks, the versions and the expiry of objects at Google, where the requests of S3 do not show them. */
import { WardenError } from '../../../errors.ts';
import { pushAll } from '../../../util/values.ts';
import { DAY_MS } from '../../../util/units.ts';
import type { CallOptions, Expiry, ObjectVersion, SampleObject, Versions } from '../../types.ts';
import type { Bucket } from '../bucket.ts';
import { headObject } from '../head.ts';
import type { Locks } from '../locks.ts';
import { openVersions } from '../versions.ts';
import { SETTINGS_PERMISSION } from './hints.ts';
import { expiryOf, fetchDeleteRules, fetchSettings, type GoogleSettings, oldVersionsRule } from './settings.ts';
import type { BackupWarning } from '../../../format/backup-warnings.ts';

export interface BucketProtection {
  readonly locks: Locks;
  readonly versions: Versions;
  readonly readExpiry: (samples: readonly SampleObject[], options: CallOptions) => Promise<Expiry>;
}

/** Needs a token, because only the JSON API shows the retention policy. */
export function openGoogleProtection(bucket: Bucket): BucketProtection {
  const notes: BackupWarning[] = [];
  let settings: Promise<GoogleSettings | 'denied'> | undefined;

  function readSettings(signal: AbortSignal): Promise<GoogleSettings | 'denied'> {
    return (settings ??= fetchSettings(bucket, signal).catch((error: unknown) => {
      settings = undefined;
      throw error;
    }));
  }

  const { versions, readExpiry } = openXmlProtection(bucket);
  return {
    locks: {
      notes,
      // With versioning, Google lets a deletion hide an object that the retention policy protects.
      async hidden({ modified }, signal) {
        const known = await readSettings(signal);
        if (notes.length === 0) pushAll(notes, notesOf(bucket, known));
        const until = retainedUntil(known, modified);
        return until === undefined ? undefined : { until, reason: 'the retention policy of the bucket' };
      },
    },
    versions: {
      ...versions,
      async isLocked(version, options) {
        const isRetained = retainedUntil(await readSettings(options.signal), version.modified) !== undefined;
        return isRetained || versions.isLocked(version, options);
      },
    },
    readExpiry,
  };
}

/** Provides what the XML API shows, which an HMAC key can read too. */
export function openXmlProtection(bucket: Bucket): Omit<BucketProtection, 'locks'> {
  let rules: Awaited<ReturnType<typeof fetchDeleteRules>> | undefined;
  const listing = openVersions(bucket);
  return {
    versions: {
      list: (prefix, options) => newestFirst(listing.list(prefix, options)),
      async isLocked({ key, version }, { signal }) {
        const head = await headObject(bucket, key, { signal, version });
        return (head?.lock?.until?.getTime() ?? 0) > Date.now();
      },
    },
    async readExpiry(samples, options) {
      rules ??= await fetchDeleteRules(bucket, options.signal);
      if (rules === 'denied') return fetchAnnouncedExpiry(bucket, samples, options);
      const objects = samples.map((sample) => ({ ...sample, key: bucket.prefix + sample.key }));
      return expiryOf(rules, objects, Date.now());
    },
  };
}

/**
 * Returns undefined unless the retention policy is known to protect an object.
 * @throws WardenError if that is unknown in a versioned bucket. In any other, Google itself refuses the deletion
 */
function retainedUntil(settings: GoogleSettings | 'denied', created: Date): Date | undefined {
  if (settings === 'denied') return undefined;
  const { versions, protection } = settings;
  if (protection instanceof WardenError) {
    if (versions === 'not-kept') return undefined;
    throw protection;
  }
  const untilMs = created.getTime() + protection.retentionMs;
  return protection.retentionMs > 0 && untilMs > Date.now() ? new Date(untilMs) : undefined;
}

function notesOf({ location, prefix }: Bucket, settings: GoogleSettings | 'denied'): BackupWarning[] {
  if (settings === 'denied') {
    const message = `${location}: etcd-warden has no permission to read the retention policy of the bucket, so with versioning a deletion may hide protected backups: allow ${SETTINGS_PERMISSION}`;
    return [{ code: 'object-lock-unknown', message }];
  }
  if (settings.versions !== 'kept') return [];
  const message = `${location}: the bucket keeps old versions, so deleted backups still use space; add this rule to the existing lifecycle rules: ${oldVersionsRule(prefix)}`;
  return [{ code: 'old-versions-stay', message }];
}

/** Whoever may read an object also gets its expiry date. Unlike S3, Google does not round it up. */
async function fetchAnnouncedExpiry(bucket: Bucket, samples: readonly SampleObject[], options: CallOptions): Promise<Expiry> {
  const object = samples.find(({ size }) => size !== undefined);
  const head = object && (await headObject(bucket, object.key, options));
  if (head?.expiresMs === undefined) return {};
  const days = Math.round((head.expiresMs - head.modified.getTime()) / DAY_MS);
  return { afterMs: Math.max(days, 1) * DAY_MS };
}

/** Google lists the generations of an object in ascending order. */
async function* newestFirst(versions: AsyncIterable<ObjectVersion>): AsyncGenerator<ObjectVersion> {
  let ofOneKey: ObjectVersion[] = [];
  for await (const version of versions) {
    if (version.key !== ofOneKey[0]?.key) {
      yield* ofOneKey.toReversed();
      ofOneKey = [];
    }
    ofOneKey.push(version);
  }
  yield* ofOneKey.toReversed();
}
